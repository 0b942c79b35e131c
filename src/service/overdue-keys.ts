import { type Bytes, keyAsMapKey } from "../lib/bytes.ts";
import type { GetOperation, Transaction } from "../wire/transaction/transaction.ts";

/** One command ends at most this many overdue keys. */
const keysMax = 256;
/** A command takes no more keys once it has this many bytes of them. */
const keyBytesMax = 1024 * 1024;

/** The overdue keys that reads have met, and for which no command was proposed yet. */
export class OverdueKeys {
  readonly #keys = new Map<string, Bytes>();

  add(keys: readonly Bytes[]): void {
    for (const key of keys) this.#keys.set(keyAsMapKey(key), key);
  }

  /**
   * Returns a transaction that touches keys of the new reads, and so ends those that are overdue. Then such a read need not
   * wait for all the keys that have expired before its own.
   */
  takeTransaction(): Transaction | undefined {
    if (this.#keys.size === 0) return undefined;
    const ifTrue: GetOperation[] = [];
    let bytes = 0;
    for (const [name, key] of this.#keys) {
      if (ifTrue.length === keysMax || bytes >= keyBytesMax) break;
      this.#keys.delete(name);
      ifTrue.push({ type: "get", key });
      bytes += key.length;
    }
    return { continuesAfterFailure: false, comparisons: [], ifTrue, ifFalse: [] };
  }

  clear(): void {
    this.#keys.clear();
  }
}
