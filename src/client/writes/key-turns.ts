import type { Clock } from "../../env/clock.ts";
import type { Bytes } from "../../lib/bytes.ts";
import { abortable, type TimedOptions } from "../call-options.ts";
import { unchanged } from "../kv-error.ts";

/**
 * A mutex per key for one client's read-modify-write calls (`update`, `rename`). Without it, concurrent calls on the same
 * key would conflict and force each other to retry.
 */
export class KeyTurns {
  readonly #clock: Clock;
  /** Has an entry for each locked key. The entry lists the calls that wait for the key: each callback wakes one call. */
  readonly #waiting = new Map<string, (() => void)[]>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * Acquires the mutex for `key`. The caller must release it with `end`. Rejects with a KVError on timeout or abort.
   * `name` describes the call in error messages.
   */
  begin(name: string, key: Bytes, { signal, timeoutMs }: TimedOptions): Promise<void> {
    const place = nameOfKey(key);
    return abortable<void>(signal, name, (resolve, reject) => {
      const waiting = this.#waiting.get(place);
      if (waiting === undefined) {
        this.#waiting.set(place, []);
        resolve();
        return () => {};
      }
      const start = () => {
        timer?.cancel();
        resolve();
      };
      const giveUp = (code: string, why: string) => {
        timer?.cancel();
        waiting.splice(waiting.indexOf(start), 1);
        reject(unchanged("not-done", code, name, why));
      };
      const late = "earlier calls of this client for the same key did not end in time";
      const timer =
        timeoutMs === Number.POSITIVE_INFINITY
          ? undefined
          : this.#clock.after(timeoutMs, () => giveUp("Deadline", late));
      waiting.push(start);
      return () => giveUp("Aborted", "the call was aborted");
    });
  }

  /** Releases the mutex for `key`, and starts the next call that waits for it. */
  end(key: Bytes): void {
    const place = nameOfKey(key);
    const next = this.#waiting.get(place)!.shift();
    if (next === undefined) this.#waiting.delete(place);
    else next();
  }
}

/** Converts a key to a string for use as a Map key, because a Map compares byte arrays by identity. */
export function nameOfKey(key: Bytes): string {
  return Buffer.prototype.latin1Slice.call(key as Buffer, 0, key.length);
}
