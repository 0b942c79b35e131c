/** Finds the fields that a schema reads, by giving it a value whose fields are getters. */

import { isContainer, type Json, partOf } from "../json-values.ts";
import { declaredNamesOf } from "./declared-names.ts";
import { ignoredFields, pathOf, testsFor, type ValueField, valueFieldsOf } from "./field-tests.ts";
import { canonicalTextOf, outputFor, readsAs } from "./output-json.ts";
import { resultOf, type StandardSchema } from "./schema.ts";

/** No schema declares these fields, so code that reads them is enumerating the object. */
const firstMark = "kvraftfirstfield";
const lastMark = "kvraftlastfield";

/**
 * Returns the places of the fields that the schema reads, or undefined if it refuses the value. A field that a preprocess
 * only copies, and that has no effect on the output, does not count as read.
 */
export function placesReadBy(schema: StandardSchema, json: string): ReadonlySet<string> | undefined {
  const read = new Set<string>();
  const value = watched(JSON.parse(json), (holder, name) => read.add(pathOf(holder, name)));
  if (resultOf(schema, value).issues) return undefined;
  const doubtful = valueFieldsOf(schema, json).filter(({ isHidden, place }) => isHidden && read.has(place));
  for (const { place } of ignoredFields(schema, json, onlyCopied(schema, json, doubtful))) read.delete(place);
  return read;
}

/** Returns those of `fields` that the schema only copies, before it validates the copy. */
function onlyCopied(schema: StandardSchema, json: string, fields: ValueField[]): ValueField[] {
  if (fields.length === 0) return fields;
  const value: Json = JSON.parse(json);
  const { enumerated, named } = readsOf(schema, value);
  const copied = fields.filter(
    ({ holder, name, place }) => enumerated.get(holder)?.has(name) && !named.has(place),
  );
  const mayBeDeclared = copied.length === 0 ? undefined : declaredNamesOf(schema);
  if (mayBeDeclared === undefined) return [];
  const added = addedValues(value, outputFor(schema, json));
  // A loose object also enumerates, but only the fields that it does not declare, and it keeps them.
  const stripsCopy = (holder: string): boolean =>
    enumerated.get(holder)!.values().some(mayBeDeclared) &&
    readsAs(schema, JSON.stringify(marked(value, holder)), json);
  const strips = new Map<string | undefined, boolean>();
  let testsLeft = testsFor(json);
  return copied.filter(({ name, value: content, holder, parent }) => {
    if (mayBeDeclared(name)) return false;
    // The output may have it under another name. `ignoredFields` tests both values of a boolean.
    if (typeof content !== "boolean" && added.has(canonicalTextOf(content))) return false;
    if (!strips.has(parent?.path) && testsLeft-- > 0) strips.set(parent?.path, stripsCopy(holder));
    return strips.get(parent?.path) === true;
  });
}

/** Returns the names that the schema enumerates, by their object, and the places that it reads by name. */
function readsOf(
  schema: StandardSchema,
  value: Json,
): { enumerated: Map<string, Set<string>>; named: Set<string> } {
  const enumerated = new Map<string, Set<string>>();
  const named = new Set<string>();
  const enumerating = new Set<string>();
  const onRead = (holder: string, name: string): void => {
    if (name === firstMark) enumerating.add(holder);
    else if (name === lastMark) enumerating.delete(holder);
    else if (!enumerating.has(holder)) named.add(pathOf(holder, name));
    else enumerated.set(holder, (enumerated.get(holder) ?? new Set<string>()).add(name));
  };
  resultOf(schema, watched(marked(value), onRead));
  return { enumerated, named };
}

/** Returns a copy in which each object, or only the one at the place `only`, begins and ends with a mark. */
function marked(value: Json, only?: string, place = ""): Json {
  if (!isContainer(value)) return value;
  if (Array.isArray(value)) return value.map((item, at) => marked(item, only, pathOf(place, `${at}`)));
  const entries = Object.entries(value).map(([name, part]) => [
    name,
    marked(part, only, pathOf(place, name)),
  ]);
  return Object.fromEntries(
    (only ?? place) === place ? [[firstMark, ""], ...entries, [lastMark, ""]] : entries,
  );
}

/** Returns the texts of the values that the output has under names that the input lacks. */
function addedValues(
  input: Json | undefined,
  output: Json | undefined,
  added = new Set<string>(),
): Set<string> {
  if (!isContainer(output)) return added;
  for (const [name, part] of Object.entries(output)) {
    const old = partOf(input, name);
    if (old === undefined) added.add(canonicalTextOf(part));
    addedValues(old, part, added);
  }
  return added;
}

/** Returns a copy that reports each read of a field. */
function watched(value: Json, onRead: (holder: string, name: string) => void, place = ""): unknown {
  if (!isContainer(value)) return value;
  if (Array.isArray(value)) return value.map((item, at) => watched(item, onRead, pathOf(place, `${at}`)));
  const copy = {};
  for (const [name, part] of Object.entries(value)) {
    let content = watched(part, onRead, pathOf(place, name));
    Object.defineProperty(copy, name, {
      configurable: true,
      enumerable: true,
      get: () => {
        onRead(place, name);
        return content;
      },
      set: (given) => {
        content = given;
      },
    });
  }
  return copy;
}
