import { encode } from "../../../etcd-format/wire/encode.ts";
import type { Message } from "../../../etcd-format/wire/messages.ts";
import type { Bytes } from "../../../lib/bytes.ts";
import type { Reservation } from "../../../rpc/memory/reservation.ts";
import type { MeteredSender } from "../../../service/activity/metered-request.ts";
import type { ClientConnection } from "../../../service/caller.ts";
import type { Watcher, WatchPage, WatchSink } from "../../../service/watch/watcher.ts";
import type { PageEvent } from "../../../wire/history/watch-messages.ts";
import type { Status } from "../../../wire/result-status.ts";
import type { Login } from "../../../wire/users/login.ts";
import type { GrpcCall } from "../call.ts";
import { type Batch, batchesOf, closingBatchOf } from "./event-batches.ts";
import type { WatchResponses } from "./watch-responses.ts";

/** The stream to which a watch belongs. */
export interface WatchResponder {
  readonly call: GrpcCall<"WatchResponse">;
  readonly responses: WatchResponses;
  began(watch: EtcdWatch): void;
  /** Called after each page. */
  moved(): void;
  failed(watch: EtcdWatch, status: Status, text: string): void;
}

/** Turns the pages of one watcher into responses. Unless it allows fragments, a response ends where a revision ends. */
export class EtcdWatch implements WatchSink {
  readonly id: bigint;
  readonly request: Message<"WatchCreateRequest">;
  readonly source: ClientConnection;
  readonly login: Login | undefined;
  /** A client resumes its watches when a halt ends their stream, and would do so for ever if they began again. */
  readonly isRefusedAfterHalt = true;
  watcher: Watcher | undefined;
  hasBegun = false;
  /** Whether no event was sent since this was last set. */
  isQuiet = true;
  readonly #owner: WatchResponder;
  readonly #from: number;
  readonly #encodedId: Bytes;
  #upTo = 0;
  /** Whether the client has got a part of a revision as a fragment, or `#unsent` has one. */
  #isInRevision = false;
  #openRevision = 0;
  readonly #unsent: Bytes[] = [];
  readonly #unsentMemory: Reservation;

  constructor(owner: WatchResponder, id: bigint, request: Message<"WatchCreateRequest">, from: number) {
    const { source, login } = owner.call;
    this.#owner = owner;
    this.id = id;
    this.request = request;
    this.#from = from;
    this.#encodedId = encode("WatchResponse", { watchId: id });
    this.source = source;
    this.login = login;
    this.#unsentMemory = source.memory.reserve();
  }

  get sender(): MeteredSender {
    return this.#owner.call;
  }

  /**
   * Whether the client has all events up to this member's applied revision, so that progress may be reported. False before
   * the watch's start revision: a client resumes from the reported revision, and would get unwanted events.
   */
  get isSynced(): boolean {
    const applied = this.#owner.call.db.appliedRevision;
    if (this.#isInRevision || applied < this.#from - 1) return false;
    return this.watcher?.isIdle === true || this.#upTo >= applied;
  }

  /** The revision after which the client may resume this watch. Undefined if a report of it would be wrong. */
  get position(): number | undefined {
    const { db } = this.#owner.call;
    if (this.watcher === undefined || !this.hasBegun || this.#isInRevision) return undefined;
    const revision = db.watches.sentUpTo(this.watcher);
    return revision <= db.knownRevision ? revision : undefined;
  }

  /** The gRPC stream has its own flow control, so the watch pauses only behind the fragments of another one. */
  get wantsNextPage(): boolean {
    return !this.#owner.responses.holds(this.id);
  }

  resume(): void {
    if (this.watcher !== undefined) this.#owner.call.db.watches.resume(this.watcher);
  }

  page(page: WatchPage): void {
    this.#upTo = page.upTo;
    if (!this.hasBegun) {
      this.hasBegun = true;
      return this.#owner.began(this);
    }
    const { call } = this.#owner;
    call.host.services.counter?.sentEvents(call, page.events);
    if (page.events.length > 0 || this.#isInRevision) this.#send(this.#withoutCompacted(page));
    this.#owner.moved();
  }

  progress(): void {}

  ended(status: Status, text: string): void {
    this.#owner.failed(this, status, text);
  }

  close(): void {
    if (this.watcher !== undefined) this.#owner.call.db.watches.close(this.watcher);
    this.watcher = undefined;
    this.#takeUnsent();
  }

  /** A watch from the compacted revision gets no previous values for it, even if this member still has them in its cache. */
  #withoutCompacted(page: WatchPage): WatchPage {
    const first = page.events[0]?.revision;
    if (first === undefined || first > this.#owner.call.db.compactRevision) return page;
    if (BigInt(first) !== this.request.startRevision) return page;
    const bare = (event: PageEvent) => (event.revision === first ? { ...event, previous: undefined } : event);
    return { ...page, events: page.events.map(bare) };
  }

  #send(page: WatchPage): void {
    const { call } = this.#owner;
    const batches = batchesOf(page, call, this.watcher?.bucket.watcherCount !== 1);
    this.isQuiet = false;
    const next = page.events[0]?.revision ?? page.upTo + 1;
    if (this.#isInRevision && next > this.#openRevision)
      this.#respond(closingBatchOf(this.#openRevision, call));
    for (const batch of batches) if (this.watcher !== undefined) this.#respond(batch);
  }

  #respond({ header, part, revision, isWhole }: Batch): void {
    const { call, responses } = this.#owner;
    this.#isInRevision = !isWhole;
    this.#openRevision = revision;
    const bytesMax = call.host.limits.clientBytes / 2;
    const isStreamFull = this.source.memory.bytes + part.length > bytesMax;
    // etcd's grpc-proxy never asks for fragments, and an error would silence the watchers of all its clients.
    if (isWhole || this.request.fragment || (isStreamFull && call.metadata.joinsFragments)) {
      const fields = isWhole ? this.#encodedId : call.encode({ watchId: this.id, fragment: true });
      const parts =
        this.#unsent.length === 0 ? [header, fields, part] : [header, fields, ...this.#takeUnsent(), part];
      return responses.sendEncoded(this.id, parts, !isWhole);
    }
    const isTooLarge = this.#unsentMemory.bytes + part.length > bytesMax;
    this.#unsent.push(part);
    this.#unsentMemory.resize(this.#unsentMemory.bytes + part.length);
    if (isTooLarge)
      this.ended(
        "ErrTooLarge",
        `revision ${revision} has more than ${bytesMax} bytes; allow fragments, or raise limits.clientBytes`,
      );
  }

  #takeUnsent(): Bytes[] {
    this.#unsentMemory.resize(0);
    return this.#unsent.splice(0);
  }
}
