/** A read returns a schema's output, and a write stores its input. So writing back what was read can lose data. */
import { shown } from "../arguments/given-options.ts";
import { isContainer, type Json, partOf } from "../json-values.ts";
import { isSameJson, outputJsonOf } from "./output-json.ts";
import { resultOf, type StandardSchema } from "./schema.ts";
import { strippedFieldOf } from "./stripped-fields.ts";

/** Says what writing back the output for `stored` would do. Returns undefined if that is harmless or impossible. */
export function lossOfWriteBack(schema: StandardSchema, stored: string): string | undefined {
  const read = resultOf(schema, JSON.parse(stored));
  if (read.issues) return undefined;
  const value: Json = JSON.parse(stored);
  if (isSameJson(value, read.value as Json)) return undefined;
  const output = outputJsonOf(read.value)?.json;
  if (isSameJson(value, output)) return undefined;
  const field = strippedFieldOf(schema, stored);
  if (field !== undefined) return `drop the stored field ${shown(field)}, which the schema does not know`;
  const transforms = "apply the schema's transforms a second time";
  if (output === undefined) return transforms;
  let again = resultOf(schema, JSON.parse(JSON.stringify(output)));
  // Where a transform changes the shape, the caller cannot have passed the output.
  if (again.issues) again = resultOf(schema, inShapeOf(value, output));
  if (again.issues) return transforms;
  const second = resultOf(schema, JSON.parse(stored));
  const isSame =
    !second.issues && isSameJson(output, outputJsonOf(again.value)?.json, outputJsonOf(second.value)?.json);
  return isSame ? undefined : transforms;
}

/** Returns `stored` with each string, number and boolean that `output` has with the same path and type. */
function inShapeOf(stored: Json, output: Json | undefined): Json {
  if (!isContainer(stored)) return stored !== null && typeof stored === typeof output ? output! : stored;
  const entries = Object.entries(stored).map(
    ([name, part]) => [name, inShapeOf(part, partOf(output, name))] as const,
  );
  return Array.isArray(stored) ? entries.map(([, item]) => item) : Object.fromEntries(entries);
}
