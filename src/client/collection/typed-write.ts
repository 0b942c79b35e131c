/**
 * Decides what a write through a schema stores: the given JSON, without the fields that the schema strips, and with the
 * defaults that it fills in. The schema is only called, with edited copies of the value, and is never inspected.
 */
import { shown } from "../arguments/given-options.ts";
import { parseWithDigits } from "../json-digits.ts";
import {
  differencesOf,
  type OutputDifference as Field,
  forEachPart,
  isEmptyJson,
  isSameOutput,
  isSteady,
  outputTextOf,
  partFinderOf,
  plainOf,
} from "./output-differences.ts";
import { resultOf, type StandardSchema } from "./schema.ts";

export interface ValidatedJson {
  readonly json: string;
  readonly output: unknown;
}

/** What the function of `modify` has got, and so may pass on. */
export interface ModifiedValues {
  readonly stored?: ValidatedJson | undefined;
  /** The result of `unknownFieldsOf` for each value that a `modify` of the same transaction has read. */
  readonly unknownFields?: ReadonlySet<string> | undefined;
}

const marker = "\uE000\uF8FF";
/** Schemas often refuse these defaults as input, as `optional().transform((x) => x ?? null)` does. */
const blank = /^(null|true|false|0|""|\[\]|\{\})$/;
/** Each name costs one validation, so this limit keeps the time linear in the size of the value. */
const addedNamesMax = 1000;
const conversionAdvice =
  "convert the value before the write or, if the conversion is meant for reads, give the collection {storeAsGiven: true}";

export function unknownFieldsOf({ json, output }: ValidatedJson): string[] {
  return ofKind("hidden", differencesOf(json, output)).map(nameAndValueOf);
}

/** One write of a valid value. */
export class TypedWrite {
  readonly #schema: StandardSchema;
  readonly #value: ValidatedJson;
  readonly #errorOf: (problem: string) => TypeError;

  constructor(schema: StandardSchema, value: ValidatedJson, errorOf: (problem: string) => TypeError) {
    this.#schema = schema;
    this.#value = value;
    this.#errorOf = errorOf;
  }

  /** Returns the text to store. Throws TypeError if no text is safe. */
  storedText({ stored, unknownFields }: ModifiedValues = {}): string {
    const all = differencesOf(this.#value.json, this.#value.output);
    if (all.length === 0) return this.#value.json;
    const before = stored ? differencesOf(stored.json, stored.output) : [];

    // What the function of `modify` only passes on is stored unchecked.
    const oldUnknown = new Set(ofKind("hidden", before).map(nameAndValueOf));
    const own = withoutUnchanged(all, stored?.json).filter((field) => {
      const text = nameAndValueOf(field);
      return !oldUnknown.has(text) && !unknownFields?.has(text);
    });
    const hidden = ofKind("hidden", own);
    this.#refuse(ofKind("reshaped", own), "the schema's output has no place for");
    this.#checkConversions(ofKind("changed", own), ofKind("changed", all));
    this.#checkStripped(hidden, before);

    const defaults = this.#defaultsAmong(ofKind("added", all));
    // A stored value of an older format keeps that format, because half of a migration would read differently.
    const lacked = new Set(ofKind("added", before).map(placeOf));
    const newDefaults = defaults.filter((field) => !lacked.has(placeOf(field)));
    const text = this.#textIfReadsSame(hidden, defaults) ?? this.#textIfReadsSame(hidden, newDefaults);
    if (text === undefined)
      this.#refuse([...hidden, ...defaults], "the value would read differently after removing or filling in");
    return text!;
  }

  /** Trimming leaves its own output alone. A hash or a division does not, so nothing tells which form should be stored. */
  #checkConversions(own: Field[], all: Field[]): void {
    if (own.length === 0) return;
    const second = partFinderOf(this.#read(this.#edited(all, (field) => field.output))?.value);
    const third = partFinderOf(this.#read(this.#value.json)?.value);
    const unsteady = own.filter(({ path, output }) => !isSteady(output, second(path), third(path)));
    this.#refuse(unsteady, "the schema would convert or refuse its own output for");
  }

  /** A field counts as unknown to the schema if the schema accepts nonsense in it. */
  #checkStripped(hidden: Field[], before: Field[]): void {
    const oldPlaces = new Set(ofKind("hidden", before).map(placeOf));
    this.#refuse(
      hidden.filter((field) => oldPlaces.has(placeOf(field))),
      "the function changes a stored field that the schema's output lacks:",
      "leave it as it is, declare it in the schema, or give the collection {storeAsGiven: true}",
    );
    const filled = hidden.filter(({ given }) => !isEmptyJson(given));
    if (filled.length > 0 && !this.#read(this.#edited(filled, nonsenseFor)))
      this.#refuse(filled, "the schema checks a field that it then renames or removes, among");
  }

  /** The items of an array or a record have the same defaults, so fields with one name and depth are tested together. */
  #defaultsAmong(added: Field[]): Field[] {
    const groups = Map.groupBy(added, ({ path }) => `${path.length} ${path.at(-1)}`);
    if (groups.size > addedNamesMax)
      this.#refuse(added, `the schema adds over ${addedNamesMax} fields, such as`);
    return [...groups.values()].flatMap((group) => this.#defaultsIn(group));
  }

  /** A field is computed, and no default, if the schema neither refuses nor returns nonsense that is given for it. */
  #defaultsIn(group: Field[]): Field[] {
    const probed = this.#read(this.#edited(group, nonsenseFor));
    const found = partFinderOf(probed?.value);
    if (probed && !group.some(({ path }) => outputTextOf(found(path))?.includes(marker))) return [];
    const defaults = group.filter(({ output }) => outputTextOf(output) !== undefined);
    if (!defaults.every(({ output }) => blank.test(outputTextOf(output)!))) return defaults;
    const kept = partFinderOf(this.#read(this.#edited(defaults, storedFormOf))?.value);
    const isKept = defaults.every(({ path, output }) => outputTextOf(kept(path)) === outputTextOf(output));
    return isKept ? defaults : [];
  }

  #textIfReadsSame(hidden: Field[], defaults: Field[]): string | undefined {
    const { json, output } = this.#value;
    if (hidden.length + defaults.length === 0) return json;
    const text = this.#edited([...hidden, ...defaults], storedFormOf);
    const [found, names] = [this.#read(text), new Set(defaults.map(({ path }) => path.at(-1)))];
    return found && isSameOutput([output, found.value, this.#read(json)?.value], names) ? text : undefined;
  }

  #edited(fields: Field[], replacementOf: (field: Field) => unknown): string {
    const root = [parseWithDigits(this.#value.json)];
    const find = partFinderOf(root);
    for (const field of fields) {
      const path = [0, ...field.path];
      Reflect.set(find(path.slice(0, -1)) as object, path.at(-1)!, replacementOf(field));
    }
    return JSON.stringify(root[0]);
  }

  #read(json: string): { readonly value: unknown } | undefined {
    const result = resultOf(this.#schema, JSON.parse(json));
    return result.issues ? undefined : result;
  }

  /** Does nothing if there are no fields. */
  #refuse(fields: Field[], cause: string, remedy = conversionAdvice): void {
    if (fields.length === 0) return;
    const places = [...new Set(fields.map(placeOf))].map((place) => (place ? shown(place) : "the value"));
    throw this.#errorOf(`${cause} ${places.slice(0, 5).join(", ")}; ${remedy}`);
  }
}

/** Leaves out the fields that `stored` has with the same value at the same place. */
function withoutUnchanged(fields: Field[], stored: string | undefined): Field[] {
  if (stored === undefined) return fields;
  const valuesByPlace = new Map(fields.map((field) => [placeOf(field), new Set<string>()]));
  forEachPart(JSON.parse(stored), [], (part, path) =>
    valuesByPlace.get(placeOf({ path }))?.add(JSON.stringify(part)),
  );
  return fields.filter((field) => !valuesByPlace.get(placeOf(field))!.has(JSON.stringify(field.given)));
}

const ofKind = (kind: Field["kind"], fields: Field[]): Field[] =>
  fields.filter((field) => field.kind === kind);
/** The place of a field is its path without the indexes of arrays, because items may move. */
const placeOf = ({ path }: Pick<Field, "path">): string =>
  path.filter((step) => typeof step === "string").join(".");
const nameAndValueOf = ({ path, given }: Field): string => JSON.stringify([path.at(-1), given]);
/** Undefined for a hidden field, which removes it. */
const storedFormOf = ({ kind, output }: Field): unknown =>
  kind === "added" ? JSON.parse(outputTextOf(output)!) : undefined;
/** A value of another type than the field has. */
const nonsenseFor = ({ given, output }: Field): unknown =>
  typeof plainOf(given ?? output) === "string" ? [marker] : marker;
