import type { Bytes } from "../../lib/bytes.ts";
import { nameOfKey } from "../writes/key-turns.ts";

/**
 * After a client has acquired the same lock this many times, it reuses its old keys in the lock's queue. Otherwise each
 * acquisition would leave one more deleted key, and every read of the queue must scan past all of them.
 */
const newKeysMax = 8;
/**
 * Limits the memory of `SpareKeys`, the pool of reusable lock keys. It tracks only this many locks (the most recently used),
 * and keeps up to `keysPerLockMax` keys for each.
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

  take(name: Bytes): Bytes | undefined {
    return this.#locks.get(nameOfKey(name))?.keys.pop();
  }

  /**
   * Returns `key` to the pool. Call this once after each use of the lock `name`, when the servers have confirmed that the
   * key's lease has ended. The pool keeps the key for reuse only if the client uses that lock often.
   */
  add(name: Bytes, key: Bytes): void {
    const [locks, text] = [this.#locks, nameOfKey(name)];
    const lock = locks.get(text) ?? { uses: 0, keys: [] };
    if (++lock.uses >= newKeysMax && lock.keys.length < keysPerLockMax) lock.keys.push(key);
    locks.delete(text);
    locks.set(text, lock);
    if (locks.size > locksMax) locks.delete(locks.keys().next().value!);
  }
}
