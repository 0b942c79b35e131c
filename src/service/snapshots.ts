import { type SnapshotHead, type SnapshotPiece, snapshotIdleMsMax } from "../api/calls/snapshots.ts";
import type { Limits } from "../config/config.ts";
import type { Clock, Timer } from "../env/clock.ts";
import { localPrefix, signingKeysKey } from "../kv/keys.ts";
import { emptyBytes } from "../lib/bytes.ts";
import { crc32 } from "../lib/checksum.ts";
import { KvraftError } from "../lib/error.ts";
import type { Index, NodeId } from "../raft/types.ts";
import type { SentState } from "../replica/members/caught-up.ts";
import { rowsAtLevel } from "../replica/older-client-rows.ts";
import type { Replica } from "../replica/replica.ts";
import { snapshotPieceBytes, snapshotPiecesAheadMax } from "../replica/replica-limits.ts";
import type { FeatureLevel } from "../wire/feature-level.ts";
import type { Status } from "../wire/result-status.ts";
import {
  clientPiecesMax,
  clientSnapshotsMax,
  finishedSnapshotsMax,
  peerPiecesMax,
  snapshotLostMsMax,
  snapshotsMax,
} from "./service-limits.ts";

type Sources = Pick<
  Replica,
  "clock" | "config" | "driver" | "machine" | "persister" | "raft" | "space" | "store"
>;

/** One request, which gets one answer. */
export interface SnapshotCaller<Answer> {
  /** The caller's connection. `Snapshots.left` gets this object when the connection ends. */
  readonly source: object;
  /** The member that asks. Undefined for a client. */
  readonly peer: NodeId | undefined;
  /** The highest feature level that the caller knows. Absent for this server itself. */
  readonly level?: FeatureLevel;
  answered(answer: Answer): void;
  refused(status: Status, text: string): void;
}

/** One transfer to a member or a client. */
interface Reading {
  /** The scan that reads the snapshot's rows from the store. It is closed after the last row. */
  readonly scan: ReturnType<Replica["store"]["scanDurable"]>;
  readonly peer: NodeId | undefined;
  /** The client's feature level, if that is below the cluster's. The rows are then converted to that level. */
  readonly olderLevel: FeatureLevel | undefined;
  /** The connection of the last request, and when it was lost. */
  source: object;
  lostAtMs: number | undefined;
  sentBytes: number;
  readAtMs: number;
  /** The number of the next new piece. */
  next: number;
  /** The last pieces that were sent, kept for a retry in case their replies were lost. */
  readonly kept: SnapshotPiece[];
  isFinished: boolean;
  /** Whether the scan was closed early, because the disk needed its files. */
  isEvicted?: true;
  crc: number;
}

/** A request that waits until the store has flushed the entries up to `index`: a snapshot has only flushed data. */
interface Opening {
  readonly caller: SnapshotCaller<SnapshotHead>;
  readonly index: Index;
  readonly deadlineMs: number;
}

interface PieceRequest {
  readonly caller: SnapshotCaller<SnapshotPiece>;
  readonly token: number;
  readonly number: number;
  readonly scale: number;
}

/** The log is kept for a member's snapshot until it has this many bytes plus twice the snapshot's size. */
const heldLogBytesMin = 256 * 1024 * 1024;
/** Timers are late by about this much, which must not lower the rate. */
const timerSlackMs = 1;
/**
 * While clients write, snapshot transfers get this share of the time, but at least `busyBytesPerSecondMin`, so that a
 * joining member catches up faster than the log grows.
 */
const busyShare = 1 / 6;
const busyBytesPerSecondMin = 32 * 1024 * 1024;
const busyText = "Too many requests wait already; try again in a moment";
const goneText = "The snapshot is not kept any more; begin again";
const fullText =
  "A snapshot needs the newest writes in the store's files, and this member's disk has no space for them; free space on " +
  "that disk, or use another member";
const evictedText =
  "The snapshot was ended, because the member's disk is nearly full and needed the space of its files; begin again";

/**
 * Serves snapshots of the replicated state, piece by piece: to members that are too far behind to catch up from the log, and
 * for backups. Opening one copies nothing. It pins the store's current files until it is closed.
 */
export class Snapshots {
  /** What the last snapshot in etcd's format has left out. etcd's API cannot tell the client, so the status shows it. */
  warnings: readonly string[] = [];
  readonly #clock: Clock;
  readonly #replica: Sources;
  readonly #limits: Pick<Limits, "transferBytesPerSecond">;
  readonly #problemOfBackup: () => string | undefined;
  readonly #readings = new Map<number, Reading>();
  #openings: Opening[] = [];
  /** The requests that wait for the rate limit. They keep their order, because a member asks ahead. */
  #queue: PieceRequest[] = [];
  #tokens = 0;
  /** The earliest time at which the rate limit allows the next piece of any transfer (monotonic ms). */
  #freeAtMs = 0;
  /** The applied index when the last piece was sent. */
  #appliedIndex = 0;
  #timer: Timer | undefined;
  #isStopped = false;

  /** `problemOfBackup` says why this server cannot afford a snapshot for a client now. */
  constructor(replica: Sources, problemOfBackup: () => string | undefined) {
    const [{ clock }, { limits }] = [replica, replica.config];
    this.#clock = clock;
    this.#replica = replica;
    this.#limits = limits;
    this.#problemOfBackup = problemOfBackup;
  }

  /**
   * The log index of the oldest snapshot that a member is fetching, or Infinity. The log is kept from there on, because the
   * member needs it next. A slow transfer stops counting before the log can fill the disk.
   */
  get heldIndex(): Index {
    let held = Number.POSITIVE_INFINITY;
    for (const reading of this.#readings.values())
      if (!reading.isEvicted && this.#replica.persister.bytes < heldLogBytesMin + 2 * reading.scan.bytes)
        held = Math.min(held, this.#neededAfter(reading));
    return held;
  }

  /** Returns the readers that keep replaced tables, or log entries up to `index`. Undefined stands for a client. */
  holdersOf(index: Index): (NodeId | undefined)[] {
    return [...this.#readings.values()]
      .filter((reading) => reading.scan.view.pinsObsoleteFiles || this.#neededAfter(reading) < index)
      .map(({ peer }) => peer);
  }

  /** Returns the progress of the latest transfer to a member, if there is one. */
  sentTo(nodeId: NodeId): SentState | undefined {
    const reading = [...this.#readings.values()].findLast(({ peer }) => peer === nodeId);
    return reading && { sentBytes: reading.sentBytes, bytes: reading.scan.bytes };
  }

  /** A fresh snapshot has every entry that this member has applied. */
  open(caller: SnapshotCaller<SnapshotHead>, isFresh: boolean, remainingMs: number): void {
    const isClient = caller.peer === undefined;
    const open =
      [...this.#readings.values()].filter(({ isFinished, isEvicted }) => !isFinished && !isEvicted).length +
      this.#openings.length;
    if (this.#isStopped || open >= (isClient ? clientSnapshotsMax : snapshotsMax))
      return caller.refused("ErrBusy", busyText);
    const problem = isClient ? this.#problemOfBackup() : undefined;
    if (problem !== undefined) return caller.refused("ErrLevelDB", problem);
    const nowMs = this.#clock.monotonicMs();
    const opening = {
      caller,
      index: isFresh ? this.#replica.driver.applied.index : 0,
      deadlineMs: nowMs + remainingMs,
    };
    if (!this.#settle(opening, nowMs)) this.#openings.push(opening);
  }

  /** Answers as soon as the rate limit allows, which all transfers share. */
  read(caller: SnapshotCaller<SnapshotPiece>, token: number, number: number, scale = 1): void {
    if (this.#isStopped) return caller.refused("ErrSnapshot", goneText);
    const waiting = this.#queue.filter((each) => each.caller.peer === caller.peer).length;
    if (waiting >= (caller.peer === undefined ? clientPiecesMax : peerPiecesMax))
      return caller.refused("ErrBusy", busyText);
    this.#queue.push({ caller, token, number, scale });
    if (this.#timer === undefined) this.#serve();
  }

  /**
   * Called when a connection has ended. If it broke, its snapshots stay for a few seconds, so that their reader can go on.
   */
  left(source: object, isInOrder: boolean): void {
    this.#refuseWaiting((each) => each === source);
    for (const [token, reading] of this.#readings) {
      if (reading.source !== source) continue;
      if (isInOrder) this.#close(token, reading);
      else reading.lostAtMs = this.#clock.monotonicMs();
    }
  }

  /** Closes the snapshots that nobody reads any more or whose files the disk needs, and answers those who waited. */
  tick(): void {
    const nowMs = this.#clock.monotonicMs();
    for (const [token, reading] of this.#readings) {
      const { readAtMs, lostAtMs = Number.POSITIVE_INFINITY } = reading;
      if (nowMs - readAtMs > snapshotIdleMsMax || nowMs - lostAtMs > snapshotLostMsMax)
        this.#close(token, reading);
      else if (this.#replica.space.isShort && reading.scan.view.pinsObsoleteFiles) {
        reading.scan.close();
        reading.isEvicted = true;
      }
    }
    this.#openings = this.#openings.filter((opening) => !this.#settle(opening, nowMs));
  }

  stop(): void {
    this.#isStopped = true;
    this.#timer?.cancel();
    this.#refuseWaiting(() => true);
  }

  /** Returns the index after which the reader needs the log. It rises once a member has installed its snapshot. */
  #neededAfter({ scan, peer, isFinished }: Reading): Index {
    if (peer === undefined) return Number.POSITIVE_INFINITY;
    const match = isFinished ? this.#replica.raft.progress.get(peer)?.match : undefined;
    return Math.max(scan.applied.index, match ?? 0);
  }

  #refuseWaiting(isGone: (source: object) => boolean): void {
    const gone = [...this.#openings, ...this.#queue].filter(({ caller }) => isGone(caller.source));
    this.#openings = this.#openings.filter(({ caller }) => !isGone(caller.source));
    this.#queue = this.#queue.filter(({ caller }) => !isGone(caller.source));
    for (const { caller } of gone) caller.refused("ErrSnapshot", goneText);
  }

  #close(token: number, { scan }: Reading): void {
    scan.close();
    this.#readings.delete(token);
  }

  /** Returns whether the request got its answer. */
  #settle({ caller, index, deadlineMs }: Opening, nowMs: number): boolean {
    const { store, driver, machine, space } = this.#replica;
    const { peer, source, level = Number.POSITIVE_INFINITY } = caller;
    if (store.applied.index < index) {
      driver.applier.sealUpTo(index);
      const lacksSpace = store.waitsForSpace.has("flush") && space.isFull;
      if (nowMs < deadlineMs && !lacksSpace) return false;
      if (lacksSpace) caller.refused("ErrLevelDB", fullText);
      else caller.refused("ErrBusy", "The state was not on the disk in time; try again");
      return true;
    }
    // Include the history only for a member, which must serve reads at past revisions. A backup does not need it.
    const withHistory = peer !== undefined;
    // The secrets that sign tokens would let a client log in as any user.
    const limit = peer === undefined ? signingKeysKey : localPrefix;
    const scan = store.scanDurable({ limit, withHistory, withLastDropped: peer === undefined });
    const olderLevel = peer === undefined && level < machine.featureLevel ? level : undefined;
    const token = ++this.#tokens;
    const progress = { sentBytes: 0, next: 0, kept: [], isFinished: false, crc: 0 };
    this.#readings.set(token, {
      scan,
      peer,
      olderLevel,
      source,
      lostAtMs: undefined,
      readAtMs: nowMs,
      ...progress,
    });
    const { applied, sequence: revision, bytes } = scan;
    const historyFloor = withHistory ? scan.historyFloor : undefined;
    caller.answered({ token, ...applied, revision, bytes, level: machine.featureLevel, historyFloor });
    return true;
  }

  /**
   * Answers queued requests for pieces as the rate limit allows. It reads the clock only once, so that the time spent on one
   * piece cannot make the next one due, and other requests get to run.
   */
  #serve(): void {
    const nowMs = this.#clock.monotonicMs();
    while (this.#queue.length > 0 && this.#freeAtMs <= nowMs) this.#answer(this.#queue.shift()!, nowMs);
    const waitMs = Math.max(0, Math.ceil(this.#freeAtMs - this.#clock.monotonicMs()));
    this.#timer = this.#freeAtMs <= nowMs ? undefined : this.#clock.after(waitMs, () => this.#serve());
  }

  #answer({ caller, token, number, scale }: PieceRequest, nowMs: number): void {
    const reading = this.#readings.get(token);
    if (reading === undefined || reading.peer !== caller.peer) return caller.refused("ErrSnapshot", goneText);
    if (reading.isEvicted) return caller.refused("ErrSnapshot", evictedText);
    const beganMs = this.#clock.monotonicMs();
    try {
      if (number === reading.next && !reading.isFinished) this.#advance(reading, scale);
    } catch (error) {
      // A store error fails only this transfer. The node keeps running.
      if (!(error instanceof KvraftError)) throw error;
      this.#close(token, reading);
      return caller.refused("ErrLevelDB", error.message);
    }
    const { kept, next, isFinished, peer } = reading;
    const isPastEnd = isFinished && peer !== undefined && number >= next;
    const piece = isPastEnd ? kept.at(-1) : kept[kept.length + number - next];
    if (piece === undefined) return caller.refused("ErrSnapshot", goneText);
    reading.readAtMs = nowMs;
    reading.source = caller.source;
    reading.lostAtMs = undefined;
    // A piece that is sent again counts, too. Otherwise readers that repeat one piece would take all time of the server.
    const tookMs = this.#intervalMs(piece.rows.length, this.#clock.monotonicMs() - beganMs);
    this.#freeAtMs = Math.max(this.#freeAtMs, nowMs - timerSlackMs) + tookMs;
    caller.answered(piece);
  }

  /** Returns the time from a piece of `bytes`, which was read in `readMs`, to the next one. */
  #intervalMs(bytes: number, readMs: number): number {
    const { index } = this.#replica.driver.applied;
    const sharedMs = index > this.#appliedIndex ? readMs / busyShare : 0;
    this.#appliedIndex = index;
    const msAt = (bytesPerSecond: number): number => (1000 * bytes) / bytesPerSecond;
    return Math.max(
      msAt(this.#limits.transferBytesPerSecond),
      Math.min(sharedMs, msAt(busyBytesPerSecondMin)),
    );
  }

  #advance(reading: Reading, scale: number): void {
    const { scan, kept, peer, olderLevel } = reading;
    const stored = scan.read(scale * snapshotPieceBytes);
    const rows = stored && olderLevel ? rowsAtLevel(stored, olderLevel) : stored;
    reading.next++;
    if (kept.length === (peer === undefined ? 1 : snapshotPiecesAheadMax)) kept.shift();
    if (rows !== undefined) {
      reading.sentBytes += rows.length;
      reading.crc = crc32(rows, reading.crc);
      kept.push({ rows, end: undefined });
      return;
    }
    scan.close();
    reading.isFinished = true;
    kept.push({ rows: emptyBytes, end: { rowCount: scan.rows, crc: reading.crc } });
    // Keep the newest finished transfers, separately for members and for clients, in case their last replies were lost.
    const finished = [...this.#readings].filter(
      ([, each]) => each.isFinished && (each.peer === undefined) === (peer === undefined),
    );
    for (const [token, each] of finished.slice(0, -finishedSnapshotsMax)) this.#close(token, each);
  }
}
