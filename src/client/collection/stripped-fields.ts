/**
 * Finds the fields that a schema strips. A Standard Schema cannot be inspected, and a field that its output lacks may have
 * been renamed by a transform, or may count only beside other values. So a field counts as stripped only if the schema does
 * not read it, and gives the same output without it, and with other values in it.
 */

import { printableQuote } from "../../rpc/printable.ts";
import { shown } from "../arguments/given-options.ts";
import { isContainer, type Json, partOf } from "../json-values.ts";
import { changed, ignoredFields, probe, testsFor, type ValueField, valueFieldsOf } from "./field-tests.ts";
import { canonicalTextOf } from "./output-json.ts";
import { placesReadBy } from "./read-fields.ts";
import { resultOf, type StandardSchema } from "./schema.ts";

/** Whether the output has each field of the input, as it usually does. */
export function showsAllFields(input: Json, output: unknown): boolean {
  if (!isContainer(input)) return true;
  if (Array.isArray(input))
    return input.every((item, at) => showsAllFields(item, Array.isArray(output) ? output[at] : undefined));
  for (const name in input) {
    const visible = partOf(output as Json, name);
    if (visible === undefined || !showsAllFields(input[name]!, visible)) return false;
  }
  return true;
}

/** Returns the fields of a valid value that the schema strips. */
export function strippedFieldsOf(schema: StandardSchema, json: string): Pick<ValueField, "name" | "place">[] {
  return strippedFields(schema, json, () => true);
}

/** Returns the names and values of the fields that the schema strips, and of their parts. */
export function unknownFieldsOf(schema: StandardSchema, json: string): string[] {
  const stripped = new Set(strippedFieldsOf(schema, json).map(({ place }) => place));
  const isUnknown = (field: ValueField | undefined): boolean =>
    field !== undefined && (stripped.has(field.place) || isUnknown(field.parent));
  return valueFieldsOf(undefined, json).filter(isUnknown).map(contentOf);
}

function contentOf({ name, value }: ValueField): string {
  return canonicalTextOf([name, value]);
}

/**
 * Returns a valid value without the fields that the schema strips, except those that the caller has read with the same
 * name and value: in `stored`, or where `hasRead` says so. A stripped field that `stored` has too keeps its stored value.
 * Inside an array, nothing tells which item had it, so that is a TypeError.
 */
export function withoutStrippedFields(
  schema: StandardSchema,
  key: string,
  json: string,
  stored?: string,
  hasRead?: (field: string) => boolean,
): string {
  const old = stored === undefined ? [] : valueFieldsOf(schema, stored);
  const hidden = old.filter(({ isHidden }) => isHidden);
  // The field of a newer schema may have moved with its object.
  const moved = new Set(hidden.map(contentOf));
  const leafOf = ({ path, value }: ValueField): string => path + (isContainer(value) ? "" : `=${value}`);
  const leaves = new Set(old.filter(({ isHidden }) => !isHidden).map(leafOf));
  const read = hidden.length === 0 ? undefined : placesReadBy(schema, stored!);
  // The schema knows a field that it reads in the stored value, such as the former name of another field.
  const known = new Set(hidden.map(({ place }) => place).filter((place) => read?.has(place)));
  const stripped = strippedFields(
    schema,
    json,
    (field) =>
      !known.has(field.place) &&
      !moved.has(contentOf(field)) &&
      !leaves.has(leafOf(field)) &&
      hasRead?.(contentOf(field)) !== true,
  );
  if (stripped.length === 0) return json;
  const hiddenAt = new Map(read === undefined ? [] : hidden.map((field) => [field.path, field]));
  const replacements = new Map<string, unknown>();
  for (const { name, path, place } of stripped) {
    const kept = hiddenAt.get(path);
    if (kept !== undefined && (place !== path || kept.place !== path))
      throw new TypeError(
        printableQuote(
          `Cannot write ${shown(key)}: an item of an array has a new value in the field ${shown(name)}, which the ` +
            "schema does not know; leave that field as it is stored, or add it to the schema",
        ),
      );
    replacements.set(place, kept?.value);
  }
  return JSON.stringify(changed(JSON.parse(json), replacements));
}

/** Returns the outermost fields that the output lacks, and that the schema does not declare. */
function undeclaredFields(schema: StandardSchema, json: string): ValueField[] {
  const fields = valueFieldsOf(schema, json);
  // A transform may move the items of an array, so that another item seems to show the field.
  const hiddenPaths = new Set(fields.filter(({ isHidden }) => isHidden).map(({ path }) => path));
  if (hiddenPaths.size === 0) return [];
  const read = placesReadBy(schema, json);
  if (read === undefined) return [];
  const openedHolders = new Set(fields.filter(({ place }) => read.has(place)).map(({ holder }) => holder));
  const hasShape = new Map<string, boolean>();
  let testsLeft = testsFor(json);
  const unchecked = uncheckedNamesOf(schema);
  return fields.filter(({ name, path, place, holder, parent }) => {
    if (!hiddenPaths.has(path) || read.has(place) || unchecked.has(name)) return false;
    if (parent === undefined) return true;
    if (!read.has(parent.place)) return false;
    if (!parent.isHidden) return true;
    // A field that accepts any value declares all of its content, although the schema reads none of it.
    if (!openedHolders.has(holder)) return false;
    if (!hasShape.has(parent.path) && testsLeft-- > 0) {
      const { issues } = resultOf(schema, changed(JSON.parse(json), new Map([[holder, probe]])));
      hasShape.set(parent.path, issues !== undefined);
    }
    return hasShape.get(parent.path) === true;
  });
}

/** ArkType never reads an optional field of the type `unknown`, so only its description of the schema has that field. */
function uncheckedNamesOf(schema: StandardSchema): Set<string> {
  const { json, "~standard": standard } = schema as { json?: unknown; "~standard": object };
  if (!("vendor" in standard) || standard.vendor !== "arktype") return new Set();
  const found = JSON.stringify(json ?? null).matchAll(/"key":("(?:[^"\\]|\\.)*"),"value":\{\}/g);
  return new Set(Array.from(found, ([, name]) => JSON.parse(name!)));
}

function strippedFields(
  schema: StandardSchema,
  json: string,
  mayGo: (field: ValueField) => boolean,
): ValueField[] {
  return ignoredFields(schema, json, undeclaredFields(schema, json).filter(mayGo));
}
