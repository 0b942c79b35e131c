import { type Bytes, equalBytes, fromUtf8, keyAsMapKey } from "../../lib/bytes.ts";
import { readBytesMax, visitedKeysMax } from "../../wire/state-limits.ts";
import { lifetimeOf, type PutLifetime } from "../arguments/given-lifetime.ts";
import type { StandardSchema } from "../collection/schema.ts";
import { unknownFieldsOf } from "../collection/stripped-fields.ts";
import { roundedNumbersIn } from "../json-digits.ts";
import { storedJsonOf } from "../json-values.ts";
import type { ScannedRecord } from "../reads/scanned-record.ts";
import { ReadOutputs } from "./read-outputs.ts";

/** What the function has got of a record: only its key, its stored value, or the output of this schema. */
export type SeenPart = "key" | "value" | StandardSchema;

export interface SeenKey {
  /** Undefined if the function has seen only its own write. */
  storedLifetime: PutLifetime | undefined;
  /** The last value that the function has got. */
  value: Bytes | "forgotten" | undefined;
  hasSeenOutput: boolean;
  /** The last buffered value of the key that is `value`, or is derived from it. */
  written: Bytes | undefined;
}

/** The existing keys that the function of an attempt has got, so that its puts can be checked against them. */
export class SeenKeys {
  outputs = new ReadOutputs();
  readonly #keys = new Map<string, SeenKey>();
  readonly #roundedNumbers = new Set<number>();
  /** The values that have not been searched for rounded numbers yet. */
  #unsearched: Bytes[] = [];
  /** The fields that the function has got, although their schemas do not know them. */
  readonly #fields = new Set<string>();
  /** The values that have not been searched for such fields yet. */
  #unlisted: [Bytes, StandardSchema][] = [];
  #valueBytes = 0;

  find(key: Bytes): SeenKey | undefined {
    return this.#keys.size === 0 ? undefined : this.#keys.get(keyAsMapKey(key));
  }

  add(record: ScannedRecord, seenPart: SeenPart): void {
    // No commit can have read more keys.
    if (this.#keys.size > visitedKeysMax) return;
    const seen = this.#entryOf(record.key);
    if (record.modified > 0) seen.storedLifetime = lifetimeOf(record);
    if (seenPart === "key") return;
    if (this.#valueBytes > readBytesMax) this.#forgetValues();
    seen.value = record.value;
    seen.written = record.value;
    if (seenPart !== "value") {
      seen.hasSeenOutput = true;
      this.#unlisted.push([record.value, seenPart]);
      this.outputs.add({ key: record.key, schema: seenPart, value: record.value });
    }
    this.#valueBytes += record.value.length;
    this.#unsearched.push(record.value);
  }

  /** Notes the lifetime of a stored key whose value the function has not got, such as a counter before its additions. */
  addLifetime(stored: ScannedRecord): void {
    this.add(stored, "key");
  }

  /** After a rename, what the function has got from `from` is what it knows of `to`. */
  move(from: Bytes, to: Bytes, moved: Bytes): void {
    const [source, target] = [this.#entryOf(from), this.#entryOf(to)];
    if (source.value === undefined) return;
    this.outputs.addRename(to);
    target.value = source.value;
    target.hasSeenOutput = source.hasSeenOutput;
    target.written = source.written && equalBytes(source.written, moved) ? moved : undefined;
    source.value = undefined;
    source.hasSeenOutput = false;
  }

  /**
   * Whether the function has got this field from a schema that does not know it. A value without a schema does not count,
   * because it may be of any kind, such as a form with a password.
   */
  hasField(field: string): boolean {
    for (const [value, schema] of this.#unlisted.splice(0)) {
      const json = storedJsonOf(value);
      if (json !== undefined) for (const each of unknownFieldsOf(schema, json)) this.#fields.add(each);
    }
    return this.#fields.has(field);
  }

  #entryOf(key: Bytes): SeenKey {
    const name = keyAsMapKey(key);
    let seen = this.#keys.get(name);
    if (seen === undefined) {
      seen = { storedLifetime: undefined, value: undefined, hasSeenOutput: false, written: undefined };
      this.#keys.set(name, seen);
    }
    return seen;
  }

  /** The numbers in all values that have lost digits when they were parsed. */
  roundedNumbers(): ReadonlySet<number> {
    for (const value of this.#unsearched.splice(0))
      for (const number of roundedNumbersIn(fromUtf8(value))) this.#roundedNumbers.add(number);
    return this.#roundedNumbers;
  }

  /** Bounds the memory of a transaction that reads very much. */
  #forgetValues(): void {
    for (const seen of this.#keys.values()) {
      seen.value &&= "forgotten";
      seen.written = undefined;
    }
    this.#unsearched = [];
    this.#unlisted = [];
    this.outputs = new ReadOutputs();
    this.#valueBytes = 0;
  }
}
