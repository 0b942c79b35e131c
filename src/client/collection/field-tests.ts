/** Lists the fields of a value, and tests whether a schema's output depends on them. */

import { isContainer, type Json, partOf } from "../json-values.ts";
import { isSameJson, outputJsonOf } from "./output-json.ts";
import { resultOf, type StandardSchema } from "./schema.ts";

export interface ValueField {
  readonly name: string;
  readonly value: Json;
  /** It has no indexes of arrays, so it stays the same when an item moves. */
  readonly path: string;
  /** The path with the indexes. The items of an array may be different variants of a union. */
  readonly place: string;
  /** The place of the object that has the field. */
  readonly holder: string;
  readonly parent: ValueField | undefined;
  /** Whether the output lacks the field. */
  readonly isHidden: boolean;
}

/** Bounds the work for a value with many doubtful fields. The fields that are then untested stay. */
const testsMin = 32;
const testedBytesMax = 1024 * 1024;
/** No JSON has this value. Unlike a symbol, it passes a preprocess that clones values or converts them to text. */
export const probe = Number.POSITIVE_INFINITY;

/** The outer fields come first. An invalid value has no output, so it hides all its fields. */
export function valueFieldsOf(schema: StandardSchema | undefined, json: string): ValueField[] {
  const result = schema && resultOf(schema, JSON.parse(json));
  const fields: ValueField[] = [];
  const queue: [Json, unknown, ValueField | undefined, string][] = [
    [JSON.parse(json), result?.issues ? undefined : result?.value, undefined, ""],
  ];
  for (const [container, output, parent, holder] of queue) {
    if (!isContainer(container)) continue;
    for (const [name, value] of Object.entries(container)) {
      const [visible, place] = [partOf(output as Json, name), pathOf(holder, name)];
      const field = Array.isArray(container)
        ? parent
        : {
            name,
            value,
            path: pathOf(parent?.path, name),
            place,
            holder,
            parent,
            isHidden: visible === undefined,
          };
      if (field !== parent) fields.push(field!);
      if (isContainer(value)) queue.push([value, visible, field, place]);
    }
  }
  return fields;
}

export function pathOf(parent: string | undefined, name: string): string {
  return (parent ?? "") + JSON.stringify(name);
}

export function namesOfPath(path: string): string[] {
  return Array.from(path.matchAll(/"(?:[^"\\]|\\.)*"/g), ([name]) => JSON.parse(name));
}

export function testsFor(json: string): number {
  return Math.max(testsMin, testedBytesMax / json.length);
}

/** Returns those of `fields` on which the output does not depend. It tests all at once, and then in halves. */
export function ignoredFields(schema: StandardSchema, json: string, fields: ValueField[]): ValueField[] {
  let ignored: ValueField[] = [];
  if (fields.length === 0) return ignored;
  const value: Json = JSON.parse(json);
  const outputFor = (input: unknown): Json | undefined => {
    const result = resultOf(schema, input);
    return result.issues ? undefined : outputJsonOf(result.value);
  };
  const first = outputFor(JSON.parse(json));
  if (first === undefined) return ignored;
  const isSameWith = (tried: ValueField[], contentOf: (field: ValueField) => unknown): boolean => {
    if (tried.length === 0) return true;
    const other = outputFor(changed(value, new Map(tried.map((field) => [field.place, contentOf(field)]))));
    if (other === undefined) return false;
    return isSameJson(first, other) || isSameJson(first, other, outputFor(JSON.parse(json)));
  };
  const groups = [fields];
  for (let left = testsFor(json); left > 0 && groups.length > 0; left--) {
    const group = groups.pop()!;
    const tried = [...ignored, ...group];
    const booleans = tried.filter((field) => typeof field.value === "boolean");
    const half = group.length >> 1;
    if (
      isSameWith(tried, () => undefined) &&
      isSameWith(tried, () => probe) &&
      isSameWith(booleans, (field) => !field.value)
    )
      ignored = tried;
    else if (half > 0) groups.push(group.slice(half), group.slice(0, half));
  }
  return ignored;
}

/** Returns a copy with other values at some places. A field whose new value is undefined is left out. */
export function changed(value: Json, places: ReadonlyMap<string, unknown>, place = ""): unknown {
  if (!isContainer(value)) return value;
  const entries: [string, unknown][] = [];
  for (const [name, part] of Object.entries(value)) {
    const own = pathOf(place, name);
    if (!places.has(own)) entries.push([name, changed(part, places, own)]);
    else if (places.get(own) !== undefined) entries.push([name, places.get(own)]);
  }
  return Array.isArray(value) ? entries.map(([, item]) => item) : Object.fromEntries(entries);
}
