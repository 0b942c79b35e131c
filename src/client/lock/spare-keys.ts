import type { Bytes } from "../../lib/bytes.ts";
import { nameOfKey } from "../key-turns.ts";

/** A client uses this many new keys for a lock before it uses one again. So most keys end with the id of their lease. */
const newKeysMax = 8;
/** A client remembers this many locks, those that it has used last, and this many keys of each. That bounds its memory. */
const locksMax = 1024;
const keysPerLockMax = 64;

/**
 * The deleted keys of a client that takes the same lock often. Each read of a queue passes all its deleted keys, and the
 * servers keep those for an hour. With a new key each time, a busy lock would become slower and slower.
 *
 * A key that is used again has a new lease and a new fencing token. So nothing of its earlier use is valid again.
 */
export class SpareKeys {
  readonly #locks = new Map<string, { uses: number; readonly keys: Bytes[] }>();

  take(name: Bytes): Bytes | undefined {
    return this.#locks.get(nameOfKey(name))?.keys.pop();
  }

  /** Call this only once for each use of a key, after the servers have confirmed the end of its lease. */
  add(name: Bytes, key: Bytes): void {
    const [locks, text] = [this.#locks, nameOfKey(name)];
    const lock = locks.get(text) ?? { uses: 0, keys: [] };
    if (++lock.uses >= newKeysMax && lock.keys.length < keysPerLockMax) lock.keys.push(key);
    locks.delete(text);
    locks.set(text, lock);
    if (locks.size > locksMax) locks.delete(locks.keys().next().value!);
  }
}
