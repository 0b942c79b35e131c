/**
 * Finds the fields that a schema strips. A Standard Schema cannot be inspected, and a field that its output lacks may have
 * been renamed by a transform. So a field counts as stripped only if the output is the same without the field, and with
 * another value in it.
 */
import { isContainer, type Json, partOf } from "../json-values.ts";
import { isSameJson, outputJsonOf } from "./output-json.ts";
import { resultOf, type StandardSchema } from "./schema.ts";

interface Field {
  readonly name: string;
  /** It has no indexes of arrays, so the items of an array are tested together, and may move. */
  readonly path: string;
  readonly parent: Field | undefined;
  /** Whether the output lacks the field. */
  readonly isHidden: boolean;
}

/** Bounds the work for a value with many renamed fields. The fields that are then untested stay. */
const testsMin = 32;
const testedBytesMax = 1024 * 1024;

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
  const fields = fieldsOf(schema, json).filter(({ isHidden }) => isHidden);
  const stripped = strippedPaths(schema, json, fields);
  return fields.find(({ path }) => stripped.has(path))?.name;
}

/** Returns a valid value without the fields that the schema strips, except those that the `stored` value has too. */
export function withoutStrippedFields(
  schema: StandardSchema,
  json: string,
  stored: string | undefined,
): string {
  const old = stored === undefined ? [] : fieldsOf(schema, stored);
  const oldPaths = new Set(old.map(({ path }) => path));
  // The field of a newer schema may have moved with its object.
  const oldNames = new Set(old.filter(isOutermostHidden).map(({ name }) => name));
  const isOld = (field: Field | undefined): boolean =>
    field !== undefined &&
    (isOutermostHidden(field) ? oldNames.has(field.name) : field.isHidden && isOld(field.parent));
  const fields = fieldsOf(schema, json).filter(
    (field) => field.isHidden && !oldPaths.has(field.path) && !isOld(field),
  );
  const stripped = strippedPaths(schema, json, fields);
  return stripped.size === 0 ? json : JSON.stringify(changed(JSON.parse(json), stripped, undefined));
}

function isOutermostHidden({ isHidden, parent }: Field): boolean {
  return isHidden && !parent?.isHidden;
}

/** The outer fields come first. An invalid value has no output, so it hides all its fields. */
function fieldsOf(schema: StandardSchema, json: string): Field[] {
  const result = resultOf(schema, JSON.parse(json));
  const fields: Field[] = [];
  const queue: [Json, unknown, Field | undefined][] = [
    [JSON.parse(json), result.issues ? undefined : result.value, undefined],
  ];
  for (const [value, output, parent] of queue) {
    if (!isContainer(value)) continue;
    for (const [name, part] of Object.entries(value)) {
      const shown = partOf(output as Json, name);
      const field = Array.isArray(value)
        ? parent
        : { name, path: pathOf(parent?.path, name), parent, isHidden: shown === undefined };
      if (field !== parent) fields.push(field!);
      if (isContainer(part)) queue.push([part, shown, field]);
    }
  }
  return fields;
}

function pathOf(parent: string | undefined, name: string): string {
  return (parent ?? "") + JSON.stringify(name);
}

/** Tests all fields at once, and then in halves. */
function strippedPaths(schema: StandardSchema, json: string, fields: readonly Field[]): ReadonlySet<string> {
  let stripped = new Set<string>();
  if (fields.length === 0) return stripped;
  const value: Json = JSON.parse(json);
  const outputFor = (input: unknown) => {
    const result = resultOf(schema, input);
    return result.issues ? undefined : outputJsonOf(result.value);
  };
  const first = outputFor(JSON.parse(json));
  if (first === undefined) return stripped;
  // An opaque output may use a field invisibly. But then the schema has validated that field, and refuses a symbol.
  const change = first.isOpaque ? () => Symbol.for("kvraft.probe") : otherValue;
  const isSame = (input: unknown): boolean => {
    const other = outputFor(input);
    if (other === undefined) return false;
    return (
      isSameJson(first.json, other.json) ||
      isSameJson(first.json, other.json, outputFor(JSON.parse(json))?.json)
    );
  };
  const groups = [[...new Set(fields.map(({ path }) => path))]];
  for (let left = Math.max(testsMin, testedBytesMax / json.length); left > 0 && groups.length > 0; left--) {
    const paths = groups.pop()!;
    const tried = new Set([...stripped, ...paths]);
    const half = paths.length >> 1;
    if (isSame(changed(value, tried, undefined)) && isSame(changed(value, tried, change))) stripped = tried;
    else if (half > 0) groups.push(paths.slice(half), paths.slice(0, half));
  }
  return stripped;
}

/** Returns a copy in which the fields with these paths have other values. Without `change`, they are left out. */
function changed(
  value: Json,
  paths: ReadonlySet<string>,
  change: ((part: Json) => unknown) | undefined,
  path = "",
): unknown {
  if (!isContainer(value)) return value;
  if (Array.isArray(value)) return value.map((item) => changed(item, paths, change, path));
  const entries: [string, unknown][] = [];
  for (const [name, part] of Object.entries(value)) {
    const own = pathOf(path, name);
    if (!paths.has(own)) entries.push([name, changed(part, paths, change, own)]);
    else if (change !== undefined) entries.push([name, change(part)]);
  }
  return Object.fromEntries(entries);
}

/** Keeps the type if it can, because a schema may validate a field that it then strips. */
function otherValue(value: Json): unknown {
  if (typeof value === "string") return `x${value}`;
  if (typeof value === "number") return value + 1;
  if (typeof value === "boolean") return !value;
  return "x";
}
