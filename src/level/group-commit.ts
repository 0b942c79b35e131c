import type { Clock } from "../env/clock.ts";
import { WriteBatch } from "../leveldb/write-batch.ts";
import { withEmbeddedAdvice } from "./advice.ts";
import type { LoggedStore } from "./logged-store.ts";
import { Turns } from "./turns.ts";
import { keptBufferBytesMax } from "./write-ahead-log.ts";

/** A group of this many bytes takes no more writes, because to apply it blocks the event loop for a few ms. */
const groupBytesMax = 1024 * 1024;
/** The time, in ms, after which a waiting call looks again whether the worker has caught up. */
export const retryMs = 1;

/** Writes that share one record of the log, one sync and one promise. */
interface Group {
  readonly batch: WriteBatch;
  readonly outcome: PromiseWithResolvers<void>;
  needsSync: boolean;
  /** Whether the batch is in the log. Then the group takes no more writes. */
  isLogged: boolean;
}

/**
 * Does writes in the order of their calls. While the disk syncs one group of writes, the next group gathers. Readers see
 * a write that asks for a sync only after the sync, so a power cut cannot take back what they have read from it.
 */
export class GroupCommit {
  readonly #logged: LoggedStore;
  readonly #clock: Clock;
  readonly #turns: Turns;
  /** Oldest first. The callers limit the length: it holds only writes whose promises have not settled. */
  readonly #groups: Group[] = [];
  /** The empty batch of a finished group. The next group uses its memory. */
  #spare: WriteBatch | undefined;

  constructor(logged: LoggedStore, clock: Clock) {
    this.#logged = logged;
    this.#clock = clock;
    this.#turns = new Turns(clock);
  }

  /** Blocks until all earlier writes and this one are done. */
  write(batch: WriteBatch, needsSync: boolean): void {
    this.finish();
    this.#logged.waitForRoom();
    this.#logged.append(batch);
    if (needsSync) this.#logged.syncLog();
    this.#logged.apply(batch);
  }

  /** Does the write at once if it need not wait. Otherwise copies the batch into a group. */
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

  /** Blocks until all groups are done. The error of a group goes to its promise. */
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

  /** Runs a step of the oldest group, and fails the group if the step throws. Does nothing if the group has ended. */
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
    // The next group begins a moment later. So the callers that have just got their answer can still join it.
    const next = this.#groups[0];
    if (next !== undefined) this.#clock.soon(() => this.#begin(next));
  }
}
