/** A read returns a schema's output, and a write stores its input. So writing back what was read can lose data. */
import { shown } from "../arguments/given-options.ts";
import { isContainer, type Json, partOf } from "../json-values.ts";
import { isSameJson, outputFor, outputJsonOf } from "./output-json.ts";
import { resultOf, type StandardSchema } from "./schema.ts";
import { strippedFieldsOf } from "./stripped-fields.ts";

export const secondTransform = "apply the schema's transforms a second time";

/** Says what writing back the output for `stored`, as `written`, would do. Returns undefined if that is harmless. */
export function lossOfWriteBack(schema: StandardSchema, stored: string, written: string): string | undefined {
  const read = resultOf(schema, JSON.parse(stored));
  if (read.issues) return undefined;
  const value: Json = JSON.parse(stored);
  if (isSameJson(value, read.value as Json)) return undefined;
  const output = outputJsonOf(read.value);
  if (isSameJson(value, output)) return undefined;
  if (output === undefined) return secondTransform;
  // This test comes first, because it needs no experiments.
  const change = unaskedChange(value, output, JSON.parse(written));
  if (change !== undefined) return change;
  const field = strippedFieldsOf(schema, stored)[0];
  if (field !== undefined) return dropOf(field.name);
  return transformsAgain(schema, stored, output) ? secondTransform : undefined;
}

export function dropOf(field: string): string {
  return `drop the stored field ${shown(field)}, which the schema does not know`;
}

/** Whether `output`, which is that for `stored`, would read differently if it were stored itself. */
export function transformsAgain(schema: StandardSchema, stored: string, output: Json): boolean {
  let again = resultOf(schema, JSON.parse(JSON.stringify(output)));
  // Where a transform changes the shape, the caller cannot have passed the output.
  if (again.issues) again = resultOf(schema, inShapeOf(JSON.parse(stored), output));
  if (again.issues) return true;
  const other = outputJsonOf(again.value);
  return !isSameJson(output, other) && !isSameJson(output, other, outputFor(schema, stored));
}

/** Says how `written` changes `stored` at a path where it has just what the caller has read, which is `output`. */
export function unaskedChange(
  stored: Json,
  output: Json | undefined,
  written: Json | undefined,
  name?: string,
): string | undefined {
  if (!isContainer(stored) || !isContainer(written) || Array.isArray(stored) !== Array.isArray(written)) {
    if (!isSameJson(output, written) || isSameText(stored, written)) return undefined;
    const what = name === undefined ? "the stored value" : `the stored field ${shown(name)}`;
    return written === undefined
      ? `drop ${what}, which the schema hides`
      : `change ${what} to the schema's output`;
  }
  // An item may have moved.
  const places = new Map(
    Array.isArray(output) ? output.map((item, at) => [JSON.stringify(item), `${at}`]) : [],
  );
  const isList = Array.isArray(written);
  for (const own of Object.keys(isList ? written : stored)) {
    const part = partOf(written, own);
    const from =
      !isList || isSameJson(partOf(output, own), part) ? own : (places.get(JSON.stringify(part)) ?? own);
    const old = partOf(stored, from);
    const change =
      old === undefined ? old : unaskedChange(old, partOf(output, from), part, isList ? name : own);
    if (change !== undefined) return change;
  }
  return undefined;
}

/** Whether two values are equal, or are strings that differ only by trimming or in their letter case. */
export function isSameText(a: Json | undefined, b: Json | undefined): boolean {
  if (typeof a !== "string" || typeof b !== "string") return a === b;
  return a === b || a.trim().toUpperCase() === b.trim().toUpperCase();
}

/** Returns `stored` with each string, number and boolean that `output` has with the same path and type. */
function inShapeOf(stored: Json, output: Json | undefined): Json {
  if (!isContainer(stored)) return stored !== null && typeof stored === typeof output ? output! : stored;
  const entries = Object.entries(stored).map(
    ([name, part]) => [name, inShapeOf(part, partOf(output, name))] as const,
  );
  return Array.isArray(stored) ? entries.map(([, item]) => item) : Object.fromEntries(entries);
}
