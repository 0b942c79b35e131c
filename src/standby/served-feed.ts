import type { FeedStart, SentBatch, SentMoment } from "../api/calls/feed.ts";
import { ServiceError } from "../api/service-error.ts";
import { shareMs } from "../env/scheduler.ts";
import { Scope } from "../env/tasks/scope.ts";
import { Wakeup } from "../env/tasks/wakeup.ts";
import { type ChangeFeed, EvictedRead } from "../kv/history/change-feed.ts";
import type { ChangeSteps } from "../kv/history/history-view.ts";
import { ByteWriter } from "../lib/codec.ts";
import { KvraftError } from "../lib/error.ts";
import type { EntryId } from "../raft/types.ts";
import type { StateChange } from "../wire/history/state-change.ts";
import { encodeMirrored } from "../wire/standby/mirrored-changes.ts";
import type { SourcePosition } from "../wire/standby/source-position.ts";
import type { StandbyHost } from "./host.ts";

export const feedIdleMsMax = 30_000;
/** A standby that has fallen silent is shown for a day. */
export const seenMsMax = 24 * 3_600_000;
/** A batch ends at the next revision after so many bytes at most, and within a revision after twice as many. */
const batchBytesMax = 1024 * 1024;
/** If no new entry arrives, a request is answered after this time. The empty answer tells the standby that it is current. */
const holdMsMax = 400;
/** The shortest time between readings. Over a fast link, a busy source would otherwise answer one request for each write. */
const readEveryMs = 5;
const changesPerLook = 64;
/**
 * In one event loop iteration, a reading may take as long as all other work, up to this limit. With a fixed share, a busy
 * source would write faster than the feed could read.
 */
const iterationMsMax = 20;

/** One pass over the history, from the standby's position to the state that this member had when the pass began. */
interface Reading extends EntryId {
  readonly steps: ChangeSteps;
  readonly moment: SentMoment;
  /** The change that did not fit into the last batch. */
  held?: StateChange | undefined;
}

/** The change feed that a member of the source serves to one standby. */
export class ServedFeed {
  /** The number of the next request. Undefined while the feed answers a request. */
  expected: number | undefined = 0;
  askedAtMs = 0;
  /** The connection of the last request. */
  connection: object | undefined;
  readonly scope: Scope;
  readonly #wakeup: Wakeup;
  readonly #host: StandbyHost;
  readonly #start: FeedStart | undefined;
  readonly #bridgeMs: () => number | undefined;
  #feed: ChangeFeed | undefined;
  #reading: Reading | undefined;
  #read = { index: 0, atMs: Number.NEGATIVE_INFINITY };

  /** `held` is a feed that was opened for this standby in advance. */
  constructor(
    host: StandbyHost,
    start: FeedStart | undefined,
    bridgeMs: () => number | undefined,
    held: ChangeFeed | undefined,
  ) {
    this.#feed = held;
    this.scope = new Scope(host.scope);
    this.scope.onClose(() => this.#feed?.close());
    this.#wakeup = new Wakeup(this.scope);
    this.#host = host;
    this.#start = start;
    this.#bridgeMs = bridgeMs;
  }

  /** Resolves with the next batch, or with the reason why this member's history cannot continue the standby's history. */
  async next(): Promise<SentBatch | string> {
    const { clock } = this.#host.env;
    const arrivedMs = clock.monotonicMs();
    try {
      const beganMs = this.#reading === undefined ? await this.#begin() : arrivedMs;
      return { ...(await this.#fill(this.#reading!)), heldMs: Math.floor(beganMs - arrivedMs) };
    } catch (error) {
      if (!(error instanceof KvraftError)) throw error;
      if (error instanceof EvictedRead) throw lostFeed();
      if (error.code === "COMPACTED") return error.message;
      throw new ServiceError("ErrLevelDB", error.message);
    }
  }

  iterationEnds(): void {
    this.#wakeup.wake();
  }

  /** Begins a reading, and returns a monotonic time: the reading has every write that was acknowledged before that time. */
  async #begin(): Promise<number> {
    const { env, replica } = this.#host;
    const { machine, driver } = replica;
    await this.#wakeup.until(() => driver.applied.index > this.#read.index, holdMsMax);
    const earlyMs = this.#read.atMs + readEveryMs - env.clock.monotonicMs();
    if (earlyMs > 0) await this.scope.sleep(earlyMs);
    const atMs = env.clock.monotonicMs();
    await this.#host.catchUp();
    while (machine.isWriting && !this.scope.isClosed) await this.scope.sleep(5);
    this.#checkOpen();
    if (this.#read.index === 0) this.#open();
    const { role: record, compactRevision } = machine;
    this.#read = { index: driver.applied.index, atMs };
    this.#reading = {
      ...driver.applied,
      steps: this.#feed!.read("first"),
      moment: { record, compactRevision, bridgeMs: this.#bridgeMs() ?? 0 },
    };
    return atMs;
  }

  #open(): void {
    const { machine, driver } = this.#host.replica;
    const { revision = machine.revision, position } = this.#start ?? {};
    const { index, term } = driver.applied;
    if (position !== undefined && (index < position.index || term < position.term))
      throw new KvraftError(
        "COMPACTED",
        `the cluster was reverted: its log ends at entry ${index} of term ${term}, and had reached entry ` +
          `${position.index} of term ${position.term}`,
      );
    this.#feed ??= machine.openFeed(() => {});
    this.#feed.position = { revision, ...(position?.digest ? { stamp: position.digest } : {}) };
  }

  async #fill(reading: Reading): Promise<Omit<SentBatch, "heldMs">> {
    const { clock } = this.#host.env;
    // A standby admits a batch as a whole. With a disk like this one, it must fit wherever its writes have fitted here.
    const batchBytes = Math.min(batchBytesMax, this.#host.replica.space.memtableBytesMax / 8);
    const writer = new ByteWriter();
    const batch = (isWhole: boolean, moment?: SentMoment): Omit<SentBatch, "heldMs"> => {
      const position = isWhole ? this.#positionIn(reading) : undefined;
      return { mark: reading.index, position, moment, changes: writer.view() };
    };
    for (let count = 1, untilMs = clock.monotonicMs() + shareMs.longReads; ; count++) {
      const step = reading.held === undefined ? reading.steps.next() : { done: false, value: reading.held };
      reading.held = undefined;
      if (step.done) {
        this.#reading = undefined;
        return batch(true, reading.moment);
      }
      const change = step.value as StateChange | undefined;
      const isBetween = change?.kind === "revision";
      if (change !== undefined && writer.length >= (isBetween ? batchBytes : 2 * batchBytesMax)) {
        reading.held = change;
        return batch(isBetween);
      }
      if (change !== undefined) encodeMirrored(writer, change);
      if (change !== undefined && (count % changesPerLook > 0 || clock.monotonicMs() < untilMs)) continue;
      const pausedMs = clock.monotonicMs();
      await (change === undefined ? this.scope.sleep(1) : new Promise<void>((resume) => clock.soon(resume)));
      this.#checkOpen();
      const nowMs = clock.monotonicMs();
      untilMs = nowMs + Math.max(shareMs.longReads, Math.min(nowMs - pausedMs, iterationMsMax));
    }
  }

  #positionIn({ index, term }: Reading): SourcePosition {
    return { index, term, digest: this.#feed!.position.stamp ?? 0 };
  }

  #checkOpen(): void {
    if (this.scope.isClosed) throw lostFeed();
  }
}

export function lostFeed(): ServiceError {
  return new ServiceError("ErrSnapshot", "This member no longer has the feed; open another one");
}
