/** Groups the digits in threes, as in 1,234. */
export const count = (value: number | undefined) =>
  value === undefined ? "–" : `${value}`.replace(/(?<!\..*)\B(?=(\d{3})+$)/g, ",");

export const keysText = (keys: number) => `${count(keys)} ${keys === 1 ? "key" : "keys"}`;

/** Lists the first names, as in `a, b and 3 more`. */
export function firstOf(first: readonly string[], total: number): string {
  const rest = total - first.length;
  return first.join(", ") + (rest > 0 ? ` and ${count(rest)} more` : "");
}

/** Rounds to two digits below 10, and to a whole number from 10 on. */
export const rounded = (value: number) =>
  count(value < 10 ? Number(value.toPrecision(2)) : Math.round(value));

export function size(bytes: number | undefined): string {
  if (bytes === undefined) return "–";
  const power = Math.min(3, Math.floor(Math.log2(Math.max(1, bytes)) / 10));
  return `${rounded(bytes / 1024 ** power)} ${["B", "KiB", "MiB", "GiB"][power]}`;
}

export function duration(ms: number): string {
  const seconds = Math.max(0, Math.ceil(ms / 1000));
  if (seconds < 120) return `${seconds} s`;
  if (seconds < 2 * 3600) return `${Math.round(seconds / 60)} min`;
  return seconds < 48 * 3600 ? `${Math.round(seconds / 3600)} h` : `${Math.round(seconds / 86_400)} days`;
}
