/** Compares the JSON that a schema is given with its output, which may contain any JavaScript value. */
import { isContainer, type Json } from "../json-values.ts";

type Path = readonly (string | number)[];

export interface OutputDifference {
  /**
   * - `hidden`: only the JSON has the field.
   * - `added`: only the output has the field.
   * - `changed`: the output has another string, number or boolean. A conversion to another type is no difference.
   * - `reshaped`: the field is in an object or an array that the output has with another shape or length.
   */
  readonly kind: "hidden" | "added" | "changed" | "reshaped";
  readonly path: Path;
  readonly given?: Json;
  readonly output?: unknown;
}

type Parts = Record<string | number, unknown>;

export function differencesOf(json: string, whole: unknown): OutputDifference[] {
  const found: OutputDifference[] = [];
  const compare = (given: Json, part: unknown, path: Path): void => {
    if (!isContainer(given)) {
      if (given !== part && given !== null && typeof given === typeof part)
        found.push({ kind: "changed", path, given, output: part });
      return;
    }
    const output = plainOf(part);
    if (!hasParts(output) || lengthOf(given) !== lengthOf(output)) {
      forEachPart(given, path, (leaf, at) => {
        if (!isContainer(leaf) && at.slice(path.length).some(isName))
          found.push({ kind: "reshaped", path: at, given: leaf });
      });
      return;
    }
    for (const [name, item] of entriesOf(given)) {
      // Schemas often turn null or an empty text into undefined, which hides nothing.
      const isShown = Object.hasOwn(output, name) && (output[name] !== undefined || isEmptyJson(item));
      if (isName(name) && !isShown) found.push({ kind: "hidden", path: [...path, name], given: item });
      else if (item !== output[name]) compare(item, output[name], [...path, name]);
    }
    for (const name of Array.isArray(output) ? [] : Object.keys(output))
      if (!Object.hasOwn(given, name) && output[name] !== undefined)
        found.push({ kind: "added", path: [...path, name], output: output[name] });
  };
  compare(JSON.parse(json), whole, []);
  return found;
}

/** Visits a value, and each of its fields and items at any depth. */
export function forEachPart(value: Json, path: Path, visit: (part: Json, path: Path) => void): void {
  visit(value, path);
  if (isContainer(value))
    for (const [name, part] of entriesOf(value)) forEachPart(part, [...path, name], visit);
}

/** Returns a function that finds the parts of an output. It converts each Map and Set only once. */
export function partFinderOf(output: unknown): (path: Path) => unknown {
  const converted = new Map<unknown, unknown>();
  const partIn = (whole: unknown, name: string | number): unknown => {
    if (!converted.has(whole)) converted.set(whole, plainOf(whole));
    return (converted.get(whole) as Parts | undefined)?.[name];
  };
  return (path) => path.reduce(partIn, output);
}

/** Returns undefined for an output that has no JSON, such as a function or a cycle. */
export function outputTextOf(output: unknown): string | undefined {
  try {
    return JSON.stringify(output, (_, part) => plainOf(part));
  } catch {
    return undefined;
  }
}

/**
 * Whether the second output equals the first. The third is a later output for the input of the first. A part in which those
 * two differ is generated at each read, and may have any value of its type, unless its field is one of `storedNames`.
 */
export function isSameOutput(three: [unknown, unknown, unknown], storedNames: ReadonlySet<unknown>): boolean {
  const visited = new Set<unknown>();
  const isSame = (outputs: unknown[], isStored: boolean): boolean => {
    const [a, b, c] = outputs.map(plainOf);
    if (Object.is(a, b)) return true;
    if (!hasParts(a) || !hasParts(b))
      return isStored ? isSteady(a, b, c) : !hasParts(a) && typeof a === typeof b && !Object.is(a, c);
    if (visited.has(outputs[0])) return true;
    visited.add(outputs[0]);
    return Object.keys({ ...a, ...b }).every((name) =>
      isSame([a[name], b[name], hasParts(c) ? c[name] : undefined], isStored || storedNames.has(name)),
    );
  };
  return isSame(three, false);
}

/** Whether three outputs in a row are equal, or are readings of a clock, whose tick must not decide a refusal. */
export function isSteady(...outputs: [unknown, unknown, unknown]): boolean {
  if (outputs.every((each) => Object.is(each, outputs[0]))) return true;
  const [a, b, c] = outputs.map((each) =>
    typeof each === "string" && /^\d{4}-\d\d-/.test(each) ? Date.parse(each) : each,
  );
  return typeof a === "number" && typeof b === "number" && typeof c === "number" && a <= b && b <= c;
}

/** Converts the outermost level of an output to the form that it would have in JSON. */
export function plainOf(output: unknown): unknown {
  if (output instanceof Map) return Object.fromEntries(output);
  if (output instanceof Set) return [...output];
  if (typeof output === "bigint") return `${output}`;
  return hasParts(output) && typeof output["toJSON"] === "function" ? output["toJSON"]() : output;
}

export const isEmptyJson = (value: Json | undefined): boolean => value === null || value === "";
const isName = (step: string | number): boolean => typeof step === "string";
const hasParts = (value: unknown): value is Parts => typeof value === "object" && value !== null;
const lengthOf = (value: unknown): number => (Array.isArray(value) ? value.length : -1);
const entriesOf = (value: Json[] | Record<string, Json>): Iterable<[string | number, Json]> =>
  Array.isArray(value) ? value.entries() : Object.entries(value);
