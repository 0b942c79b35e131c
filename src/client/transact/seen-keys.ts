import { type Bytes, fromUtf8, keyAsMapKey } from "../../lib/bytes.ts";
import { readBytesMax, visitedKeysMax } from "../../wire/state-limits.ts";
import { lifetimeOf, type PutLifetime } from "../arguments/given-lifetime.ts";
import { roundedNumbersIn } from "../json-digits.ts";
import type { ScannedRecord } from "../reads/scanned-record.ts";

/** What the function has got of a record: only its key, its stored value, or the output of a schema. */
export type SeenPart = "key" | "value" | "output";

export interface SeenKey {
  /** Undefined if the function has seen only its own write. */
  storedLifetime: PutLifetime | undefined;
  /** The last value that the function has got. */
  value: Bytes | "forgotten" | undefined;
  hasSeenOutput: boolean;
}

/** The existing keys that the function of an attempt has got, so that its puts can be checked against them. */
export class SeenKeys {
  /** The fields that `modify` has read, although their schemas do not know them. It may move them to other keys. */
  readonly unknownFields = new Set<string>();
  readonly #keys = new Map<string, SeenKey>();
  readonly #roundedNumbers = new Set<number>();
  /** The values that have not been searched for rounded numbers yet. */
  #unsearched: Bytes[] = [];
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
    seen.hasSeenOutput ||= seenPart === "output";
    this.#valueBytes += record.value.length;
    this.#unsearched.push(record.value);
  }

  /** Notes the lifetime of a stored key whose value the function has not got, such as a counter before its additions. */
  addLifetime(stored: ScannedRecord): void {
    this.add(stored, "key");
  }

  /** After a rename, what the function has got from `from` is what it knows of `to`. */
  move(from: Bytes, to: Bytes): void {
    const [source, target] = [this.#entryOf(from), this.#entryOf(to)];
    if (source.value === undefined) return;
    target.value = source.value;
    target.hasSeenOutput ||= source.hasSeenOutput;
    source.value = undefined;
    source.hasSeenOutput = false;
  }

  #entryOf(key: Bytes): SeenKey {
    const name = keyAsMapKey(key);
    let seen = this.#keys.get(name);
    if (seen === undefined) {
      seen = { storedLifetime: undefined, value: undefined, hasSeenOutput: false };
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
    for (const seen of this.#keys.values()) seen.value &&= "forgotten";
    this.#unsearched = [];
    this.unknownFields.clear();
    this.#valueBytes = 0;
  }
}
