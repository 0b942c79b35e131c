import type { Scope } from "../env/tasks/scope.ts";
import type { StateReader } from "../kv/state-reader.ts";
import { type Bytes, emptyBytes } from "../lib/bytes.ts";
import { ColdRead } from "../lib/cold-read.ts";
import { KvraftError } from "../lib/error.ts";

/** One slice counts this many keys, in about a millisecond. */
const sliceKeys = 2048;
/** With this pause between slices, counting takes a few percent of a core. */
const pauseMs = 25;
/** A large database is counted anew only after this many times the duration of its last count. */
const restFactor = 4;

/**
 * The number of keys, for metrics and the console. A small database is counted when asked. A large one is counted in the
 * background, so its number may be old, and beside writes it belongs to no single revision.
 */
export class KeyCount {
  readonly #scope: Scope;
  readonly #machine: StateReader;
  #last: { readonly count: number; readonly revision: number } | undefined;
  #running: { count: number; next: Bytes; readonly revision: number; readonly beganMs: number } | undefined;
  #restUntilMs = 0;

  constructor(scope: Scope, machine: StateReader) {
    this.#scope = scope;
    this.#machine = machine;
  }

  /** Returns the last complete count of keys, or undefined before the first. Starts a new count if keys have changed. */
  ask(): number | undefined {
    const [{ revision }, nowMs] = [this.#machine, this.#scope.clock.monotonicMs()];
    if (this.#running === undefined && revision !== this.#last?.revision && nowMs >= this.#restUntilMs) {
      this.#running = { count: 0, next: emptyBytes, revision, beganMs: nowMs };
      this.#continue();
    }
    return this.#last?.count;
  }

  readonly #continue = (): void => {
    const [machine, running] = [this.#machine, this.#running!];
    if (this.#scope.isClosed) return;
    try {
      const slice = machine.withoutBlocking((start) => machine.countKeys(start, sliceKeys), running.next);
      if (slice instanceof ColdRead) return slice.whenFetched(this.#continue);
      running.count += slice.count;
      if (slice.next !== undefined) {
        running.next = slice.next;
        this.#scope.after(pauseMs, this.#continue);
        return;
      }
      this.#last = running;
    } catch (error) {
      // Keep the previous count if a file is corrupt. Clients' requests report the corruption.
      if (!(error instanceof KvraftError)) throw error;
    }
    const nowMs = this.#scope.clock.monotonicMs();
    if (running.next.length > 0) this.#restUntilMs = nowMs + restFactor * (nowMs - running.beganMs);
    this.#running = undefined;
  };
}
