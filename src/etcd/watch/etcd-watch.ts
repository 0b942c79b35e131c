import type { EventPage, PageEvent } from "../../kv/history/watch-messages.ts";
import type { Status } from "../../kv/result-status.ts";
import type { Login } from "../../kv/users/login.ts";
import type { RefusalFacts, Source } from "../../service/caller.ts";
import type { Watcher, WatchSink } from "../../service/watch/watcher.ts";
import type { Call, Part } from "../call.ts";
import { keyValueOf } from "../kv/translation.ts";
import type { Draft, Message } from "../wire/messages.ts";

/** The stream to which a watch belongs. */
export interface WatchOwner {
  readonly call: Call<"WatchResponse">;
  began(watch: EtcdWatch): void;
  /** Called after each page. */
  moved(): void;
  failed(watch: EtcdWatch, status: Status, text: string, facts?: RefusalFacts): void;
}

/** Watches with the same selection get the same page, which is encoded once. */
const encodedPages = { protobuf: new WeakMap<EventPage, Part>(), json: new WeakMap<EventPage, Part>() };

/** Turns the pages of one watcher into responses. Unless it allows fragments, a response ends where a revision ends. */
export class EtcdWatch implements WatchSink {
  readonly id: bigint;
  readonly request: Message<"WatchCreateRequest">;
  readonly source: Source;
  readonly login: Login | undefined;
  watcher: Watcher | undefined;
  hasBegun = false;
  /** Whether no event was sent since this was last set. */
  isQuiet = true;
  readonly #owner: WatchOwner;
  #upTo = 0;
  /** Whether the client has got a part of a revision as a fragment, or `#unsent` has one. */
  #isInRevision = false;
  #openRevision = 0;
  readonly #unsent: Part[] = [];
  #unsentBytes = 0;

  constructor(owner: WatchOwner, id: bigint, request: Message<"WatchCreateRequest">) {
    const { source, login } = owner.call;
    this.#owner = owner;
    this.id = id;
    this.request = request;
    this.source = source;
    // An open watch of etcd outlives its token.
    this.login = login && { ...login, expiresMs: undefined };
  }

  /** Whether the client has all events up to the revision that this member has applied. */
  get isSynced(): boolean {
    return (
      !this.#isInRevision &&
      (this.watcher?.isIdle === true || this.#upTo >= this.#owner.call.db.appliedRevision)
    );
  }

  page(page: EventPage): void {
    const { call } = this.#owner;
    this.#upTo = page.upTo;
    if (!this.hasBegun) {
      this.hasBegun = true;
      return this.#owner.began(this);
    }
    if (page.events.length > 0 || this.#isInRevision) this.#send(this.#withoutCompacted(page));
    // A sink must not call the service while it takes a page.
    if (page.events.length > 0)
      void Promise.resolve().then(() => this.watcher && call.db.watches.resume(this.watcher));
    this.#owner.moved();
  }

  progress(): void {}

  ended(status: Status, text: string, facts?: RefusalFacts): void {
    this.#owner.failed(this, status, text, facts);
  }

  close(): void {
    if (this.watcher !== undefined) this.#owner.call.db.watches.close(this.watcher);
    this.watcher = undefined;
    this.#takeUnsent();
  }

  /** A watch from the compacted revision gets no previous values for it, even if this member still has them in its cache. */
  #withoutCompacted(page: EventPage): EventPage {
    const first = page.events[0]?.revision;
    if (first === undefined || first > this.#owner.call.db.compactRevision) return page;
    if (BigInt(first) !== this.request.startRevision) return page;
    const bare = (event: PageEvent) => (event.revision === first ? { ...event, previous: undefined } : event);
    return { ...page, events: page.events.map(bare) };
  }

  #send(page: EventPage): void {
    const { call } = this.#owner;
    const { events, upTo } = page;
    const wholeCount = events.findLastIndex(({ revision }) => revision <= upTo) + 1;
    const endsRevision = this.#isInRevision && upTo >= this.#openRevision;
    this.isQuiet = false;
    if (wholeCount > 0 || endsRevision) {
      const whole =
        wholeCount === events.length ? this.#shared(page) : this.#encode(events.slice(0, wholeCount));
      this.#respond([...this.#takeUnsent(), whole], upTo, false);
      this.#isInRevision = false;
    }
    if (wholeCount === events.length) return;
    this.#isInRevision = true;
    this.#openRevision = upTo + 1;
    const part = this.#encode(events.slice(wholeCount));
    if (this.request.fragment) return this.#respond([part], upTo + 1, true);
    this.#unsent.push(part);
    this.#unsentBytes += part.bytes;
    call.source.hold(part.bytes);
  }

  #respond(parts: readonly Part[], revision: number, fragment: boolean): void {
    const { call } = this.#owner;
    try {
      for (const part of parts) call.keep(part);
      call.send({ header: call.header(revision), watchId: this.id, fragment });
    } catch (error) {
      void Promise.resolve().then(() => call.fail(error));
    }
  }

  #takeUnsent(): Part[] {
    this.source.hold(-this.#unsentBytes);
    this.#unsentBytes = 0;
    return this.#unsent.splice(0);
  }

  #shared(page: EventPage): Part {
    const pages = encodedPages[this.#owner.call.format];
    const part = pages.get(page) ?? this.#encode(page.events);
    pages.set(page, part);
    return part;
  }

  #encode(events: readonly PageEvent[]): Part {
    return this.#owner.call.encode({ events: events.map(eventOf) });
  }
}

function eventOf({ key, revision, record, previous }: PageEvent): Draft<"Event"> {
  const prevKv = previous && keyValueOf(key, previous);
  return record === undefined
    ? { type: 1, kv: { key, modRevision: BigInt(revision) }, prevKv }
    : { kv: keyValueOf(key, record), prevKv };
}
