import type { Bytes } from "../../lib/bytes.ts";
import { DecodeError } from "../../lib/codec.ts";
import { Queue } from "../../lib/queue.ts";
import { divergence, type SourceError } from "../../standby/source.ts";
import { type EtcdMembers, firstKey, hexOf } from "./etcd-members.ts";
import { type MemberLink, type MemberStream, RemoteError, unreadable } from "./member-link.ts";
import { revisionsIn, splitResponse, type WholeRevision } from "./revisions.ts";

/**
 * Above this, the watch stops reading. It is much, because etcd serves a watch that has fallen behind only 1,000 revisions
 * ten times a second, and reads all newer history each time.
 */
const queuedBytesMax = 32 * 1024 * 1024;

/** A watch of all keys at one member of etcd. */
export class KeyWatch {
  readonly link: MemberLink;
  readonly #members: EtcdMembers;
  readonly #wake: () => void;
  readonly #stream: MemberStream;
  readonly #queue = new Queue<Bytes>();
  #queuedBytes = 0;
  #reading: ReturnType<typeof revisionsIn> | undefined;
  #failure: SourceError | undefined;

  /** Calls `wake` when there is something to take. It asks for no fragments, whose cost in etcd is quadratic. */
  constructor(members: EtcdMembers, link: MemberLink, from: number, wake: () => void) {
    this.link = link;
    this.#members = members;
    this.#wake = wake;
    this.#stream = link.stream(
      "Watch",
      { createRequest: { key: firstKey, rangeEnd: firstKey, startRevision: from } },
      (bytes) => this.#received(bytes),
      (error) => this.#fail(error ?? new RemoteError({ kind: "broken", text: "it has ended the watch" })),
    );
  }

  get receivedBytes(): number {
    return this.#stream.exchange.receivedBytes;
  }

  get hasMore(): boolean {
    return this.#reading !== undefined || this.#queue.length > 0;
  }

  /** Whether the last `take` has ended within a response. */
  get isInResponse(): boolean {
    return this.#reading !== undefined;
  }

  /** Why nothing more will come. */
  get failure(): SourceError | undefined {
    return this.#failure;
  }

  /** Only while `hasMore`. Returns undefined after a step that has completed no revision. */
  take(): WholeRevision | undefined {
    if (this.#reading === undefined) {
      const events = this.#queue.shift();
      const wasFull = this.#queuedBytes > queuedBytesMax;
      this.#queuedBytes -= events.length;
      if (wasFull && this.#queuedBytes <= queuedBytesMax) this.#stream.exchange.resume();
      this.#reading = revisionsIn(events);
    }
    try {
      const { done, value } = this.#reading.next();
      if (!done) return value;
      this.#reading = undefined;
      return undefined;
    } catch (error) {
      const known = error instanceof DecodeError ? unreadable(error) : error;
      throw known instanceof RemoteError ? this.#members.failureOf(this.link, known) : known;
    }
  }

  close(): void {
    this.#stream.close();
  }

  #received(bytes: Bytes): void {
    try {
      const { head, events } = splitResponse(bytes);
      if (head.compactRevision > 0n)
        return this.#fail(
          divergence(
            `etcd has compacted its history up to revision ${head.compactRevision}, beyond the standby's`,
          ),
        );
      if (head.canceled)
        throw new RemoteError({ kind: "broken", text: `it has ended the watch: ${head.cancelReason}` });
      if (hexOf(head.header?.clusterId ?? 0n) !== this.link.clusterId)
        throw new RemoteError({ kind: "broken", text: "it has become another cluster" });
      if (events.length === 0) return;
      this.#queue.push(events);
      this.#queuedBytes += events.length;
      if (this.#queuedBytes > queuedBytesMax) this.#stream.exchange.pause();
      this.#wake();
    } catch (error) {
      if (!(error instanceof DecodeError || error instanceof RemoteError)) throw error;
      this.#fail(error instanceof DecodeError ? unreadable(error) : error);
    }
  }

  #fail(error: RemoteError | SourceError): void {
    this.#failure ??= error instanceof RemoteError ? this.#members.failureOf(this.link, error) : error;
    this.close();
    this.#wake();
  }
}
