/** Compares the outputs of a schema, which may contain any value. */
import { isContainer, type Json, partOf } from "../json-values.ts";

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

/**
 * Whether `other` equals `first`, in any order of their fields. `second` is a later output for the input of `first`.
 * Where these two differ, as in a generated id, `other` may have any value of the same type.
 */
export function isSameJson(first: Json | undefined, other: Json | undefined, second = first): boolean {
  if (typeof first !== typeof other) return false;
  if (!isContainer(first) || !isContainer(other)) return first === other || first !== second;
  const names = Object.keys(first);
  return (
    names.length === Object.keys(other).length &&
    names.every((name) => isSameJson(partOf(first, name), partOf(other, name), partOf(second, name)))
  );
}
