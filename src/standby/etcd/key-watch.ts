import type { Bytes } from "../../lib/bytes.ts";
import { DecodeError } from "../../lib/codec.ts";
import { KvraftError } from "../../lib/error.ts";
import { divergence, SourceError } from "../source.ts";
import { ResponseQueue } from "./catch-up/response-queue.ts";
import { isFarBehind } from "./catch-up/watch-cost.ts";
import { type EtcdMembers, firstKey, hexOf, revisionOf } from "./etcd-members.ts";
import { type MemberLink, type MemberStream, RemoteError, unreadable } from "./member-link.ts";
import { firstRevisionIn, revisionsIn, splitResponse, type WholeRevision } from "./revisions.ts";
import type { ScratchPlace } from "./scratch-files.ts";

/** The largest watch response that is read into memory. */
const responseBytesMax = 64 * 1024 * 1024;

/** The revisions of etcd in order, from a given revision on. */
export interface RevisionStream {
  readonly link: MemberLink;
  readonly receivedBytes: number;
  /** Whether the stream is still measuring or fetching its backlog. Meanwhile the stream enforces its own timeouts. */
  readonly isPreparing: boolean;
  readonly hasMore: boolean;
  /** Whether the last `take` stopped in the middle of a response or a snapshot. */
  readonly isBusy: boolean;
  /** The error that has ended the stream. */
  readonly failure: SourceError | undefined;
  /** Whether the stream has failed only because etcd had more changes than the stream could take. */
  readonly isOverrun: boolean;
  /** Takes the next revision while `hasMore`. Returns undefined if this step has completed none. Throws a SourceError. */
  take(): WholeRevision | undefined;
  /** Stops receiving. The revisions that have arrived can still be taken. */
  stop(): void;
  close(): void;
}

/** A watch of all keys at one member of etcd. The watch is never paused, because a lagging watch is expensive for etcd. */
export class KeyWatch implements RevisionStream {
  readonly link: MemberLink;
  readonly isPreparing = false;
  failure: SourceError | undefined;
  isOverrun = false;
  readonly #members: EtcdMembers;
  readonly #wake: () => void;
  readonly #overran: () => void;
  readonly #stream: MemberStream;
  readonly #queue: ResponseQueue;
  #reading: ReturnType<typeof revisionsIn> | undefined;

  /**
   * Calls `wake` when there is a revision to take, and `overran` if another watch from the same revision would be too
   * expensive. The watch does not ask for fragmented responses, whose cost in etcd is quadratic.
   */
  constructor(
    members: EtcdMembers,
    place: ScratchPlace,
    link: MemberLink,
    from: number,
    wake: () => void,
    overran: () => void,
  ) {
    this.link = link;
    this.#members = members;
    this.#wake = wake;
    this.#overran = overran;
    this.#queue = new ResponseQueue(place);
    this.#stream = link.stream(
      "Watch",
      { createRequest: { key: firstKey, rangeEnd: firstKey, startRevision: from } },
      (bytes) => this.#received(bytes),
      (error) => {
        if (error?.isOversized) this.#overrun(true);
        else this.#fail(error ?? new RemoteError({ kind: "broken", text: "it has ended the watch" }));
      },
      responseBytesMax,
    );
  }

  get receivedBytes(): number {
    return this.#stream.exchange.receivedBytes;
  }

  get hasMore(): boolean {
    return this.#reading !== undefined || this.#queue.length > 0;
  }

  get isBusy(): boolean {
    return this.#reading !== undefined;
  }

  take(): WholeRevision | undefined {
    try {
      this.#reading ??= revisionsIn(this.#queue.shift());
      const { done, value } = this.#reading.next();
      if (!done) return value;
      this.#reading = undefined;
      return undefined;
    } catch (error) {
      if (error instanceof KvraftError) throw new SourceError("halted", error.message);
      const known = error instanceof DecodeError ? unreadable(error) : error;
      throw known instanceof RemoteError ? this.#members.failureOf(this.link, known) : known;
    }
  }

  stop(): void {
    this.#stream.close();
  }

  close(): void {
    this.stop();
    this.#queue.close();
    this.#reading = undefined;
  }

  #received(bytes: Bytes): void {
    try {
      const { head, events } = splitResponse(bytes);
      if (head.compactRevision > 0n) return this.#fail(compactedBeyond(Number(head.compactRevision)));
      if (head.canceled)
        throw new RemoteError({ kind: "broken", text: `it has ended the watch: ${head.cancelReason}` });
      if (hexOf(head.header?.clusterId ?? 0n) !== this.link.clusterId)
        throw new RemoteError({ kind: "broken", text: "it has become another cluster" });
      if (events.length === 0) return;
      const isBehind = isFarBehind(revisionOf(head) - firstRevisionIn(events), events.length);
      if (!this.#queue.push(events) || isBehind) this.#overrun(isBehind);
      this.#wake();
    } catch (error) {
      if (!(error instanceof DecodeError || error instanceof RemoteError)) throw error;
      this.#fail(error instanceof DecodeError ? unreadable(error) : error);
    }
  }

  #overrun(isExpensive: boolean): void {
    this.isOverrun = true;
    if (isExpensive) this.#overran();
    this.#fail(new RemoteError({ kind: "broken", text: "its watch has fallen too far behind" }));
  }

  #fail(error: RemoteError | SourceError): void {
    this.failure ??= error instanceof RemoteError ? this.#members.failureOf(this.link, error) : error;
    this.stop();
    this.#wake();
  }
}

export function compactedBeyond(revision: number): SourceError {
  return divergence(`etcd has compacted its history up to revision ${revision}, beyond the standby's`);
}
