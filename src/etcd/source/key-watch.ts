import type { Bytes } from "../../lib/bytes.ts";
import { DecodeError } from "../../lib/codec.ts";
import { KvraftError } from "../../lib/error.ts";
import { divergence, SourceError } from "../../standby/source.ts";
import { ResponseQueue } from "./catch-up/response-queue.ts";
import { isFarBehind } from "./catch-up/watch-cost.ts";
import { type EtcdMembers, firstKey, hexOf, revisionOf } from "./etcd-members.ts";
import { type MemberLink, type MemberStream, RemoteError, unreadable } from "./member-link.ts";
import { firstRevisionIn, revisionsIn, splitResponse, type WholeRevision } from "./revisions.ts";
import type { ScratchPlace } from "./scratch-files.ts";

/** A larger response is not read into memory. */
const responseBytesMax = 64 * 1024 * 1024;

/** The revisions of etcd from one on, in order. */
export interface RevisionStream {
  readonly link: MemberLink;
  readonly receivedBytes: number;
  /** Whether it is silent for a reason of its own, and watches over its own time. */
  readonly isPreparing: boolean;
  readonly hasMore: boolean;
  /** Whether the last `take` has ended within a long piece of work. */
  readonly isBusy: boolean;
  /** Why nothing more will come. */
  readonly failure: SourceError | undefined;
  /** Whether it has failed only because etcd had more than it could take. */
  readonly isOverrun: boolean;
  /** Only while `hasMore`. Returns undefined after a step that has completed no revision. Throws a SourceError. */
  take(): WholeRevision | undefined;
  /** What has arrived can still be taken. */
  stop(): void;
  close(): void;
}

/** A watch of all keys at one member of etcd. It is never paused, because a watch that is behind is what costs etcd. */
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
   * Calls `wake` when there is something to take, and `overran` if another watch from there would be too expensive. It asks
   * for no fragments, whose cost in etcd is quadratic.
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
