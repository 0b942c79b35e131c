/**
 * Finds the fields that a schema strips. A Standard Schema cannot be inspected, and a field that its output lacks may have
 * been renamed by a transform, or may count only beside other values. So a field counts as stripped only if the schema does
 * not read it, and gives the same output without it, and with a symbol in it. A preprocess that copies an object reads all
 * its fields, and nothing tells which of them it uses, so they stay.
 */

import { printableQuote } from "../../rpc/printable.ts";
import { shown } from "../arguments/given-options.ts";
import { isContainer, type Json, partOf } from "../json-values.ts";
import { canonicalTextOf, isSameJson, outputJsonOf } from "./output-json.ts";
import { resultOf, type StandardSchema } from "./schema.ts";

interface Field {
  readonly name: string;
  readonly value: Json;
  /** It has no indexes of arrays, so it stays the same when an item moves. */
  readonly path: string;
  /** The path with the indexes. The items of an array may be different variants of a union. */
  readonly place: string;
  /** The place of the object that has the field. */
  readonly holder: string;
  readonly parent: Field | undefined;
  /** Whether the output lacks the field. */
  readonly isHidden: boolean;
}

/** Bounds the work for a value with many doubtful fields. The fields that are then untested stay. */
const testsMin = 32;
const testedBytesMax = 1024 * 1024;
/** Only a schema that accepts any value accepts this one. */
const probe = Symbol.for("kvraft.probe");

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
export function strippedFieldsOf(schema: StandardSchema, json: string): Pick<Field, "name" | "place">[] {
  return strippedFields(schema, json, () => true);
}

/** Returns the names and values of the fields that the schema hides. Without a schema, those are all fields. */
export function unknownFieldsOf(schema: StandardSchema | undefined, json: string): string[] {
  return fieldsOf(schema, json)
    .filter(({ isHidden }) => isHidden)
    .map(contentOf);
}

function contentOf({ name, value }: Field): string {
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
  const old = stored === undefined ? [] : fieldsOf(schema, stored);
  const hidden = old.filter(({ isHidden }) => isHidden);
  // The field of a newer schema may have moved with its object.
  const moved = new Set(hidden.map(contentOf));
  const leafOf = ({ path, value }: Field): string => path + (isContainer(value) ? "" : `=${value}`);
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

/** The outer fields come first. An invalid value has no output, so it hides all its fields. */
function fieldsOf(schema: StandardSchema | undefined, json: string): Field[] {
  const result = schema && resultOf(schema, JSON.parse(json));
  const fields: Field[] = [];
  const queue: [Json, unknown, Field | undefined, string][] = [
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

/** Returns the outermost fields that the output lacks, and that the schema does not declare. */
function undeclaredFields(schema: StandardSchema, json: string): Field[] {
  const fields = fieldsOf(schema, json);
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

/** Returns the places of the fields that the schema reads, or undefined if it refuses the value. */
export function placesReadBy(schema: StandardSchema, json: string): ReadonlySet<string> | undefined {
  const read = new Set<string>();
  return resultOf(schema, watched(JSON.parse(json), read)).issues ? undefined : read;
}

/** Returns a copy that adds the place of each field to `read` when that field is read. */
function watched(value: Json, read: Set<string>, place = ""): unknown {
  if (!isContainer(value)) return value;
  if (Array.isArray(value)) return value.map((item, at) => watched(item, read, pathOf(place, `${at}`)));
  const copy = {};
  for (const [name, part] of Object.entries(value)) {
    const own = pathOf(place, name);
    let content = watched(part, read, own);
    Object.defineProperty(copy, name, {
      configurable: true,
      enumerable: true,
      get: () => {
        read.add(own);
        return content;
      },
      set: (given) => {
        content = given;
      },
    });
  }
  return copy;
}

function testsFor(json: string): number {
  return Math.max(testsMin, testedBytesMax / json.length);
}

/** Tests all undeclared fields at once, and then in halves. */
function strippedFields(schema: StandardSchema, json: string, mayGo: (field: Field) => boolean): Field[] {
  let stripped: Field[] = [];
  const fields = undeclaredFields(schema, json).filter(mayGo);
  if (fields.length === 0) return stripped;
  const value: Json = JSON.parse(json);
  const outputFor = (input: unknown): Json | undefined => {
    const result = resultOf(schema, input);
    return result.issues ? undefined : outputJsonOf(result.value);
  };
  const first = outputFor(JSON.parse(json));
  if (first === undefined) return stripped;
  const isSame = (input: unknown): boolean => {
    const other = outputFor(input);
    if (other === undefined) return false;
    return isSameJson(first, other) || isSameJson(first, other, outputFor(JSON.parse(json)));
  };
  const groups = [fields];
  for (let left = testsFor(json); left > 0 && groups.length > 0; left--) {
    const group = groups.pop()!;
    const tried = [...stripped, ...group];
    const half = group.length >> 1;
    const without = new Map(tried.map(({ place }) => [place, undefined]));
    const probed = new Map(tried.map(({ place }) => [place, probe]));
    if (isSame(changed(value, without)) && isSame(changed(value, probed))) stripped = tried;
    else if (half > 0) groups.push(group.slice(half), group.slice(0, half));
  }
  return stripped;
}

/** Returns a copy with other values at some places. A field whose new value is undefined is left out. */
function changed(value: Json, places: ReadonlyMap<string, unknown>, place = ""): unknown {
  if (!isContainer(value)) return value;
  const entries: [string, unknown][] = [];
  for (const [name, part] of Object.entries(value)) {
    const own = pathOf(place, name);
    if (!places.has(own)) entries.push([name, changed(part, places, own)]);
    else if (places.get(own) !== undefined) entries.push([name, places.get(own)]);
  }
  return Array.isArray(value) ? entries.map(([, item]) => item) : Object.fromEntries(entries);
}
