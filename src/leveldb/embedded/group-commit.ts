import type { Clock } from "../../env/clock.ts";
import { WriteBatch } from "../write-batch.ts";
import { withEmbeddedAdvice } from "./advice.ts";
import type { LoggedStore } from "./logged-store.ts";
import { Turns } from "./turns.ts";
import { keptBufferBytesMax } from "./write-ahead-log.ts";

/** The size at which a commit group accepts no more writes. Applying this many bytes blocks the event loop for a few ms. */
const groupBytesMax = 1024 * 1024;
/** How often a stalled write or a `compactRange` checks whether the background worker has caught up, in ms. */
export const retryMs = 1;

/** Writes that share one record of the log, one sync and one promise. */
interface Group {
  readonly batch: WriteBatch;
  readonly outcome: PromiseWithResolvers<void>;
  needsSync: boolean;
  /** True once `batch` has been appended to the write-ahead log. No more writes may join the group after that. */
  isLogged: boolean;
}

/**
 * Commits writes in call order. Writes that arrive during a sync form a group that shares the next sync. A write with the
 * option `sync` becomes visible only after it is synced, so that readers never see such a write if a power cut could still
 * undo it.
 */
export class GroupCommit {
  readonly #logged: LoggedStore;
  readonly #clock: Clock;
  readonly #turns: Turns;
  /**
   * The pending groups of writes, oldest first. The queue is unbounded: it stays short only if callers await their
   * writes.
   */
  readonly #groups: Group[] = [];
  /** The cleared batch of a finished group, kept so that the next group can reuse its buffer. */
  #spare: WriteBatch | undefined;

  constructor(logged: LoggedStore, clock: Clock) {
    this.#logged = logged;
    this.#clock = clock;
    this.#turns = new Turns(clock);
  }

  /** Resolves when all writes so far have succeeded or failed. Undefined if none is pending. */
  get settled(): Promise<unknown> | undefined {
    const last = this.#groups.at(-1);
    return last && Promise.allSettled([last.outcome.promise]);
  }

  /** Commits all pending asynchronous writes and then `batch`, blocking the thread until they are applied. */
  write(batch: WriteBatch, needsSync: boolean): void {
    this.finish();
    this.#logged.waitForRoom();
    this.#logged.append(batch);
    if (needsSync) this.#logged.syncLog();
    this.#logged.apply(batch);
  }

  /**
   * Writes immediately if no sync is needed, no earlier write is pending, and the store has room. Otherwise copies the
   * batch into a group that is committed later.
   */
  writeAsync(batch: WriteBatch, needsSync: boolean): Promise<void> | undefined {
    if (!needsSync && this.#groups.length === 0 && this.#logged.makeRoom()) {
      this.#logged.append(batch);
      this.#logged.apply(batch);
      return this.#turns.after(batch.count, undefined);
    }
    const group = this.#gatheringGroup();
    group.batch.append(batch);
    group.needsSync ||= needsSync;
    return group.outcome.promise;
  }

  /** Commits all pending groups of writes synchronously. If a commit fails, rejects its promise instead of throwing. */
  finish(): void {
    while (this.#groups.length > 0) {
      const group = this.#groups[0]!;
      this.#attempt(group, () => {
        if (!group.isLogged) {
          this.#logged.waitForRoom();
          this.#logged.append(group.batch);
        }
        if (group.needsSync) this.#logged.syncLog();
        this.#succeed(group);
      });
    }
  }

  #gatheringGroup(): Group {
    const last = this.#groups.at(-1);
    if (last !== undefined && !last.isLogged && last.batch.approximateSize < groupBytesMax) return last;
    const batch = this.#spare ?? new WriteBatch();
    this.#spare = undefined;
    const group = { batch, outcome: Promise.withResolvers<void>(), needsSync: false, isLogged: false };
    this.#groups.push(group);
    if (last === undefined) this.#clock.soon(() => this.#begin(group));
    return group;
  }

  #begin(group: Group): void {
    this.#attempt(group, () => {
      if (!this.#logged.makeRoom()) return void this.#clock.after(retryMs, () => this.#begin(group));
      this.#logged.append(group.batch);
      group.isLogged = true;
      if (group.needsSync) this.#logged.beginSyncOfLog((error) => this.#synced(group, error));
      else this.#succeed(group);
    });
  }

  #synced(group: Group, error: unknown): void {
    this.#attempt(group, () => {
      if (error !== undefined) throw error;
      this.#succeed(group);
    });
  }

  /**
   * Runs one step of committing `group`, and rejects the group's promise if `step` throws. Skips a group that has
   * settled.
   */
  #attempt(group: Group, step: () => void): void {
    if (this.#groups[0] !== group) return;
    try {
      step();
    } catch (error) {
      group.outcome.reject(withEmbeddedAdvice(error));
      this.#end(group);
    }
  }

  #succeed(group: Group): void {
    this.#logged.apply(group.batch);
    group.outcome.resolve();
    this.#end(group);
  }

  #end({ batch }: Group): void {
    this.#groups.shift();
    if (batch.approximateSize <= keptBufferBytesMax) this.#spare = batch;
    batch.clear();
    // Start the next group of writes a little later. The callers whose writes have just finished can then still add their
    // next writes to that group.
    const next = this.#groups[0];
    if (next !== undefined) this.#clock.soon(() => this.#begin(next));
  }
}
