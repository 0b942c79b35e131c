/**
 * Notices a put that moves a schema's output to another key, which loses the same data as a put to its own key. A spread
 * leaves no trace of its source, so the values are compared. Equal values are common, so they count as a move only if:
 *
 * - the schema would transform them again,
 * - the attempt deletes or overwrites the key that they were read from, or
 * - one of the two keys is merged, and `MovedObjects` cannot rule out a move, as in a swap.
 */
import { type Bytes, fromUtf8, keyAsMapKey } from "../../lib/bytes.ts";
import { printableQuote } from "../../rpc/printable.ts";
import { isInRange, type KeyRange } from "../../wire/key-range.ts";
import { shown } from "../arguments/given-options.ts";
import { type Move, MovedObjects } from "../collection/moved-objects.ts";
import { isSameJson, outputFor } from "../collection/output-json.ts";
import type { StandardSchema } from "../collection/schema.ts";
import { isSameText, secondTransform, unaskedChange } from "../collection/write-back.ts";
import { isContainer, type Json, partOf, storedJsonOf } from "../json-values.ts";

interface Read {
  readonly key: Bytes;
  readonly schema: StandardSchema;
  readonly value: Bytes;
}

interface Source {
  readonly key: Bytes;
  readonly stored: string;
  readonly output: Json;
}

/** The program has given `json` for a key that it has read as `stored`, and the put stores `text`. */
interface Put {
  readonly json: string;
  readonly text: string;
  readonly stored: string | undefined;
  readonly isMerged: boolean;
}

/** A put that loses data if it turns out to be a move. */
interface Suspect {
  readonly source: Bytes;
  readonly refusal: TypeError;
  /** Whether the put has all fields of the output, and not only half of them. */
  readonly isWhole: boolean;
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
  /** The last read of each key. */
  readonly #reads = new Map<string, Read>();
  /** The keys that were read or put, for errors. */
  readonly #keys = new Map<string, Bytes>();
  readonly #moves = new MovedObjects();
  /** The steps that add to `#moves`. Only an attempt with a merge and a second key pays for them. */
  readonly #steps: (() => Move | undefined)[] = [];
  #hasMerge = false;
  readonly #renamed = new Set<string>();
  readonly #deleted = new Set<string>();
  readonly #replaced = new Set<string>();
  readonly #deletedRanges: KeyRange[] = [];
  /** By the key from which each may have moved. */
  readonly #suspects = new Map<string, Suspect>();

  add(read: Read): void {
    const name = keyAsMapKey(read.key);
    this.#unexamined.set(name, read);
    this.#reads.set(name, read);
    this.#keys.set(name, read.key);
    this.#steps.push(() => {
      const source = sourceOf(read);
      if (source !== undefined) this.#moves.addRead(name, JSON.parse(source.stored), source.output);
      return undefined;
    });
  }

  addRename(to: Bytes): void {
    this.#renamed.add(keyAsMapKey(to));
  }

  /** Throws TypeError if `json` has an output of another key, and `schema` would not store what that key has. */
  checkPut(key: Bytes, schema: StandardSchema, put: Put): void {
    const { json } = put;
    const own = keyAsMapKey(key);
    for (const [name, read] of this.#unexamined)
      if (name !== own && this.#unexamined.delete(name)) this.#examine(read);
    if (this.#reads.size === 0) return;
    this.#keys.set(own, key);
    this.#hasMerge ||= put.isMerged;
    const write = { key: own, isMerged: put.isMerged, isRenamed: this.#renamed.has(own) };
    this.#checkMoves(() =>
      this.#moves.addWrite(write, {
        stored: put.stored === undefined ? undefined : JSON.parse(put.stored),
        output: put.stored === undefined ? undefined : outputFor(schema, put.stored),
        given: JSON.parse(json),
        written: JSON.parse(put.text),
      }),
    );
    if (!put.isMerged) this.#checkOverwrite(own);
    this.#checkOutputs(key, schema, json);
  }

  #checkOutputs(key: Bytes, schema: StandardSchema, json: string): void {
    const own = keyAsMapKey(key);
    if (this.#byField.size === 0) return;
    const [written, decoded] = [JSON.parse(json) as Json, outputFor(schema, json)];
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
      const [first, second] = [outputFor(schema, source.stored), outputFor(schema, source.stored)];
      if (!isSameJson(first, source.output, second)) continue;
      const isWhole = shared === all.length;
      const isOverwritten =
        this.#replaced.has(name) || this.#deletedRanges.some((range) => isInRange(range, source.key));
      if (this.#deleted.has(name) || (isWhole && isOverwritten)) throw refusal(key, source, loss);
      if (this.#suspects.get(name)?.isWhole !== true)
        this.#suspects.set(name, { source: source.key, refusal: refusal(key, source, loss), isWhole });
    }
  }

  /** Throws TypeError if the deletion completes a move that loses data. */
  checkDelete(key: Bytes): void {
    if (this.#reads.size === 0) return;
    const name = keyAsMapKey(key);
    if (this.#suspects.has(name)) throw this.#suspects.get(name)!.refusal;
    this.#deleted.add(name);
    this.#checkRemoval(name);
  }

  checkDeleteRange(range: KeyRange): void {
    for (const { source, refusal, isWhole } of this.#suspects.values())
      if (isWhole && isInRange(range, source)) throw refusal;
    this.#deletedRanges.push(range);
    for (const [name, { key }] of this.#reads) if (isInRange(range, key)) this.#checkRemoval(name);
  }

  checkReplace(key: Bytes): void {
    if (this.#reads.size === 0) return;
    const name = keyAsMapKey(key);
    this.#checkOverwrite(name);
    this.#checkRemoval(name);
  }

  /** Throws TypeError if a put without a schema completes a move that loses data. */
  checkUntypedPut(key: Bytes): void {
    if (this.#reads.size > 0) this.#checkOverwrite(keyAsMapKey(key));
  }

  /** Throws TypeError if the result of `modify` drops what a copy of the key's output has left behind. */
  checkModify(key: Bytes, result: Bytes): void {
    if (this.#suspects.size === 0) return;
    const name = keyAsMapKey(key);
    const source = this.#suspects.has(name) ? sourceOf(this.#reads.get(name)!) : undefined;
    if (source === undefined) return;
    const written: Json = JSON.parse(storedJsonOf(result) ?? "null");
    if (
      !isContainer(written) ||
      unaskedChange(JSON.parse(source.stored), source.output, written) !== undefined
    )
      this.#checkOverwrite(name);
  }

  #checkOverwrite(name: string): void {
    const suspect = this.#suspects.get(name);
    if (suspect?.isWhole) throw suspect.refusal;
    if (this.#reads.has(name)) this.#replaced.add(name);
  }

  #checkRemoval(name: string): void {
    const read = this.#reads.get(name);
    if (read === undefined) return;
    this.#checkMoves(() => {
      const source = sourceOf(read);
      const write = { key: name, isMerged: false };
      return (
        source && this.#moves.addWrite(write, { stored: JSON.parse(source.stored), output: source.output })
      );
    });
  }

  #checkMoves(step: () => Move | undefined): void {
    this.#steps.push(step);
    if (!this.#hasMerge || this.#keys.size < 2) return;
    const move = this.#steps
      .splice(0)
      .map((each) => each())
      .find(Boolean);
    if (move === undefined) return;
    const loss = "lose or misplace stored data that the schema hides";
    throw refusal(this.#keys.get(move.to)!, { key: this.#keys.get(move.from)! }, loss);
  }

  #examine(read: Read): void {
    const source = sourceOf(read);
    if (source === undefined) return;
    const { output } = source;
    const input: Json = JSON.parse(source.stored);
    if (unaskedChange(input, output, output) === undefined) return;
    for (const leaf of differingLeaves(output, input)) this.#byChangedLeaf.set(leaf, source);
    for (const field of fieldsOf(output)) addSource(this.#byField, field, source);
  }
}

function sourceOf({ key, schema, value }: Read): Source | undefined {
  const stored = storedJsonOf(value);
  const output = stored === undefined ? undefined : outputFor(schema, stored);
  return stored === undefined || output === undefined ? undefined : { key, stored, output };
}

function addSource(sources: Map<string, Source[]>, text: string, source: Source): void {
  sources.set(text, [source, ...(sources.get(text) ?? [])].slice(0, sourcesPerFieldMax));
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

function refusal(key: Bytes, source: Pick<Source, "key">, loss: string): TypeError {
  const text =
    `Cannot put ${shown(fromUtf8(key))} with what was read from ${shown(fromUtf8(source.key))}: that would ${loss}; ` +
    "move the stored value with tx.rename(from, to) and whole keys, and then change it with modify, or " +
    "give {replace: true} if the value is meant as it is";
  return new TypeError(printableQuote(text));
}
