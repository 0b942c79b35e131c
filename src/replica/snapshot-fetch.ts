import { adminCalls } from "../api/admin-calls.ts";
import type { AdminCall } from "../api/call.ts";
import { type AdminReply, type Failure, lostReplyOf } from "../api/call-reply.ts";
import { type SnapshotHead, type SnapshotPiece, snapshotIdleMsMax } from "../api/calls/snapshots.ts";
import { Backoff } from "../env/tasks/backoff.ts";
import type { Scope } from "../env/tasks/scope.ts";
import { Wakeup } from "../env/tasks/wakeup.ts";
import { allowFilesOf } from "../kv/commands/feature-level.ts";
import type { Install } from "../leveldb/install/install.ts";
import { assert } from "../lib/assert.ts";
import { crc32 } from "../lib/checksum.ts";
import { KvraftError } from "../lib/error.ts";
import type { NodeId } from "../raft/types.ts";
import { problemOfFeatureLevel } from "../wire/feature-level.ts";
import type { UsedParts } from "./member-parts.ts";
import { snapshotPieceBytes, snapshotPiecesAheadMax } from "./replica-limits.ts";
import type { DiskSpace } from "./space/disk-space.ts";

interface Neighbours
  extends UsedParts<"config" | "log" | "scope" | "level" | "failed" | "store" | "driver" | "peers"> {
  readonly space: DiskSpace;
  /** Called when the fetched snapshot has replaced the store's data, and is durable. */
  readonly snapshotInstalled: () => void;
}

/** The timeout of one request for a piece of a snapshot, in ms. The request is retried after a timeout. */
const snapshotPieceMsMax = 5_000;
/** The delay before an unanswered request for a snapshot piece is retried, in ms. Leaves time to reconnect. */
const retryMs = 200;
/**
 * After a failed transfer, this node waits this many milliseconds before it fetches from the same node again. The pause
 * doubles with each failure, up to `pauseMsMax`.
 */
const pauseMsMin = 200;
const pauseMsMax = 10_000;
/**
 * When a new leader offers a snapshot during a download, this node aborts the download only if the current sender seems
 * dead. A sender may just be slow, so this node waits for its reply at least this many times as long as its slowest reply
 * took. The sender does not get this extra time if the last request to it has failed.
 */
const slowPieces = 4;
/** A transfer pipelines its requests only while pieces arrive within this many ms. On a slower link, they would time out. */
const quickPieceMs = 500;
/** Milliseconds between two log lines about the progress of a snapshot transfer. */
const progressEveryMs = 5_000;

/**
 * Downloads a snapshot when the leader's log no longer has the entries that this node lacks. The store writes the received
 * rows to new files, and keeps serving its old data until all rows and the checksum are verified. It then switches to the
 * new files atomically, by replacing its MANIFEST.
 *
 * Only one transfer runs at a time. It pauses while the store is behind with writing.
 * A lost piece is requested again.
 */
export class SnapshotFetch {
  readonly #replica: Neighbours;
  #transfer: Transfer | undefined;
  readonly #backoff = new Backoff(pauseMsMin, pauseMsMax);
  /** The sender of the last transfer that has failed. */
  #failedFrom: NodeId | undefined;

  constructor(replica: Neighbours) {
    this.#replica = replica;
  }

  /**
   * Called when a leader offers a snapshot, which it does repeatedly until this node has one. Starts a transfer if none is
   * running. After a failed transfer, offers from the same node are ignored for a while, so that a corrupt snapshot is not
   * fetched in a tight loop.
   *
   * An offer from a new leader aborts a running transfer only if the current sender is unresponsive. Otherwise every
   * election would restart the download.
   */
  offered(from: NodeId): void {
    if (this.#transfer !== undefined) return this.#transfer.replaceBy(from);
    const isPausing =
      this.#failedFrom === from && this.#replica.scope.clock.monotonicMs() < this.#backoff.untilMs;
    if (!isPausing) void this.#run(new Transfer(this.#replica, from), from);
  }

  /** Aborts the running snapshot transfer, if there is one. */
  stop(): void {
    this.#transfer?.stop();
  }

  async #run(transfer: Transfer, from: NodeId): Promise<void> {
    assert(this.#transfer === undefined, "one snapshot is fetched at a time");
    this.#transfer = transfer;
    try {
      const why = await transfer.run();
      if (why === undefined) this.#failedFrom = undefined;
      else if (!this.#replica.scope.isClosed) this.#noteFailure(from, why);
    } catch (error) {
      // A KvraftError means that the store has failed. The store reports its own failures, so a log line is enough here.
      if (!(error instanceof KvraftError)) throw error;
      this.#replica.log("info", `Could not fetch the state: ${error.message}`);
    } finally {
      this.#transfer = undefined;
    }
  }

  #noteFailure(from: NodeId, why: string): void {
    const { scope, log } = this.#replica;
    if (this.#failedFrom !== from) this.#backoff.reset();
    this.#failedFrom = from;
    this.#backoff.pause(scope.clock.monotonicMs());
    log("info", `Could not fetch the state from ${from}: ${why}; the next offer starts a new transfer`);
  }
}

const replacedText = "its source does not answer, and another node offers it";

class Transfer {
  readonly #scope: Scope;
  readonly #replica: Neighbours;
  readonly #from: NodeId;
  #install: Install | undefined;
  #receivedBytes = 0;
  #waitingBytes = 0;
  #crc = 0;
  /** The pipelined requests for snapshot pieces, in order, starting with the request for the next piece. */
  #ahead: Promise<AdminReply<SnapshotPiece>>[] = [];
  #loggedAtMs: number;
  readonly #wakeup: Wakeup;
  #isInstalled = false;
  /**
   * When this node began to wait for the sender's next reply, in monotonic ms. A retry does not change this time. Undefined
   * while this node waits for no reply.
   */
  #askedAtMs: number | undefined;
  /** The longest time that this node has waited for one reply from the snapshot's sender, in ms. */
  #slowestMs = 0;
  /**
   * Stops waiting for the reply to the current request for the snapshot. The request then resolves with `result` instead.
   */
  #giveUp: (result: Failure) => void = () => {};
  /** Whether the last request got no answer, for example because the connection was lost. */
  #isGone = false;
  /** True if this transfer was aborted because its sender stopped answering, and a new leader offered a snapshot. */
  #isReplaced = false;
  #refusal: KvraftError | undefined;

  constructor(replica: Neighbours, from: NodeId) {
    this.#replica = replica;
    this.#from = from;
    this.#scope = replica.scope;
    this.#wakeup = new Wakeup(replica.scope);
    this.#loggedAtMs = replica.scope.clock.monotonicMs();
  }

  stop(): void {
    if (this.#install?.isFinishing === false) this.#install.abandon();
  }

  /**
   * Called when the node `from` offers a snapshot while this node is already fetching one. If the current sender is another
   * node and has stopped answering, aborts the fetch. The next offer can then start a new fetch.
   */
  replaceBy(from: NodeId): void {
    const [{ clock }, silentMs] = [this.#scope, this.#replica.config.timings.electionMinMs];
    if (from === this.#from || this.#isReplaced || this.#askedAtMs === undefined) return;
    const waitedMs = clock.monotonicMs() - this.#askedAtMs;
    // Compute how long to wait for the current sender. It may be slow rather than dead, so wait `slowPieces` times as long
    // as its slowest answer took, and at least `silentMs`. If the last request to it has failed (`#isGone`), wait only
    // `silentMs`.
    const patienceMs = this.#isGone ? silentMs : Math.max(silentMs, slowPieces * this.#slowestMs);
    if (waitedMs < patienceMs) return;
    this.#isReplaced = true;
    this.#giveUp(lostReplyOf({ ok: false, reason: "unreachable", wasSent: true, text: replacedText }));
  }

  /**
   * Fetches and installs the snapshot. Resolves with an error text on failure, or with undefined if the snapshot was
   * installed or is no longer needed.
   */
  async run(): Promise<string | undefined> {
    const { driver, store, space, log, level, failed } = this.#replica;
    const opened = await this.#replyTo(this.#ask(adminCalls.openSnapshot, false));
    if (opened.kind === "failure") return textOf(opened);
    const head = opened.payload;
    const problem = problemOfFeatureLevel("the state of the cluster", head.level, level);
    if (problem !== undefined) {
      failed(problem);
      return problem.message;
    }
    if (this.#scope.isClosed || head.index <= driver.applied.index) return undefined;
    const [lacked, { freeBytes }] = [space.lackedSnapshot, space];
    // The snapshot's size is an overestimate, so only an attempt shows whether it fits on the disk. After an attempt that
    // ran out of space, retry only when the shortfall has shrunk.
    if (
      lacked !== undefined &&
      head.bytes > freeBytes &&
      head.bytes - freeBytes > 0.9 * (lacked.bytes - lacked.freeBytes)
    )
      return `the disk has no space for about ${head.bytes} bytes beside the present store`;
    log(
      "info",
      `Fetching the state after entry ${head.index}, about ${head.bytes} bytes, from ${this.#from}`,
    );
    allowFilesOf(head.level, store);
    this.#install = store.beginInstall({
      consumed: (bytes) => this.#consumed(bytes),
      installed: () => this.#installed(),
      refused: (error) => this.#refused(error),
    });
    try {
      const why = await this.#receive(head);
      return why ?? (await this.#finish(head));
    } finally {
      if (!this.#scope.isClosed && !this.#install.isFinishing) this.#install.abandon();
      space.lackedSnapshot =
        this.#refusal?.code === "NO_SPACE" ? { bytes: head.bytes, freeBytes } : undefined;
    }
  }

  /** Receives all pieces of the snapshot. Resolves with undefined on success, or with the reason for the failure. */
  async #receive(head: SnapshotHead): Promise<string | undefined> {
    const { clock } = this.#scope;
    for (let number = 0, window = 1; ; number++) {
      const startMs = clock.monotonicMs();
      const piece = await this.#piece(head.token, number, window);
      if (typeof piece === "string") return piece;
      // The store may have refused an earlier piece while this one was on its way.
      if (this.#refusal !== undefined) return this.#whyEnded();
      if (piece.rows.length > 0) {
        this.#crc = crc32(piece.rows, this.#crc);
        this.#receivedBytes += piece.rows.length;
        this.#waitingBytes += piece.rows.length;
        this.#install!.add(piece.rows);
      }
      if (piece.end !== undefined)
        return piece.end.crc === this.#crc ? undefined : "the checksum of the received rows is wrong";
      const isQuick = clock.monotonicMs() - startMs < quickPieceMs && piece.rows.length <= snapshotPieceBytes;
      window = isQuick ? snapshotPiecesAheadMax : 1;
      this.#logProgress(head);
      await this.#waitUntil(() => this.#waitingBytes < snapshotPiecesAheadMax * snapshotPieceBytes);
      const why = this.#whyEnded();
      if (why !== undefined) return why;
    }
  }

  async #finish(head: SnapshotHead): Promise<string | undefined> {
    const { driver, store, log } = this.#replica;
    await this.#waitUntil(() => this.#waitingBytes === 0);
    const why = this.#whyEnded();
    if (why !== undefined) return why;
    if (head.revision < store.sequence)
      return `the offered state has revision ${head.revision}, but this node already has revision ${store.sequence}`;
    // `beginInstall` returns false if this node has meanwhile caught up through the log, and no longer needs the snapshot.
    if (!driver.applier.beginInstall(head.index)) return undefined;
    this.#install!.finish({
      sequence: head.revision,
      applied: { index: head.index, term: head.term },
      historyFloor: head.historyFloor,
    });
    await this.#waitUntil(() => this.#isInstalled);
    if (this.#isInstalled)
      log("info", `Installed the state after entry ${head.index}: ${this.#receivedBytes} bytes of rows`);
    return this.#whyEnded();
  }

  /**
   * Requests one piece of the snapshot. Resolves with the piece, or with an error text. If no reply arrives, retries for up
   * to `snapshotIdleMsMax`. Later retries are useless: the sender closes a snapshot that nobody has read for that long.
   */
  async #piece(token: number, number: number, window: number): Promise<SnapshotPiece | string> {
    const { clock } = this.#scope;
    const untilMs = clock.monotonicMs() + snapshotIdleMsMax;
    for (let wanted = window; ; wanted = 1) {
      while (this.#ahead.length < wanted) {
        const next = number + this.#ahead.length;
        this.#ahead.push(this.#ask(adminCalls.readSnapshot, { token, number: next, scale: undefined }));
      }
      const reply = await this.#replyTo(this.#ahead.shift()!);
      if (reply.kind === "answer") return reply.payload;
      if (reply.lost === undefined) return textOf(reply);
      // Drop the pipelined requests too: the sender refuses later pieces if it never got the request for this one.
      this.#ahead = [];
      if (this.#isReplaced) return replacedText;
      if (clock.monotonicMs() > untilMs || !(await this.#scope.sleep(retryMs)))
        return "its source cannot be reached";
      if (this.#isReplaced) return replacedText;
    }
  }

  #ask<Request, Response>(
    call: AdminCall<Request, Response>,
    request: Request,
  ): Promise<AdminReply<Response>> {
    return this.#replica.peers.ask(this.#from, call, request, snapshotPieceMsMax);
  }

  /** Waits for a reply, unless `replaceBy` gives it up, and notes how long the sender took. */
  async #replyTo<Response>(request: Promise<AdminReply<Response>>): Promise<AdminReply<Response>> {
    const { clock } = this.#scope;
    this.#askedAtMs ??= clock.monotonicMs();
    const result = await new Promise<AdminReply<Response>>((resolve, reject) => {
      this.#giveUp = resolve;
      request.then(resolve, reject);
    });
    this.#isGone = result.kind === "failure" && result.lost !== undefined;
    if (this.#isGone) return result;
    this.#slowestMs = Math.max(this.#slowestMs, clock.monotonicMs() - this.#askedAtMs);
    this.#askedAtMs = undefined;
    return result;
  }

  #whyEnded(): string | undefined {
    return this.#scope.isClosed ? "this node is stopping" : this.#refusal?.message;
  }

  #consumed(bytes: number): void {
    this.#waitingBytes -= bytes;
    assert(this.#waitingBytes >= 0, "the store consumes only the rows that it was given");
    this.#wakeup.wake();
  }

  #installed(): void {
    this.#isInstalled = true;
    this.#replica.snapshotInstalled();
    this.#wakeup.wake();
  }

  #refused(error: KvraftError): void {
    this.#refusal = error;
    this.#replica.driver.applier.abandonInstall();
    this.#wakeup.wake();
  }

  #waitUntil(isSo: () => boolean): Promise<boolean> {
    return this.#wakeup.until(() => isSo() || this.#refusal !== undefined);
  }

  #logProgress(head: SnapshotHead): void {
    const nowMs = this.#scope.clock.monotonicMs();
    if (nowMs - this.#loggedAtMs < progressEveryMs) return;
    this.#loggedAtMs = nowMs;
    const percent = Math.min(99, Math.floor((100 * this.#receivedBytes) / Math.max(1, head.bytes)));
    this.#replica.log("info", `Fetched ${this.#receivedBytes} bytes of the state, about ${percent} %`);
  }
}

/**
 * Returns the text to log for a failed snapshot request. The sender's text for ErrLevelDB is replaced: its advice is about
 * the sender's data directory, and would be misread as being about this node's.
 */
function textOf({ code, text }: Failure): string {
  return code === "ErrLevelDB" ? "that member cannot read its own files, and its log says why" : text;
}
