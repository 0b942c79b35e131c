/**
 * Finds the fields that a schema strips. A Standard Schema cannot be inspected, and a field that its output lacks may have
 * been renamed by a transform, or may count only beside other values. So a field counts as stripped only if the schema does
 * not read it, and gives the same output without it, and with a symbol in it.
 */
import { isContainer, type Json, partOf } from "../json-values.ts";
import { isSameJson, outputJsonOf } from "./output-json.ts";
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
    const shown = partOf(output as Json, name);
    if (shown === undefined || !showsAllFields(input[name]!, shown)) return false;
  }
  return true;
}

/** Returns the name of a field of a valid value that the schema strips. */
export function strippedFieldOf(schema: StandardSchema, json: string): string | undefined {
  return strippedFields(schema, json, () => true)[0]?.name;
}

/** Returns a valid value without the fields that the schema strips, except those that the `stored` value has too. */
export function withoutStrippedFields(
  schema: StandardSchema,
  json: string,
  stored: string | undefined,
): string {
  const old = stored === undefined ? [] : fieldsOf(schema, stored);
  const contentOf = ({ path, value }: Field): string => path + (isContainer(value) ? "" : `=${value}`);
  const oldContents = new Set(old.map(contentOf));
  const hiddenPaths = new Set(old.filter(({ isHidden }) => isHidden).map(({ path }) => path));
  // The field of a newer schema may have moved with its object.
  const hiddenNames = new Set(old.filter(isOutermostHidden).map(({ name }) => name));
  const isOld = (field: Field): boolean =>
    hiddenPaths.has(field.path) || hiddenNames.has(field.name) || oldContents.has(contentOf(field));
  const stripped = strippedFields(schema, json, (field) => !isOld(field));
  return stripped.length === 0 ? json : JSON.stringify(changed(JSON.parse(json), placesOf(stripped)));
}

function isOutermostHidden({ isHidden, parent }: Field): boolean {
  return isHidden && !parent?.isHidden;
}

/** The outer fields come first. An invalid value has no output, so it hides all its fields. */
function fieldsOf(schema: StandardSchema, json: string): Field[] {
  const result = resultOf(schema, JSON.parse(json));
  const fields: Field[] = [];
  const queue: [Json, unknown, Field | undefined, string][] = [
    [JSON.parse(json), result.issues ? undefined : result.value, undefined, ""],
  ];
  for (const [container, output, parent, holder] of queue) {
    if (!isContainer(container)) continue;
    for (const [name, value] of Object.entries(container)) {
      const [shown, place] = [partOf(output as Json, name), pathOf(holder, name)];
      const field = Array.isArray(container)
        ? parent
        : {
            name,
            value,
            path: pathOf(parent?.path, name),
            place,
            holder,
            parent,
            isHidden: shown === undefined,
          };
      if (field !== parent) fields.push(field!);
      if (isContainer(value)) queue.push([value, shown, field, place]);
    }
  }
  return fields;
}

function pathOf(parent: string | undefined, name: string): string {
  return (parent ?? "") + JSON.stringify(name);
}

function placesOf(fields: readonly Field[]): Set<string> {
  return new Set(fields.map(({ place }) => place));
}

/** Returns the outermost fields that the output lacks, and that the schema does not declare. */
function undeclaredFields(schema: StandardSchema, json: string): Field[] {
  const fields = fieldsOf(schema, json);
  // A transform may move the items of an array, so that another item seems to show the field.
  const hiddenPaths = new Set(fields.filter(({ isHidden }) => isHidden).map(({ path }) => path));
  if (hiddenPaths.size === 0) return [];
  const read = new Set<string>();
  if (resultOf(schema, watched(JSON.parse(json), read)).issues) return [];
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
      const { issues } = resultOf(schema, changed(JSON.parse(json), new Set([holder]), probe));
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
    const [places, half] = [placesOf(tried), group.length >> 1];
    if (isSame(changed(value, places)) && isSame(changed(value, places, probe))) stripped = tried;
    else if (half > 0) groups.push(group.slice(half), group.slice(0, half));
  }
  return stripped;
}

/** Returns a copy that has `other` at these places. Without `other`, their fields are left out. */
function changed(value: Json, places: ReadonlySet<string>, other?: symbol, place = ""): unknown {
  if (!isContainer(value)) return value;
  const entries: [string, unknown][] = [];
  for (const [name, part] of Object.entries(value)) {
    const own = pathOf(place, name);
    if (!places.has(own)) entries.push([name, changed(part, places, other, own)]);
    else if (other !== undefined) entries.push([name, other]);
  }
  return Array.isArray(value) ? entries.map(([, item]) => item) : Object.fromEntries(entries);
}
