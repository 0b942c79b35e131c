import type { Bytes } from "../../lib/bytes.ts";
import { nameOfKey } from "../writes/key-turns.ts";

/**
 * After this many uses of one lock, the client reuses its old keys. Each use creates and deletes a key, and many different
 * deleted keys make the lock slow.
 */
const newKeysMax = 8;
/**
 * To limit memory, `SpareKeys` tracks only the `locksMax` most recently used locks, with up to `keysPerLockMax` keys each.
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
   * Call this once after each use of the lock `name`. If the client uses that lock often, the pool keeps `key` for a later
   * use. The servers must already have confirmed that the key's lease has ended.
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
