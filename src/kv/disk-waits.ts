import { ColdRead, coldReadsMax } from "../lib/cold-read.ts";
import type { Steps } from "./execution.ts";
import type { StateStore } from "./state-store.ts";

/** Lets a command wait for the disk while the event loop goes on. A read outside of `attempt` blocks the loop instead. */
export class DiskWaits {
  /** Whether the command must pause until `resume` is called. */
  isWaiting = false;
  /** How many waits have ended. */
  count = 0;
  /** The callback that continues a paused command when its read is done. If it is undefined, every read blocks. */
  resume: (() => void) | undefined;
  readonly #store: StateStore;
  readonly #isUrgent: boolean;
  #inRow = 0;

  /** The reads of commands are urgent, because all later commands wait for them. */
  constructor(store: StateStore, isUrgent = true) {
    this.#isUrgent = isUrgent;
    this.#store = store;
  }

  /** Returns whether `read` has run to its end. If not, the caller pauses and tries again, so `read` must be repeatable. */
  attempt<Given>(read: (given: Given) => unknown, given: Given): boolean {
    const mustBlock = this.resume === undefined || this.#inRow >= coldReadsMax;
    const cold = mustBlock ? read(given) : this.#store.withoutBlocking(read, given);
    if (!(cold instanceof ColdRead)) {
      this.#inRow = 0;
      return true;
    }
    this.#inRow++;
    this.isWaiting = true;
    cold.isUrgent ||= this.#isUrgent;
    cold.whenFetched(this.#fetched);
    return false;
  }

  /** Runs work that must not pause. Its reads block. */
  toEnd<Outcome>(steps: Steps<Outcome>): Outcome {
    const { resume } = this;
    this.resume = undefined;
    try {
      for (;;) {
        const { done, value } = steps.next();
        if (done === true) return value;
      }
    } finally {
      this.resume = resume;
    }
  }

  readonly #fetched = (): void => {
    this.isWaiting = false;
    this.count++;
    this.resume?.();
  };
}
