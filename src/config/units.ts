/**
 * Parses and formats durations and sizes with units. The grammar, in which `?` marks an optional part:
 *
 *     duration := number | (number ("ms" | "s" | "m" | "h" | "d" | "w"))+     without a unit: milliseconds
 *     size     := number ("B" | "kB" | "MB" | "GB" | "TB" | "KiB" | "MiB" | "GiB" | "TiB")?     without a unit: bytes
 *     number   := digits ("." digits)?
 *
 * The result must be a whole number of milliseconds or bytes. Example: `1.5s` is 1500, `64KiB` is 65536, `8GB` is
 * 8,000,000,000. Units may have any letter case, and other spellings such as `min`, `hours` and `Gi`. `8G` and `1M` are
 * refused: programs disagree on whether G is GB or GiB, and on whether M is a minute or a month.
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

const msBySpelling = spellings([
  [1, "ms msec millisecond milliseconds"],
  [1_000, "s sec secs second seconds"],
  [60_000, "m min mins minute minutes"],
  [3_600_000, "h hr hrs hour hours"],
  [86_400_000, "d day days"],
  [604_800_000, "w week weeks"],
]);

const bytesBySpelling = spellings([
  [1, "b byte bytes"],
  ...[..."kmgt"].flatMap((letter, at): [number, string][] => [
    [1000 ** (at + 1), `${letter}b`],
    [1024 ** (at + 1), `${letter}ib ${letter}i`],
  ]),
]);

function spellings(units: readonly (readonly [number, string])[]): Map<string, number> {
  return new Map(units.flatMap(([factor, names]) => names.split(" ").map((name) => [name, factor])));
}

/** Returns milliseconds, or undefined when the text is not a duration. */
export function parseDuration(text: string): number | undefined {
  const parts = text.trim().split(/(?<=[A-Za-z])\s?(?=\d)/, msBySpelling.size);
  let [sum, factorBefore] = [0, Number.POSITIVE_INFINITY];
  for (const part of parts) {
    const quantity = /[\d\s]M$/.test(part) ? undefined : parseQuantity(part, msBySpelling);
    // `1h30` lacks a unit, and `1m1h` is a mistake.
    if (quantity === undefined || quantity.factor >= factorBefore || (parts.length > 1 && /\d$/.test(part)))
      return undefined;
    sum += quantity.whole;
    factorBefore = quantity.factor;
  }
  return Number.isSafeInteger(sum) ? sum : undefined;
}

/** Like `parseDuration`, but refuses a bare number: it means ms in the configuration, and seconds in other databases. */
export function parseDurationWithUnit(text: string): number | undefined {
  return text.length <= 64 && /[a-z]\s*$/i.test(text) ? parseDuration(text) : undefined;
}

/** The shape of a duration with its unit, for JSON schemas. */
export const durationPattern = "\\s*([0-9]{1,15}(\\.[0-9]{1,9})? ?[A-Za-z]{1,12} ?){1,6}";

/** Parses a size such as `8MiB` into a number of bytes. Returns undefined if the text is not a size. */
export function parseSize(text: string): number | undefined {
  return parseQuantity(text.trim(), bytesBySpelling)?.whole;
}

/** Formats a duration in the largest unit that divides it exactly: `5s`, `1500ms`. The inverse of `parseDuration`. */
export function formatDuration(ms: number): string {
  return formatQuantity(ms, msByUnit);
}

/** Formats a size in the largest unit that divides it exactly: `8MiB`, `1000B`. The inverse of `parseSize`. */
export function formatSize(bytes: number): string {
  return formatQuantity(bytes, bytesByUnit);
}

function parseQuantity(
  text: string,
  units: Map<string, number>,
): { whole: number; factor: number } | undefined {
  const [, digits, fraction = "", unit] = /^(\d{1,16})(?:\.(\d{1,9}))?\s?([A-Za-z]+)?$/.exec(text) ?? [];
  const factor = unit === undefined ? 1 : units.get(unit.toLowerCase());
  if (digits === undefined || factor === undefined) return undefined;
  // Floating point would miss the whole number in `8.2GB`.
  const [scaled, scale] = [BigInt(digits + fraction) * BigInt(factor), 10n ** BigInt(fraction.length)];
  const whole = Number(scaled / scale);
  return scaled % scale === 0n && Number.isSafeInteger(whole) ? { whole, factor } : undefined;
}

function formatQuantity(quantity: number, units: Map<string, number>): string {
  let text = "";
  for (const [unit, factor] of units) {
    if (text === "" || (quantity !== 0 && quantity % factor === 0)) text = `${quantity / factor}${unit}`;
  }
  return text;
}
