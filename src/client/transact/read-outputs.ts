/**
 * Notices a put that moves a schema's output to another key, which loses the same data as a put to its own key. A spread
 * leaves no trace of its source, so the values are compared.
 */
import { type Bytes, fromUtf8, keyAsMapKey } from "../../lib/bytes.ts";
import { printableQuote } from "../../rpc/printable.ts";
import { shown } from "../arguments/given-options.ts";
import { isSameJson, outputJsonOf } from "../collection/output-json.ts";
import { resultOf, type StandardSchema } from "../collection/schema.ts";
import { isSameText, secondTransform, unaskedChange } from "../collection/write-back.ts";
import { isContainer, type Json, partOf, storedJsonOf } from "../json-values.ts";

interface Read {
  readonly key: Bytes;
  readonly schema: StandardSchema;
  readonly value: Bytes;
}

/** A read whose output differs from what is stored. */
interface Source {
  readonly key: Bytes;
  readonly stored: string;
  readonly output: Json;
}

/** Bounds the work of a put if many values share a field. */
const sourcesPerFieldMax = 8;

/** The outputs that the function of an attempt has got. The maps have the result of `keyAsMapKey` for a key. */
export class ReadOutputs {
  /** Only a put of another key pays for decoding these again. */
  readonly #unexamined = new Map<string, Read>();
  /** By the path and the output of each string, number or boolean that decoding has changed. */
  readonly #byChangedLeaf = new Map<string, Source>();
  /** By the name and the value of each outermost field. */
  readonly #byField = new Map<string, Source[]>();
  readonly #deleted = new Set<string>();
  /** The refusals of puts that turn out to be moves if these keys are deleted. */
  readonly #ifDeleted = new Map<string, TypeError>();

  add(read: Read): void {
    this.#unexamined.set(keyAsMapKey(read.key), read);
  }

  /** Throws TypeError if `json` has an output of another key, and `schema` would not store what that key has. */
  checkPut(key: Bytes, schema: StandardSchema, json: string): void {
    const own = keyAsMapKey(key);
    for (const [name, read] of this.#unexamined)
      if (name !== own && this.#unexamined.delete(name)) this.#examine(read);
    if (this.#byField.size === 0) return;
    const [written, decoded] = [JSON.parse(json) as Json, outputOf(schema, json)];
    if (decoded === undefined) return;
    for (const leaf of differingLeaves(written, decoded)) {
      const source = this.#byChangedLeaf.get(leaf);
      if (source && keyAsMapKey(source.key) !== own) throw refusal(key, source, secondTransform);
    }
    const fields = new Set(fieldsOf(written));
    for (const source of new Set([...fields].flatMap((field) => this.#byField.get(field) ?? []))) {
      const [name, all] = [keyAsMapKey(source.key), fieldsOf(source.output)];
      const shared = all.filter((field) => fields.has(field)).length;
      if (name === own || 2 * shared < all.length) continue;
      const loss = unaskedChange(JSON.parse(source.stored), source.output, written);
      if (loss === undefined) continue;
      // A schema that reads the stored value differently wants the output, as in a migration.
      const [first, second] = [outputOf(schema, source.stored), outputOf(schema, source.stored)];
      if (!isSameJson(first, source.output, second)) continue;
      if (shared === all.length || this.#deleted.has(name)) throw refusal(key, source, loss);
      this.#ifDeleted.set(name, refusal(key, source, loss));
    }
  }

  /** Throws TypeError if the deletion completes a move that loses data. */
  checkDelete(key: Bytes): void {
    if (this.#unexamined.size === 0 && this.#byField.size === 0) return;
    const name = keyAsMapKey(key);
    if (this.#ifDeleted.has(name)) throw this.#ifDeleted.get(name);
    this.#deleted.add(name);
  }

  #examine({ key, schema, value }: Read): void {
    const stored = storedJsonOf(value);
    const output = stored === undefined ? undefined : outputOf(schema, stored);
    if (stored === undefined || output === undefined) return;
    const input: Json = JSON.parse(stored);
    if (unaskedChange(input, output, output) === undefined) return;
    const source = { key, stored, output };
    for (const leaf of differingLeaves(output, input)) this.#byChangedLeaf.set(leaf, source);
    for (const field of fieldsOf(output))
      this.#byField.set(field, [source, ...(this.#byField.get(field) ?? [])].slice(0, sourcesPerFieldMax));
  }
}

function outputOf(schema: StandardSchema, json: string): Json | undefined {
  const result = resultOf(schema, JSON.parse(json));
  return result.issues ? undefined : outputJsonOf(result.value);
}

function fieldsOf(value: Json): string[] {
  const fields = isContainer(value) && !Array.isArray(value) ? Object.entries(value) : [value];
  return fields.map((field) => JSON.stringify(field));
}

/** Yields the name and the value of each leaf for which `other` has something else. An object may move as a whole. */
function* differingLeaves(value: Json, other: Json | undefined, name = ""): Generator<string> {
  if (other === undefined) return;
  if (isContainer(value))
    for (const [own, part] of Object.entries(value))
      yield* differingLeaves(part, partOf(other, own), Array.isArray(value) ? name : own);
  else if (!isSameText(value, other)) yield JSON.stringify([name, value]);
}

function refusal(key: Bytes, source: Source, loss: string): TypeError {
  const text =
    `Cannot put ${shown(fromUtf8(key))} with what was read from ${shown(fromUtf8(source.key))}: that would ${loss}; ` +
    "move the stored value with tx.put(to, await tx.get(from)) and whole keys, and then change it with modify, or " +
    "give {replace: true} if the value is meant as it is";
  return new TypeError(printableQuote(text));
}
