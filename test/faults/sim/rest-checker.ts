import { assert } from "../../../src/lib/assert.ts";
import type { Raft } from "../../../src/raft/raft.ts";

/** A resting node skips wakes. This checks, without asking the driver, that it had no work to time when it fell asleep. */
export class RestChecker {
  /** The first entry that each core had not applied at its last tick, if there was one. */
  readonly #waitingIndex = new WeakMap<Raft, number | undefined>();

  ticked(raft: Raft): void {
    const { applied, last } = raft.getState();
    this.#waitingIndex.set(raft, applied < last.index ? applied + 1 : undefined);
  }

  rested(raft: Raft): void {
    const index = this.#waitingIndex.get(raft);
    assert(index === undefined, `a node rests only if it has nothing to do, but entry ${index} was waiting`);
  }
}
