/**
 * Applies what a program has changed in a schema's output to the stored value, where writing the output back would lose
 * data. An item of an array has no identity, so nothing is merged inside an array that has changed.
 */
import { shown } from "../arguments/given-options.ts";
import { isObject, type Json, jsonOf, partOf } from "../json-values.ts";
import { pathOf } from "./field-tests.ts";
import { hasMovedObject } from "./moved-objects.ts";
import { isSameJson, outputFor } from "./output-json.ts";
import { placesReadBy } from "./read-fields.ts";
import type { StandardSchema } from "./schema.ts";
import { strippedFieldsOf } from "./stripped-fields.ts";
import { dropOf, secondTransform, transformsAgain, unaskedChange } from "./write-back.ts";

/**
 * Returns the text to store, or says what the put would do if no merge is safe. `given` has no fields that the schema
 * strips.
 */
export function mergedValueOf(
  schema: StandardSchema,
  stored: string,
  given: string,
): { readonly text: string } | { readonly loss: string } {
  const output = outputFor(schema, stored);
  if (output === undefined || transformsAgain(schema, stored, output)) return { loss: secondTransform };
  const merge = new Merge(schema, stored, given);
  const [old, next]: [Json, Json] = [JSON.parse(stored), JSON.parse(given)];
  const written = merge.of(old, output, next, "", undefined);
  const { loss } = merge;
  if (loss !== undefined) return { loss };
  if (hasMovedObject({ stored: old, output, given: next, written }))
    return { loss: "lose or misplace stored data that the schema hides, if an object has moved" };
  return { text: jsonOf(written) };
}

class Merge {
  readonly #schema: StandardSchema;
  readonly #stored: string;
  readonly #given: string;
  #read: ReadonlySet<string> | undefined;
  #stripped: ReturnType<typeof strippedFieldsOf> | undefined;
  #loss: string | undefined;
  /** The names of the stored fields that the output lacks, by their places. */
  readonly #hidden = new Map<string, string>();
  /** Whether the merge stores a field that only the output had. */
  #addsOutputField = false;

  constructor(schema: StandardSchema, stored: string, given: string) {
    this.#given = given;
    this.#schema = schema;
    this.#stored = stored;
  }

  get loss(): string | undefined {
    if (this.#loss !== undefined || !this.#addsOutputField || this.#hidden.size === 0) return this.#loss;
    // The schema may have renamed a field, and other readers would still see the value under the stored name.
    const read = placesReadBy(this.#schema, this.#stored);
    for (const [place, name] of this.#hidden)
      if (read?.has(place))
        return `keep the stored field ${shown(name)} beside one that may be derived from it`;
    return undefined;
  }

  of(stored: Json, output: Json | undefined, given: Json, place: string, name: string | undefined): Json {
    if (isObject(stored) && isObject(given)) return this.#ofObject(stored, output, given, place);
    if (isSameJson(output, given)) return stored;
    if (Array.isArray(stored) && Array.isArray(given)) {
      this.#stripped ??= strippedFieldsOf(this.#schema, this.#stored);
      const field = this.#stripped.find((each) => each.place.startsWith(place));
      const loss = field ? dropOf(field.name) : unaskedChange(stored, output, given, name);
      if (loss !== undefined) this.#loss ??= `${loss}, in an array that has changed`;
    }
    return given;
  }

  #ofObject(
    stored: Record<string, Json>,
    output: Json | undefined,
    given: Record<string, Json>,
    place: string,
  ): Json {
    const fields: [string, Json][] = [];
    for (const [name, old] of Object.entries(stored)) {
      const [visible, part] = [partOf(output, name), partOf(given, name)];
      if (part !== undefined) fields.push([name, this.of(old, visible, part, pathOf(place, name), name)]);
      else if (visible === undefined) {
        fields.push([name, old]);
        this.#hidden.set(pathOf(place, name), name);
      }
    }
    for (const [name, part] of Object.entries(given)) {
      const visible = partOf(output, name);
      if (Object.hasOwn(stored, name)) continue;
      if (isSameJson(visible, part) && !this.#isDefault(pathOf(place, name))) continue;
      fields.push([name, part]);
      this.#addsOutputField ||= visible !== undefined;
    }
    return Object.fromEntries(fields);
  }

  /** A default is stored, because the next read might draw another one. A field that a transform computes is not. */
  #isDefault(place: string): boolean {
    this.#read ??= placesReadBy(this.#schema, this.#given);
    return this.#read?.has(place) !== false;
  }
}
