/**
 * Applies what a program has changed in a schema's output to the stored value, where writing the output back would lose
 * data. An item of an array has no identity, so nothing is merged inside an array that has changed.
 */
import { isContainer, isObject, type Json, partOf } from "../json-values.ts";
import { canonicalTextOf, isSameJson, outputFor } from "./output-json.ts";
import type { StandardSchema } from "./schema.ts";
import { pathOf, placesReadBy, strippedFieldsOf } from "./stripped-fields.ts";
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
  const text = JSON.stringify(merge.of(JSON.parse(stored), output, JSON.parse(given), "", undefined));
  const { loss } = merge;
  if (loss !== undefined) return { loss };
  const [wanted, found] = [outputFor(schema, given), outputFor(schema, text)];
  if (isSameJson(wanted, found) || isSameJson(wanted, found, outputFor(schema, given))) return { text };
  return { loss: "either drop stored fields that the schema hides, or read differently because of them" };
}

class Merge {
  readonly #schema: StandardSchema;
  readonly #stored: string;
  readonly #given: string;
  #read: ReadonlySet<string> | undefined;
  #stripped: ReturnType<typeof strippedFieldsOf> | undefined;
  #loss: string | undefined;
  /** What a move would lose, by the output of each object that is no longer at its path. */
  readonly #departed = new Map<string, string>();
  /** The parts of the given value that are new at their paths. */
  readonly #arrived: Json[] = [];

  constructor(schema: StandardSchema, stored: string, given: string) {
    this.#given = given;
    this.#schema = schema;
    this.#stored = stored;
  }

  get loss(): string | undefined {
    if (this.#loss !== undefined || this.#departed.size === 0) return this.#loss;
    for (const part of this.#arrived) {
      const loss = this.#departed.get(canonicalTextOf(part));
      if (loss !== undefined) return `${loss}, in an object that has moved`;
    }
    return undefined;
  }

  of(stored: Json, output: Json | undefined, given: Json, place: string, name: string | undefined): Json {
    const isUnchanged = isSameJson(output, given);
    if (isObject(stored) && isObject(given)) {
      // The whole value cannot have moved.
      if (!isUnchanged && place !== "") {
        this.#depart(stored, output, false);
        this.#arrived.push(given);
      }
      return this.#ofObject(stored, output, given, place);
    }
    if (isUnchanged) return stored;
    if (Array.isArray(stored) && Array.isArray(given)) {
      this.#stripped ??= strippedFieldsOf(this.#schema, this.#stored);
      const field = this.#stripped.find((each) => each.place.startsWith(place));
      const loss = field ? dropOf(field.name) : unaskedChange(stored, output, given, name);
      if (loss !== undefined) this.#loss ??= `${loss}, in an array that has changed`;
    }
    this.#depart(stored, output, true);
    return this.#arrive(given);
  }

  #ofObject(
    stored: Record<string, Json>,
    output: Json | undefined,
    given: Record<string, Json>,
    place: string,
  ): Json {
    const fields: [string, Json][] = [];
    for (const [name, old] of Object.entries(stored)) {
      const [shown, part] = [partOf(output, name), partOf(given, name)];
      if (part !== undefined) fields.push([name, this.of(old, shown, part, pathOf(place, name), name)]);
      else if (shown === undefined) fields.push([name, old]);
      else this.#depart(old, shown, true);
    }
    for (const [name, part] of Object.entries(given)) {
      if (Object.hasOwn(stored, name)) continue;
      if (!isSameJson(partOf(output, name), part)) fields.push([name, this.#arrive(part)]);
      else if (this.#isDefault(pathOf(place, name))) fields.push([name, part]);
    }
    return Object.fromEntries(fields);
  }

  /** A default is stored, because the next read might draw another one. A field that a transform computes is not. */
  #isDefault(place: string): boolean {
    this.#read ??= placesReadBy(this.#schema, this.#given);
    return this.#read?.has(place) !== false;
  }

  #depart(stored: Json, output: Json | undefined, isWhole: boolean): void {
    if (!isContainer(stored) || !isContainer(output)) return;
    const loss = unaskedChange(stored, output, output);
    if (loss === undefined) return;
    if (isObject(output)) this.#departed.set(canonicalTextOf(output), loss);
    if (isWhole)
      for (const [name, part] of Object.entries(stored)) this.#depart(part, partOf(output, name), true);
  }

  #arrive(given: Json): Json {
    if (isObject(given)) this.#arrived.push(given);
    if (isContainer(given)) for (const part of Object.values(given)) this.#arrive(part);
    return given;
  }
}
