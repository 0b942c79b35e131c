import { LatencyEstimate } from "./latency-estimate.ts";
import type { RaftLog } from "./raft-log.ts";
import type { Index } from "./types.ts";

/** Measures how many ticks a leader's quorum needs to commit an entry. It follows one entry at a time. */
export class CommitTimer {
  /** The time of the last entry that was followed. */
  lastTicks = 0;
  readonly usual = new LatencyEstimate();
  readonly #log: RaftLog;
  /** The entry that is followed, or the next one if all entries are committed. */
  #index: Index;
  #ticks = 0;

  constructor(log: RaftLog) {
    this.#log = log;
    this.#index = log.lastIndex + 1;
  }

  /** `commit` is the last entry that a quorum has stored, also if the leader delays its commit. */
  tick(commit: Index): void {
    const { lastIndex } = this.#log;
    if (commit >= this.#index) {
      this.usual.add(this.#ticks);
      this.lastTicks = this.#ticks;
      this.#index = Math.max(lastIndex, commit + 1);
      this.#ticks = 0;
    }
    if (lastIndex >= this.#index) this.#ticks++;
  }
}
