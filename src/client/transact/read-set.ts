import { type Bytes, compareBytes, keyAsMapKey, successorOf } from "../../lib/bytes.ts";
import { isInRange, type KeyRange } from "../../wire/key-range.ts";
import { visitedKeysMax } from "../../wire/state-limits.ts";
import type { TxnComparison } from "../../wire/transaction/comparison.ts";
import type { ScannedRecord } from "../reads/scanned-record.ts";

/** How far one loop over a range has come. */
export interface Coverage {
  readonly range: KeyRange;
  readonly isReverse: boolean;
  /** The last key that the function has got. */
  lastKey: Bytes | undefined;
  isComplete: boolean;
}

/** Says that one key still has the revision that was read. */
interface KeyCondition {
  readonly subject: "modified" | "created";
  readonly relation: "equal";
  readonly keys: Bytes;
  readonly operand: number;
}

/** What one attempt has read, and the conditions which prove that all of it is unchanged. */
export class ReadSet {
  readonly #keys = new Map<string, KeyCondition>();
  readonly #expiringKeys = new Map<string, KeyCondition>();
  readonly #coverages: Coverage[] = [];

  /** The keys that were read or passed by a scan, as `keyAsMapKey` gives them. */
  get names(): Iterable<string> {
    return this.#keys.keys();
  }

  get firstKey(): Bytes | undefined {
    return this.#keys.values().next().value?.keys;
  }

  get ranges(): KeyRange[] {
    return this.#coverages.map(({ range }) => range);
  }

  addKey(key: Bytes, record: ScannedRecord | undefined): void {
    const [name, operand] = [keyAsMapKey(key), record?.modified ?? 0];
    const condition = { subject: "modified", relation: "equal", keys: key, operand } as const;
    // No commit can have more conditions, and an attempt that only reads needs no memory for them.
    if (this.#keys.size <= visitedKeysMax) this.#keys.set(name, condition);
    const mayExpire = record?.expires !== undefined || record?.lease !== undefined;
    if (mayExpire && this.#expiringKeys.size <= visitedKeysMax)
      this.#expiringKeys.set(name, { ...condition, subject: "created", operand: record.created });
  }

  /** The caller advances the result, and adds each stored key that it passes. */
  addRange(range: KeyRange, isReverse: boolean): Coverage {
    const coverage = { range, isReverse, lastKey: undefined, isComplete: false };
    this.#coverages.push(coverage);
    return coverage;
  }

  /** The condition of a range finds insertions and updates. Only the conditions of its keys find deletions. */
  conditions(revision: number): TxnComparison[] {
    const conditions: TxnComparison[] = [...this.#keys.values()];
    for (const keys of united(this.#coverages.flatMap(coveredBy)))
      conditions.push({ subject: "modified", relation: "less", keys, operand: revision + 1 });
    return conditions;
  }

  /** Proves that no key with a TTL or a lease had expired when it was read: a put after its expiry creates a key anew. */
  expiryConditions(): TxnComparison[] {
    return [...this.#expiringKeys.values()];
  }

  /**
   * Returns a key that has made this attempt's conditions false, as far as a later attempt has seen it. `onlyExpiry` says
   * that those were the `expiryConditions`.
   */
  keyChangedIn(later: ReadSet, onlyExpiry: boolean): Bytes | undefined {
    const [before, after] = onlyExpiry
      ? [this.#expiringKeys, later.#expiringKeys]
      : [this.#keys, later.#keys];
    for (const [name, { keys, operand }] of before) {
      const now = after.get(name)?.operand ?? (later.#keys.has(name) || later.#covers(keys) ? 0 : operand);
      if (now !== operand) return keys;
    }
    if (onlyExpiry) return undefined;
    for (const [name, { keys, operand }] of after)
      if (operand > 0 && !before.has(name) && this.#covers(keys)) return keys;
    return undefined;
  }

  #covers(key: Bytes): boolean {
    return this.#coverages.some((coverage) => coveredBy(coverage).some((range) => isInRange(range, key)));
  }
}

function coveredBy({ range, isReverse, lastKey, isComplete }: Coverage): KeyRange[] {
  if (isComplete) return [range];
  if (lastKey === undefined) return [];
  return [isReverse ? { start: lastKey, end: range.end } : { start: range.start, end: successorOf(lastKey) }];
}

/** Merges ranges that overlap, because each condition counts the keys of its range towards the limit. */
function united(ranges: KeyRange[]): KeyRange[] {
  const merged: KeyRange[] = [];
  for (const range of ranges.sort((one, other) => compareBytes(one.start, other.start))) {
    const last = merged.at(-1);
    if (last === undefined || !isInRange(last, range.start)) merged.push(range);
    else if (last.end !== undefined && isInRange(range, last.end))
      merged[merged.length - 1] = { start: last.start, end: range.end };
  }
  return merged;
}
