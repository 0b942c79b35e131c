import type { Clock, Timer } from "../env/clock.ts";
import type { FeatureLevel } from "../kv/feature-level.ts";
import { historyLevel } from "../kv/feature-level.ts";
import { localPrefix, signingKeysKey } from "../kv/keys.ts";
import type { DurableScan } from "../leveldb/install/durable-scan.ts";
import type { Store } from "../leveldb/store.ts";
import { crc32 } from "../lib/checksum.ts";
import type { ByteReader } from "../lib/codec.ts";
import { KvraftError } from "../lib/error.ts";
import type { Index, NodeId } from "../raft/types.ts";
import type { Driver } from "../replica/driver.ts";
import type { SentState } from "../replica/members/caught-up.ts";
import { snapshotPieceBytes } from "../replica/replica-limits.ts";
import { method } from "../rpc/method.ts";
import {
  encodeSnapshotHead,
  encodeSnapshotPiece,
  freshSnapshot,
  type SnapshotPiece,
  snapshotIdleMsMax,
} from "../rpc/snapshot-messages.ts";
import {
  clientPiecesMax,
  clientSnapshotsMax,
  finishedSnapshotsMax,
  peerPiecesMax,
  snapshotBytesPerSecondMax,
  snapshotLostMsMax,
  snapshotsMax,
} from "../service/service-limits.ts";
import type { Replies, ReplyTo } from "./replies.ts";

/** The state of one snapshot transfer to a member or a client. */
interface Reading {
  /** The rows of the snapshot. The scan is closed after the last row. */
  readonly scan: DurableScan;
  /**
   * The member that reads the snapshot; undefined if a client reads it. The member will next need the log entries that
   * follow the snapshot, so the log must keep them.
   */
  readonly peer: NodeId | undefined;
  /** The connection of the last request for this snapshot. */
  connection: ReplyTo["connection"];
  /** The time at which `connection` was lost, in ms of the monotonic clock. Undefined while it is open. */
  lostAtMs: number | undefined;
  /** The progress of this transfer: how many bytes of the snapshot this node has read for sending. */
  sentBytes: number;
  readAtMs: number;
  /**
   * The last piece that was sent, and its number. The piece is kept because the receiver may ask for it again. Pieces are
   * numbered from 0. Before the first piece, `number` is -1.
   */
  number: number;
  piece: SnapshotPiece | undefined;
  crc: number;
}

/**
 * A waiting request to open a snapshot. The snapshot must include the log entries up to `index`. But a snapshot contains
 * only data that the store has flushed to its files, so the request waits for that flush.
 */
interface Opening {
  readonly replyTo: ReplyTo;
  readonly index: Index;
  readonly deadlineMs: number;
}

export interface SnapshotRequestsOptions {
  readonly clock: Clock;
  readonly store: Store;
  readonly driver: Driver;
  readonly replies: Replies;
  /** Returns the cluster's feature level, according to the log entries that this node has applied. */
  readonly level: () => FeatureLevel;
  /** Returns the size of the log on disk in bytes. */
  readonly logBytes: () => number;
  /** Returns why this server cannot afford a snapshot for a client now, or undefined if it can. */
  readonly problemOfBackup?: () => string | undefined;
}

/**
 * Serves snapshots of the replicated state, piece by piece: to members that are too far behind to catch up from the log, and
 * to clients that make a backup.
 *
 * Opening a snapshot copies nothing. It pins the store's current files, which stay on disk until the snapshot is closed.
 */
export class SnapshotRequests {
  readonly #options: SnapshotRequestsOptions;
  readonly #readings = new Map<number, Reading>();
  #openings: Opening[] = [];
  #tokens = 0;
  /**
   * The earliest time at which the next snapshot piece may be read (monotonic clock, in ms). All transfers share this value,
   * so it limits their total rate.
   */
  #freeAtMs = 0;
  readonly #timers = new Set<Timer>();

  constructor(options: SnapshotRequestsOptions) {
    this.#options = options;
  }

  /**
   * The log index of the oldest snapshot that a member is fetching, or Infinity if there is none. Log compaction must keep
   * the entries after this index, because the member needs them next.
   *
   * A snapshot is ignored once the log's size reaches `heldLogBytesMin` plus twice the snapshot's size. Otherwise a slow
   * member could block compaction, and the log would grow forever.
   */
  get heldIndex(): Index {
    const logBytes = this.#options.logBytes();
    let held = Number.POSITIVE_INFINITY;
    for (const { scan, peer } of this.#readings.values())
      if (peer !== undefined && logBytes < heldLogBytesMin + 2 * scan.bytes)
        held = Math.min(held, scan.applied.index);
    return held;
  }

  /**
   * Returns the progress of the latest snapshot transfer to the member `nodeId`: bytes sent and total bytes. Returns
   * undefined if there is no such transfer.
   */
  sentTo(nodeId: NodeId): SentState | undefined {
    const reading = [...this.#readings.values()].findLast(({ peer }) => peer === nodeId);
    return reading && { sentBytes: reading.sentBytes, bytes: reading.scan.bytes };
  }

  /**
   * Handles a request for a snapshot. Returns false for any other request. Throws DecodeError when the request is not valid.
   */
  dispatch(replyTo: ReplyTo, reader: ByteReader, remainingMs: number): boolean {
    if (replyTo.method === method.openSnapshot) {
      const isFresh = (reader.u8() & freshSnapshot) !== 0;
      reader.end();
      this.#open(replyTo, isFresh, remainingMs);
      return true;
    }
    if (replyTo.method !== method.readSnapshot) return false;
    const [token, number] = [reader.varint(), reader.varint()];
    reader.end();
    this.#readAtRate(replyTo, token, number);
    return true;
  }

  /** Cancels the timers. Requests that wait for the rate limit get no answer. */
  stop(): void {
    for (const timer of this.#timers) timer.cancel();
    this.#timers.clear();
  }

  /**
   * Called when a connection has ended. Drops its requests that wait for a new snapshot.
   *
   * After a normal close (`isInOrder`), also closes the snapshots that were being downloaded on it. If the connection broke,
   * they stay open for a few seconds, so that the other side can reconnect and continue the download.
   */
  left(connection: ReplyTo["connection"], isInOrder: boolean): void {
    this.#openings = this.#openings.filter(({ replyTo }) => replyTo.connection !== connection);
    for (const [token, reading] of this.#readings) {
      if (reading.connection !== connection) continue;
      if (isInOrder) this.#close(token, reading);
      else reading.lostAtMs = this.#options.clock.monotonicMs();
    }
  }

  /**
   * Called periodically. Closes the snapshots that nobody downloads any more. Also checks the requests for a fresh snapshot
   * that wait for a flush of the store. Answers each of them once the flush is done or its deadline has passed.
   */
  expire(): void {
    const nowMs = this.#options.clock.monotonicMs();
    for (const [token, reading] of this.#readings) {
      const { readAtMs, lostAtMs = Number.POSITIVE_INFINITY } = reading;
      if (nowMs - readAtMs > snapshotIdleMsMax || nowMs - lostAtMs > snapshotLostMsMax)
        this.#close(token, reading);
    }
    this.#openings = this.#openings.filter((opening) => !this.#settle(opening, nowMs));
  }

  #close(token: number, { scan }: Reading): void {
    scan.close();
    this.#readings.delete(token);
  }

  /**
   * Forgets old completed snapshot transfers. Keeps the newest `finishedSnapshotsMax` of them, because their receivers may
   * ask for the last piece again. `isOfPeers` selects the transfers to members (true) or to clients (false).
   */
  #forgetFinished(isOfPeers: boolean): void {
    const finished = [...this.#readings].filter(
      ([, { piece, peer }]) => piece?.end !== undefined && (peer !== undefined) === isOfPeers,
    );
    for (const [token, reading] of finished.slice(0, -finishedSnapshotsMax)) this.#close(token, reading);
  }

  /** The number of unfinished snapshot transfers, including those that still wait for their snapshot to open. */
  get #openCount(): number {
    const readings = [...this.#readings.values()];
    return readings.filter(({ piece }) => piece?.end === undefined).length + this.#openings.length;
  }

  #open(replyTo: ReplyTo, isFresh: boolean, remainingMs: number): void {
    const { clock, driver, replies } = this.#options;
    const most = peerOf(replyTo) !== undefined ? snapshotsMax : clientSnapshotsMax;
    if (this.#openCount >= most) return replies.refuseAsBusy(replyTo);
    const problem = peerOf(replyTo) === undefined ? this.#options.problemOfBackup?.() : undefined;
    if (problem !== undefined) return replies.refuse(replyTo, "ErrLevelDB", problem);
    const opening = {
      replyTo,
      index: isFresh ? driver.applied.index : 0,
      deadlineMs: clock.monotonicMs() + remainingMs,
    };
    if (!this.#settle(opening, clock.monotonicMs())) this.#openings.push(opening);
  }

  /**
   * Tries to answer a request to open a snapshot. Returns whether it sent a reply.
   *
   * The snapshot must include the log entries up to `index`, but it can contain only flushed data. So this method may have
   * to ask for a flush, and let the request wait. If the flush is not done by `deadlineMs`, the request gets ErrBusy.
   */
  #settle({ replyTo, index, deadlineMs }: Opening, nowMs: number): boolean {
    const { store, driver, replies, level } = this.#options;
    if (store.applied.index < index) {
      driver.sealUpTo(index);
      if (nowMs < deadlineMs) return false;
      replies.refuse(replyTo, "ErrBusy", "The state was not on the disk in time; try again");
      return true;
    }
    // Include old versions of keys only if the snapshot goes to a member, because a member must serve reads at past
    // revisions. A backup does not include them.
    const withHistory = peerOf(replyTo) !== undefined && level() >= historyLevel;
    // For a client, stop the scan before the secrets that sign login tokens. They would let the client log in as any user.
    const limit = peerOf(replyTo) === undefined ? signingKeysKey : localPrefix;
    const scan = store.scanDurable({ limit, withHistory });
    const token = ++this.#tokens;
    this.#readings.set(token, {
      scan,
      peer: peerOf(replyTo),
      connection: replyTo.connection,
      lostAtMs: undefined,
      sentBytes: 0,
      readAtMs: nowMs,
      number: -1,
      piece: undefined,
      crc: 0,
    });
    const { applied, sequence: revision, bytes } = scan;
    const historyFloor = withHistory ? scan.historyFloor : undefined;
    const head = { token, ...applied, revision, bytes, level: level(), historyFloor };
    replies.answer(replyTo, "OK", (body) => encodeSnapshotHead(body, head));
    return true;
  }

  /** Answers a request for a piece of a snapshot as soon as the rate limit allows. All transfers share that limit. */
  #readAtRate(replyTo: ReplyTo, token: number, number: number): void {
    const { clock } = this.#options;
    const waitMs = Math.ceil(this.#freeAtMs - clock.monotonicMs());
    if (waitMs <= 0) return this.#read(replyTo, token, number);
    const isPeer = peerOf(replyTo) !== undefined;
    if (isPeer ? replyTo.connection.openRequests > peerPiecesMax : this.#timers.size >= clientPiecesMax)
      return this.#options.replies.refuseAsBusy(replyTo);
    const timer = clock.after(waitMs, () => {
      this.#timers.delete(timer);
      this.#readAtRate(replyTo, token, number);
    });
    this.#timers.add(timer);
  }

  #read(replyTo: ReplyTo, token: number, number: number): void {
    const { clock, replies } = this.#options;
    const reading = this.#readings.get(token);
    const isNext = reading !== undefined && number === reading.number + 1 && reading.piece?.end === undefined;
    if (reading === undefined || reading.peer !== peerOf(replyTo) || !(isNext || number === reading.number))
      return replies.refuse(replyTo, "ErrSnapshot", "The snapshot is not kept any more; begin again");
    reading.readAtMs = clock.monotonicMs();
    reading.connection = replyTo.connection;
    reading.lostAtMs = undefined;
    try {
      if (isNext) this.#advance(reading);
    } catch (error) {
      // A store error fails only this snapshot transfer. The node keeps running.
      if (!(error instanceof KvraftError)) throw error;
      this.#close(token, reading);
      return replies.refuse(replyTo, "ErrLevelDB", error.message);
    }
    // A piece that is sent again counts, too. Otherwise readers that repeat one piece would take all time of the server.
    const tookMs = (1000 * reading.piece!.rows.length) / snapshotBytesPerSecondMax;
    this.#freeAtMs = Math.max(this.#freeAtMs, reading.readAtMs) + tookMs;
    replies.answer(replyTo, "OK", (body) => encodeSnapshotPiece(body, reading.piece!));
  }

  #advance(reading: Reading): void {
    const rows = reading.scan.read(snapshotPieceBytes);
    reading.number++;
    reading.sentBytes += rows?.length ?? 0;
    if (rows !== undefined) reading.crc = crc32(rows, reading.crc);
    if (rows === undefined) reading.scan.close();
    const end = rows === undefined ? { rowCount: reading.scan.rows, crc: reading.crc } : undefined;
    reading.piece = { rows: rows ?? new Uint8Array(0), end };
    if (end !== undefined) this.#forgetFinished(reading.peer !== undefined);
  }
}

function peerOf({ connection }: ReplyTo): NodeId | undefined {
  return connection.context?.peer;
}

/**
 * While a member fetches a snapshot, this node keeps the log entries that follow the snapshot, because the member needs them
 * next. It may drop them once the log reaches this many bytes plus twice the snapshot's size, so that a slow member cannot
 * fill the disk.
 */
const heldLogBytesMin = 256 * 1024 * 1024;
