import type { Scope } from "../../env/tasks/scope.ts";
import { type Bytes, keyAsMapKey } from "../../lib/bytes.ts";
import { abandonable, type TimedOptions } from "../call-options.ts";

/**
 * A mutex per key for one client's read-modify-write calls (`update`, `rename`). Without it, concurrent calls on the same
 * key would conflict and force each other to retry.
 */
export class KeyMutex {
  readonly #scope: Scope;
  /** Has an entry for each locked key. The entry lists the calls that wait for the key: each callback wakes one call. */
  readonly #waiting = new Map<string, (() => void)[]>();

  constructor(scope: Scope) {
    this.#scope = scope;
  }

  /**
   * Acquires the mutex for `key`. The caller must release it with `end`. Rejects with a KVError on timeout, abort or close.
   * `name` describes the call in error messages.
   */
  async begin(name: string, key: Bytes, options: TimedOptions): Promise<void> {
    const waiting = this.#waiting.get(keyAsMapKey(key));
    if (waiting === undefined) return void this.#waiting.set(keyAsMapKey(key), []);
    const turn = Promise.withResolvers<void>();
    waiting.push(turn.resolve);
    const late = "earlier calls of this client for the same key did not end in time";
    try {
      await abandonable(this.#scope, name, turn.promise, options, late);
    } catch (error) {
      const index = waiting.indexOf(turn.resolve);
      // The mutex may have passed to this call since it gave up.
      if (index < 0) this.end(key);
      else waiting.splice(index, 1);
      throw error;
    }
  }

  /** Releases the mutex for `key`, and starts the next call that waits for it. */
  end(key: Bytes): void {
    const place = keyAsMapKey(key);
    const next = this.#waiting.get(place)!.shift();
    if (next === undefined) this.#waiting.delete(place);
    else next();
  }
}
