import { type Bytes, keyAsMapKey } from "../../lib/bytes.ts";

/**
 * After a client has acquired a lock this many times, it reuses its old keys in the lock's queue instead of creating new
 * ones. Reuse keeps the queue fast to read: deleted keys stay in the servers' history, and each read must scan past them.
 */
const newKeysMax = 8;
/**
 * These two limits bound the memory of `SpareKeys`, the pool of reusable lock keys. The pool remembers the `locksMax` most
 * recently used locks, and keeps up to `keysPerLockMax` keys for each of them.
 */
const locksMax = 1024;
const keysPerLockMax = 64;

/**
 * A pool of released lock keys that this client can reuse. Deleted keys stay in the servers' history (an hour by
 * default), and each read of a lock's queue must scan past them. With a new key for each acquisition, a busy lock would
 * get slower and slower.
 *
 * Reuse is safe, because the key gets a new lease and a new fencing token each time.
 */
export class SpareKeys {
  readonly #locks = new Map<string, { uses: number; readonly keys: Bytes[] }>();
  #ownership: object | undefined;

  /** The pool is emptied when `ownership` changes, because two copies of a process must not queue with one key. */
  take(name: Bytes, ownership: object): Bytes | undefined {
    if (ownership !== this.#ownership) this.#locks.clear();
    this.#ownership = ownership;
    return this.#locks.get(keyAsMapKey(name))?.keys.pop();
  }

  /**
   * Counts one use of the lock `name`. From use number `newKeysMax` on, also puts `key` into the pool, if there is room.
   * Call this once after each use of the lock, when the servers have confirmed that the key's lease has ended.
   */
  add(name: Bytes, key: Bytes): void {
    const [locks, text] = [this.#locks, keyAsMapKey(name)];
    const lock = locks.get(text) ?? { uses: 0, keys: [] };
    if (++lock.uses >= newKeysMax && lock.keys.length < keysPerLockMax) lock.keys.push(key);
    locks.delete(text);
    locks.set(text, lock);
    if (locks.size > locksMax) locks.delete(locks.keys().next().value!);
  }
}
