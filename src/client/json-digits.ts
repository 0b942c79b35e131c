/**
 * Keeps the digits that a JavaScript number cannot hold, such as those of a 64-bit id, when a JSON value is read, changed
 * and written again.
 */
import { shown } from "./arguments/given-options.ts";
import { isContainer, type Json, partOf } from "./json-values.ts";

/** A number with up to 15 digits survives, unless it is close to the smallest one. */
const longNumber = /[\d.]{16}|e-\d{3}/i;
/** It matches no whole strings, because the engines limit the backtracking of one match. */
const token = /\\.|"|-?\d[\d.eE+-]*/g;

export function mayHaveLongNumber(text: string): boolean {
  return longNumber.test(text);
}

/** These are in all supported runtimes, but not yet in the declarations of TypeScript. */
const exactJson = JSON as JSON & {
  parse(
    text: string,
    revive: (name: string, value: unknown, context: { source: string }) => unknown,
  ): unknown;
  rawJSON(text: string): object;
};

/** Parses a text so that `JSON.stringify` gives each long number the digits that it has had. */
export function parseWithDigits(text: string): unknown {
  if (!mayHaveLongNumber(text)) return JSON.parse(text);
  return exactJson.parse(text, (_: string, value: unknown, { source }: { source: string }) =>
    typeof value === "number" ? exactJson.rawJSON(source) : value,
  );
}

/** Returns the numbers that lose digits when `text` is parsed. */
export function roundedNumbersIn(text: string): number[] {
  return longNumbersIn(text).filter(isRounded).map(Number);
}

function isRounded(digits: string): boolean {
  const [value, significant] = [Number(digits), significantOf(digits)];
  if (significant === significantOf(`${value}`)) return false;
  // Other languages print a double with 17 digits or more, as in 0.10000000000000001. A whole number may be an id.
  if (!/\.\d*[1-9]|e/i.test(digits) || significant.length > 100) return true;
  return significant !== significantOf(value.toPrecision(Math.max(17, significant.length)));
}

/**
 * Returns `json` with the digits that `stored` has for each number that is unchanged at its path. Throws TypeError if a
 * number that has lost digits stands at another path. `roundedElsewhere` has such numbers of other keys.
 */
export function withStoredDigits(
  key: string,
  json: string,
  stored = "null",
  roundedElsewhere?: ReadonlySet<number>,
): string {
  const long = longNumbersIn(stored);
  if (!roundedElsewhere?.size && long.every((digits) => `${Number(digits)}` === digits)) return json;
  const rounded = new Set(roundedNumbersIn(stored));
  const ambiguous = ambiguousOf(long);

  const textOf = (
    value: Json,
    old: Json | undefined,
    digits: Json | undefined,
    hasMoved: boolean,
  ): string => {
    if (typeof value === "number") {
      if (value === old && !(hasMoved && ambiguous.has(value))) return digits as string;
      if (rounded.has(value) || roundedElsewhere?.has(value)) throw lostDigits(key, value);
    }
    if (!isContainer(value)) return JSON.stringify(value);
    const isReordered = hasMoved || (ambiguous.size > 0 && !hasSameItems(value, old));
    const parts = Object.entries(value).map(([name, part]) => {
      const text = textOf(part, partOf(old, name), partOf(digits, name), isReordered);
      return Array.isArray(value) ? text : `${JSON.stringify(name)}:${text}`;
    });
    return Array.isArray(value) ? `[${parts.join()}]` : `{${parts.join()}}`;
  };
  const quoted = replaceNumbers(stored, (digits) => `"${digits}"`);
  return textOf(JSON.parse(json), JSON.parse(stored), JSON.parse(quoted), false);
}

function replaceNumbers(text: string, replace: (digits: string) => string): string {
  let isInString = false;
  return text.replace(token, (found) => {
    if (found === '"') isInString = !isInString;
    else if (!isInString) return replace(found);
    return found;
  });
}

function longNumbersIn(text: string): string[] {
  const found: string[] = [];
  if (mayHaveLongNumber(text))
    replaceNumbers(text, (digits) => {
      if (mayHaveLongNumber(digits)) found.push(digits);
      return "";
    });
  return found;
}

function significantOf(digits: string): string {
  const all = digits.replace(/e.*|\D/gi, "");
  return /[1-9](\d*[1-9])?/.exec(all)?.[0] ?? "";
}

/** Neighbouring ids are read as one number. If the items of their array move, their paths no longer tell them apart. */
function ambiguousOf(long: readonly string[]): Set<number> {
  const last = new Map(long.map((digits) => [Number(digits), digits]));
  return new Set(long.filter((digits) => last.get(Number(digits)) !== digits).map(Number));
}

/** Whether an array begins with its old items. */
function hasSameItems(value: Json, old: Json | undefined): boolean {
  if (!Array.isArray(value) || !Array.isArray(old)) return true;
  return JSON.stringify(value.slice(0, old.length)) === JSON.stringify(old);
}

function lostDigits(key: string, value: number): TypeError {
  return new TypeError(
    `Cannot write ${shown(key)}: the number ${value} was read with more digits than JavaScript can hold, and would ` +
      "lose them at its new position; change this value as text, with get and put or with modify of the client, or " +
      "store such numbers as strings",
  );
}
