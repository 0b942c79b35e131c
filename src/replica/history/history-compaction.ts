import type { HistoryStatus } from "../../api/status.ts";
import type { Steps } from "../../kv/execution.ts";
import type { RowHead } from "../../kv/history/event-row.ts";
import { DecodeError } from "../../lib/codec.ts";
import { ColdRead, patiently } from "../../lib/cold-read.ts";
import { inDialect, KvraftError } from "../../lib/error.ts";
import type { NodeId, RaftMessage } from "../../raft/types.ts";
import { compactCommand } from "../../wire/command.ts";
import { unknownWallMs } from "../../wire/history/event.ts";
import type { ClusterTime } from "../cluster-time.ts";
import type { UsedParts } from "../member-parts.ts";
import type { Quota } from "../space/quota.ts";
import { RevisionsInUse } from "./revisions-in-use.ts";

interface Neighbours extends UsedParts<"clock" | "config" | "log" | "machine" | "raft" | "driver"> {
  readonly time: ClusterTime;
  readonly quota: Quota;
}

/** The leader looks for old revisions to discard this many times per `History.leastMs` (one minute), that is, every 5 s. */
const looksPerLeast = 12;
/**
 * While clients still read an old revision, the leader delays discarding it, by at most this many times `History.leastMs`
 * (one minute), that is, 10 minutes.
 */
const heldLeasts = 10;
/**
 * Normally the leader discards old revisions when the history exceeds its size limit. If clients still read those revisions,
 * the leader waits until the history reaches this multiple of the limit.
 */
const heldBytesFactor = 2;
/**
 * How long a new leader treats all revisions as in use, as a fraction of `History.leastMs`. That setting is one minute, so
 * this is 30 s. Until the clients have reconnected, the leader cannot know which revisions they are still reading.
 */
const newLeaderLeasts = 0.5;

/**
 * Decides how many old revisions the cluster keeps. The leader proposes the command `compact`, which raises the oldest
 * readable revision. All members then free the space of older values and events.
 */
export class HistoryCompaction {
  /** The revisions that clients are reading on this node. */
  readonly inUse: RevisionsInUse;
  readonly #replica: Neighbours;
  /**
   * For each follower, the oldest revision that its clients are reading, and when it last reported that revision. Holds
   * only reports from the term `#heardTerm`.
   */
  readonly #followers = new Map<NodeId, { readonly revision: number; readonly atMs: number }>();
  #heardTerm = 0;
  #lookedAtMs = 0;
  /** The search for the oldest revision to keep, while it waits for the disk. */
  #search: Steps<number> | undefined;
  /** The last term in which this node has led, and the time at which it began to lead. */
  #leading = { term: 0, sinceMs: 0 };
  /** The message of the last store error. Used to avoid logging the same error repeatedly. */
  #problem = "";
  /**
   * Describes the last memtable flush that this class requested. `atMs` is the time of the request. `revision` was the
   * oldest readable revision at that time: after the flush, the store can free the disk space of the history before it.
   */
  #sealed = { revision: 0, atMs: Number.NEGATIVE_INFINITY };
  /** The history's oldest row, as read at `compactRevision`. A status must not wait for the disk. */
  #oldest: { readonly compactRevision: number; readonly row: RowHead | undefined } | undefined;

  constructor(replica: Neighbours) {
    this.#replica = replica;
    this.inUse = new RevisionsInUse(replica.clock, replica.config.history.leastMs);
    this.#sealed.revision = replica.machine.compactRevision;
  }

  /**
   * If `message` is a follower's heartbeat reply, sets its `revisionInUse` to the oldest revision that the follower's
   * clients still read. This asks the leader to keep that revision.
   */
  stamp(message: RaftMessage): void {
    if (message.kind !== "heartbeat-reply") return;
    const { oldest } = this.inUse;
    if (oldest !== Number.POSITIVE_INFINITY) message.revisionInUse = oldest;
  }

  /** Records what a follower reports in a heartbeat reply: the oldest revision that clients are reading on that node. */
  heard(message: RaftMessage): void {
    const { raft, clock } = this.#replica;
    const { term } = raft;
    if (message.kind !== "heartbeat-reply" || message.term !== term) return;
    if (this.#heardTerm !== term) this.#followers.clear();
    this.#heardTerm = term;
    const { from, revisionInUse: revision } = message;
    if (revision === undefined) this.#followers.delete(from);
    else this.#followers.set(from, { revision, atMs: clock.monotonicMs() });
  }

  /**
   * Frees the disk space of compacted revisions. On the leader, also proposes the next compaction when it is due. Called
   * several times a second.
   */
  tick(): void {
    const { clock, config, machine, raft, driver, time } = this.#replica;
    const nowMs = clock.monotonicMs();
    this.#freeSpace(nowMs);
    if (driver.isReady) this.#readOldest();
    const waiting = this.#leading.term === raft.term ? this.#search : undefined;
    this.#search = undefined;
    if (!driver.isReady || (!this.#isAutomatic && !this.#isPressed)) return;
    if (this.#leading.term !== raft.term) this.#leading = { term: raft.term, sinceMs: nowMs };
    const isDue = waiting !== undefined || nowMs - this.#lookedAtMs >= config.history.leastMs / looksPerLeast;
    if (!isDue || !time.isRunning) return;
    this.#lookedAtMs = nowMs;
    try {
      const search = waiting ?? this.#oldestToKeep();
      const step = search.next();
      if (step.done !== true) this.#search = search;
      else if (step.value > machine.compactRevision && time.prepare())
        driver.propose(compactCommand(step.value, time.nextStampMs()));
    } catch (error) {
      this.#cannotRead(error);
    }
  }

  get status(): HistoryStatus {
    const { config, machine, time } = this.#replica;
    this.#readOldest();
    const row = this.#oldest?.row;
    const { revisions, ageMs, bytes } = config.history;
    const uses = [
      {
        limit: "age",
        limitValue: ageMs,
        used: row ? (time.isRunning ? time.leaseMs : machine.clockMs) - row.timeMs : ageMs,
      },
      { limit: "revisions", limitValue: revisions, used: machine.revision - machine.compactRevision },
      { limit: "bytes", limitValue: bytes, used: row ? machine.eventBytes - row.bytesBefore : 0 },
    ] as const;
    const { limit, limitValue } = uses.reduce((a, b) =>
      b.used * a.limitValue > a.used * b.limitValue ? b : a,
    );
    return {
      oldestRevision: machine.compactRevision,
      ...(row !== undefined && row.wallMs !== unknownWallMs && { sinceMs: row.wallMs }),
      ...(this.#isAutomatic && { limit, limitValue }),
    };
  }

  /** After a cold read, the next tick tries again. */
  #readOldest(): void {
    const { machine } = this.#replica;
    const { compactRevision, revision } = machine;
    if (compactRevision === revision) this.#oldest = undefined;
    if (compactRevision === revision || this.#oldest?.compactRevision === compactRevision) return;
    try {
      const row = machine.withoutBlocking(() => machine.oldestRow, undefined);
      if (!(row instanceof ColdRead)) this.#oldest = { compactRevision, row };
    } catch (error) {
      this.#oldest = { compactRevision, row: undefined };
      this.#cannotRead(error);
    }
  }

  /** A standby compacts where its source has. */
  get #isAutomatic(): boolean {
    const { config, machine } = this.#replica;
    return config.history.automatic !== false && machine.role.role === "primary";
  }

  /**
   * Logs an error from reading the store, unless it is the same as the last one. The node keeps running. Rethrows any other
   * kind of error.
   */
  #cannotRead(error: unknown): void {
    if (!(error instanceof KvraftError || error instanceof DecodeError)) throw error;
    if (error.message === this.#problem) return;
    this.#problem = error.message;
    const { message } = error instanceof KvraftError ? inDialect(error, this.#replica.config.dialect) : error;
    this.#replica.log("error", `Old revisions are kept, because this node cannot find their age: ${message}`);
  }

  /**
   * Requests a memtable flush after old revisions were discarded. The store can free their disk space only after a flush has
   * saved the new `compactRevision`, and an idle store rarely flushes by itself. Requests at most one flush every
   * `history.leastMs` ms.
   */
  #freeSpace(nowMs: number): void {
    const { config, machine, driver } = this.#replica;
    const revision = machine.compactRevision;
    if (revision <= this.#sealed.revision || nowMs - this.#sealed.atMs < config.history.leastMs) return;
    this.#sealed = { revision, atMs: nowMs };
    driver.applier.sealUpTo(driver.applied.index);
  }

  /** Returns the oldest revision that should stay readable. */
  *#oldestToKeep(): Steps<number> {
    const { config, machine, time } = this.#replica;
    const { revisions, ageMs, bytes, leastMs } = config.history;
    const nowMs = time.leaseMs;
    const unneeded = Math.max(
      machine.revision - (this.#isPressed ? 0 : revisions),
      yield* machine.revisionAt(nowMs - ageMs),
      yield* machine.revisionBeforeBytes(bytes),
    );
    const wanted = Math.min(unneeded, yield* machine.revisionAt(nowMs - leastMs));
    if (this.#oldestInUse >= wanted) return wanted;
    const wantedMs = yield* patiently(machine, () => machine.timeOf(wanted));
    const latest = Math.max(
      yield* machine.revisionAt(wantedMs - heldLeasts * leastMs),
      yield* machine.revisionBeforeBytes(heldBytesFactor * bytes),
    );
    return Math.min(wanted, Math.max(this.#oldestInUse, latest));
  }

  /** Whether the leader discards old revisions early to free space, as if `history.revisions` were 0. */
  get #isPressed(): boolean {
    const { quota, config } = this.#replica;
    return (
      !config.etcd?.keepHistory &&
      (quota.staysExceeded || (quota.staysFull && config.history.automatic !== false))
    );
  }

  get #oldestInUse(): number {
    const { clock, config } = this.#replica;
    const isNewLeader =
      clock.monotonicMs() - this.#leading.sinceMs < newLeaderLeasts * config.history.leastMs;
    return isNewLeader ? 0 : Math.min(this.inUse.oldest, ...this.#followersInUse());
  }

  /**
   * Returns, for each follower, the oldest revision that its clients still read. Ignores a report older than
   * `history.leastMs` (one minute), because its sender may have stopped or left the cluster.
   */
  #followersInUse(): number[] {
    const { raft, clock, config } = this.#replica;
    if (this.#heardTerm !== raft.term) return [];
    const sinceMs = clock.monotonicMs() - config.history.leastMs;
    return [...this.#followers.values()]
      .filter(({ atMs }) => atMs >= sinceMs)
      .map(({ revision }) => revision);
  }
}
