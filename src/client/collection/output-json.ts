/** Compares the outputs of a schema, which may contain any value. */
import { isContainer, isObject, type Json, partOf } from "../json-values.ts";
import { resultOf, type StandardSchema } from "./schema.ts";

/** Returns undefined if the output cannot be compared, as with a cycle. */
export function outputJsonOf(output: unknown): Json | undefined {
  const visible = (_: string, part: unknown): unknown => {
    if (typeof part === "bigint") return `${part}`;
    return part instanceof Map || part instanceof Set ? [...part] : part;
  };
  try {
    return JSON.parse(JSON.stringify([output], visible))[0];
  } catch {
    return undefined;
  }
}

/** Returns the JSON of the schema's output, or undefined if `json` is not valid. */
export function outputFor(schema: StandardSchema, json: string): Json | undefined {
  const result = resultOf(schema, JSON.parse(json));
  return result.issues ? undefined : outputJsonOf(result.value);
}

/** Whether the schema reads `text` as it reads `given`, apart from values that it generates. */
export function readsAs(schema: StandardSchema, text: string, given: string): boolean {
  const [wanted, found] = [outputFor(schema, given), outputFor(schema, text)];
  return isSameJson(wanted, found) || isSameJson(wanted, found, outputFor(schema, given));
}

/** Returns a text that is the same for equal values, in any order of their fields. */
export function canonicalTextOf(value: Json): string {
  return JSON.stringify(value, (_, part: Json) =>
    isObject(part)
      ? Object.fromEntries(Object.entries(part).sort(([one], [other]) => (one < other ? -1 : 1)))
      : part,
  );
}

/**
 * Whether `other` equals `first`, in any order of their fields. `second` is a later output for the input of `first`.
 * Where these two differ, as in a generated id, `other` may have any value of the same type.
 */
export function isSameJson(first: Json | undefined, other: Json | undefined, second = first): boolean {
  if (typeof first !== typeof other) return false;
  if (!isContainer(first) || !isContainer(other)) return first === other || first !== second;
  if (Array.isArray(first) !== Array.isArray(other)) return false;
  const names = Object.keys(first);
  return (
    names.length === Object.keys(other).length &&
    names.every((name) => isSameJson(partOf(first, name), partOf(other, name), partOf(second, name)))
  );
}
