import type { Limits } from "../config/config.ts";
import type { Store } from "../leveldb/store.ts";
import { assert } from "../lib/assert.ts";
import type { Index } from "../raft/types.ts";
import type { Persister } from "../raftlog/persister.ts";

export interface LogCompactionOptions {
  readonly persister: Persister;
  readonly store: Store;
  /**
   * How much of the Raft log is kept so that a lagging follower can catch up without a snapshot. Do not cache these limits:
   * they may change while the server runs.
   */
  readonly limits: Pick<Limits, "logTailEntries" | "logTailBytes">;
  /**
   * Returns the last log index covered by the oldest snapshot that a member is fetching, or Infinity if there is none. The
   * entries after that index must stay in the log, because the member needs them next.
   */
  readonly heldIndex: () => Index;
  /** Whether the quota or the disk is nearly used up. If so, old log entries are no longer kept for lagging followers. */
  readonly isShortOfSpace?: () => boolean;
  /** The entries up to this index are not kept for lagging followers, because of a defragmentation or a purge. */
  readonly unwantedIndex?: () => Index;
}

/**
 * The interval, in ticks, at which the node looks for obsolete Raft log files. If it finds some, it deletes one per tick
 * until none is left.
 */
const lookEveryTicks = 20;

/**
 * Deletes old log entries once the store has synced their changes to disk. No snapshot file is written: a follower that
 * still needs those entries is sent the store's contents instead.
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
    // `store.applied` is the last entry whose changes the store has synced to disk. Later entries must stay in the log,
    // even if they are applied: they are replayed after a crash.
    const upTo = Math.min(store.applied.index, heldIndex());
    const unwanted = {
      upTo: Math.min(upTo, this.#options.unwantedIndex?.() ?? 0),
      tailEntries: 0,
      tailBytes: 0,
    };
    const isMore =
      persister.compact({
        upTo,
        tailEntries: this.#options.isShortOfSpace?.() ? 0 : limits.logTailEntries,
        tailBytes: limits.logTailBytes,
      }) ||
      (unwanted.upTo > 0 && persister.compact(unwanted));
    assert(persister.firstIndex <= store.applied.index + 1, "the log has every entry that the store lacks");
    this.#ticks = isMore ? lookEveryTicks : 0;
  }
}
