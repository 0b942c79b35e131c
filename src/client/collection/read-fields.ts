/** Finds the fields that a schema reads, by giving it a value whose fields are getters. */

import { isContainer, type Json, partOf } from "../json-values.ts";
import { DeclaredNames } from "./declared-names.ts";
import { ignoredFields, namesOfPath, pathOf, type ValueField, valueFieldsOf } from "./field-tests.ts";
import { canonicalTextOf, outputFor } from "./output-json.ts";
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

/** Returns those of `fields` that a preprocess only copies, for an object that does not declare them. */
function onlyCopied(schema: StandardSchema, json: string, fields: ValueField[]): ValueField[] {
  if (fields.length === 0) return fields;
  const value: Json = JSON.parse(json);
  const declared = new DeclaredNames(schema, value);
  const undeclared = fields.filter(({ holder, name }) => declared.lacks(namesOfPath(holder), name));
  if (undeclared.length === 0) return undeclared;
  const [named, added] = [placesReadByName(schema, value), addedValues(value, outputFor(schema, json))];
  // The output may have a value under another name. `ignoredFields` tests both values of a boolean.
  return undeclared.filter(
    ({ name, place, value: content }) =>
      (!named.has(place) || declared.isDiscarded(name)) &&
      (typeof content === "boolean" || !added.has(canonicalTextOf(content))),
  );
}

/** Leaves out the reads that are part of an enumeration. A read by name also counts for the objects around the field. */
function placesReadByName(schema: StandardSchema, value: Json): Set<string> {
  const named = new Set<string>();
  const enumerating = new Set<string>();
  const onRead = (holder: string, name: string): void => {
    if (name === firstMark) enumerating.add(holder);
    else if (name === lastMark) enumerating.delete(holder);
    else if (!enumerating.has(holder)) {
      let place = "";
      for (const step of [...namesOfPath(holder), name]) {
        place = pathOf(place, step);
        named.add(place);
      }
    }
  };
  resultOf(schema, watched(marked(value), onRead));
  return named;
}

function marked(value: Json): Json {
  if (!isContainer(value)) return value;
  if (Array.isArray(value)) return value.map(marked);
  const entries = Object.entries(value).map(([name, part]) => [name, marked(part)]);
  return Object.fromEntries([[firstMark, ""], ...entries, [lastMark, ""]]);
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
