/**
 * Parses and formats durations and sizes with units. The grammar, in which `?` marks an optional part:
 *
 *     duration := number ("ms" | "s" | "m" | "h" | "d")? without a unit: milliseconds
 *     size     := number ("B" | "KiB" | "MiB" | "GiB")?   without a unit: bytes
 *     number   := digits ("." digits)?
 *
 * The result must be a whole number of milliseconds or bytes. Example: `1.5s` is 1500, `64KiB` is 65536.
 */
const msByUnit = new Map([
  ["ms", 1],
  ["s", 1_000],
  ["m", 60_000],
  ["h", 3_600_000],
  ["d", 86_400_000],
]);

const bytesByUnit = new Map([
  ["B", 1],
  ["KiB", 1024],
  ["MiB", 1024 ** 2],
  ["GiB", 1024 ** 3],
]);

/** Returns milliseconds, or undefined when the text is not a duration. */
export function parseDuration(text: string): number | undefined {
  return parseQuantity(text, msByUnit, "ms");
}

/** Parses a size such as `8MiB` into a number of bytes. Returns undefined if the text is not a size. */
export function parseSize(text: string): number | undefined {
  return parseQuantity(text, bytesByUnit, "B");
}

/** Formats a duration in the largest unit that divides it exactly: `5s`, `1500ms`. The inverse of `parseDuration`. */
export function formatDuration(ms: number): string {
  return formatQuantity(ms, msByUnit);
}

/** Formats a size in the largest unit that divides it exactly: `8MiB`, `1000B`. The inverse of `parseSize`. */
export function formatSize(bytes: number): string {
  return formatQuantity(bytes, bytesByUnit);
}

function parseQuantity(text: string, units: Map<string, number>, unitless: string): number | undefined {
  const [, digits, unit = unitless] = /^(\d{1,15}(?:\.\d{1,9})?) ?([A-Za-z]+)?$/.exec(text.trim()) ?? [];
  const factor = units.get(unit);
  if (digits === undefined || factor === undefined) return undefined;
  const quantity = Number(digits) * factor;
  // Round away floating-point error, so that a decimal fraction such as `1.001s` gives exactly 1001 ms.
  const whole = Math.round(quantity);
  return Math.abs(quantity - whole) < 1e-6 && Number.isSafeInteger(whole) ? whole : undefined;
}

function formatQuantity(quantity: number, units: Map<string, number>): string {
  let text = "";
  for (const [unit, factor] of units) {
    if (text === "" || (quantity !== 0 && quantity % factor === 0)) text = `${quantity / factor}${unit}`;
  }
  return text;
}
