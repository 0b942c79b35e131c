import type { Limits } from "../config/config.ts";
import type { LevelDB } from "../leveldb/level-db.ts";
import type { Index } from "../raft/types.ts";
import type { Persister } from "../raftlog/persister.ts";

export interface LogCompactionOptions {
  readonly persister: Persister;
  readonly store: LevelDB;
  /**
   * How much of the Raft log is kept so that a lagging follower can catch up without a snapshot. Do not cache these limits:
   * they may change while the server runs.
   */
  readonly limits: Pick<Limits, "logTailEntries" | "logTailBytes">;
  /**
   * Returns the index of the oldest snapshot that a member is fetching, or Infinity. The entries after it must stay in
   * the log, because that member needs them next.
   */
  readonly heldIndex: () => Index;
}

/**
 * Ticks between two checks whether old entries can be dropped. While there is more to drop, each tick drops one file.
 */
const lookEveryTicks = 20;

/**
 * Drops the front of the log when the store durably holds the effects of those entries. A follower that lacks them gets
 * the state from the store, so no snapshot file is written.
 */
export class LogCompaction {
  readonly #options: LogCompactionOptions;
  #ticks = 0;

  constructor(options: LogCompactionOptions) {
    this.#options = options;
  }

  tick(): void {
    if (++this.#ticks < lookEveryTicks) return;
    const { persister, store, limits, heldIndex } = this.#options;
    // `store.applied` is the index in MANIFEST, the list of the store's files. Entries after that index may have been
    // applied, but only the log holds them durably.
    const upTo = Math.min(store.applied.index, heldIndex());
    const isMore = persister.compact({
      upTo,
      tailEntries: limits.logTailEntries,
      tailBytes: limits.logTailBytes,
    });
    this.#ticks = isMore ? lookEveryTicks : 0;
  }
}
