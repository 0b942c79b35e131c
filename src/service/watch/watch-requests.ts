import {
  decodeOrders,
  type EventPage,
  encodeEventPage,
  noticeType,
  type WatchOrder,
} from "../../kv/history/watch-messages.ts";
import { type Status, statusNumber } from "../../kv/result-status.ts";
import type { Bytes } from "../../lib/bytes.ts";
import { type ByteReader, ByteWriter } from "../../lib/codec.ts";
import type { Freshness } from "../../replica/freshness.ts";
import type { Connection } from "../../rpc/connection.ts";
import { frameKind } from "../../rpc/frame.ts";
import { method } from "../../rpc/method.ts";
import { encodeRefusal } from "../../rpc/reply.ts";
import { frameBodyBytesMax } from "../../rpc/wire-limits.ts";
import type { RefusalFacts } from "../caller.ts";
import type { ConnectionInfo } from "../connection-info.ts";
import type { Replies, ReplyTo } from "../replies.ts";
import { eventPageBytes } from "./watch-limits.ts";
import type { Watcher, WatchSink } from "./watcher.ts";
import type { Watches } from "./watches.ts";

export interface WatchRequestsOptions {
  readonly watches: Watches;
  readonly replies: Replies;
  readonly freshness: Pick<Freshness, "ageMs">;
  /** Called when the connection has a new notice. The notice is sent at the end of this turn of the event loop. */
  readonly markDirty: (connection: Connection<ConnectionInfo>) => void;
}

/** What the connections share in one turn of the event loop. */
interface Turn {
  readonly encoded: Map<EventPage, Bytes>;
  readonly unwritten: Set<Notices>;
}

/** The adapter of the native protocol for watches. kv/history/watch-messages.ts describes the bytes. */
export class WatchRequests {
  readonly #options: WatchRequestsOptions;
  readonly #notices = new WeakMap<Connection<ConnectionInfo>, Notices>();
  readonly #turn: Turn = { encoded: new Map(), unwritten: new Set() };

  constructor(options: WatchRequestsOptions) {
    this.#options = options;
  }

  /** Carries out the orders of a request. Returns false for a request of another method. Throws DecodeError. */
  dispatch(replyTo: ReplyTo, reader: ByteReader): boolean {
    if (replyTo.method !== method.watch) return false;
    const { replies, freshness, markDirty } = this.#options;
    const { connection } = replyTo;
    const notices = this.#notices.get(connection) ?? new Notices(connection, this.#turn, markDirty);
    this.#notices.set(connection, notices);
    for (const order of decodeOrders(reader)) if (connection.isOpen) this.#carryOut(notices, order);
    const body = replies.beginRead(replyTo, "OK", freshness.ageMs);
    if (body === undefined) return true;
    body.varint(++notices.requestCount);
    body.varint(notices.count);
    replies.end(replyTo);
    return true;
  }

  /** Writes the pages of this turn of the event loop to their connections. */
  turnEnds(): void {
    const { encoded, unwritten } = this.#turn;
    if (unwritten.size === 0) return;
    for (const notices of unwritten) notices.writePage();
    unwritten.clear();
    encoded.clear();
  }

  #carryOut(notices: Notices, order: WatchOrder): void {
    const { watches } = this.#options;
    const { type, id } = order;
    // The watch may have ended while the order was on its way.
    const watcher = notices.watchers.get(id);
    if (watcher !== undefined) {
      if (type === "resume") return watches.resume(watcher);
      if (type === "progress") return watches.askProgress(watcher);
      // A watch that is opened with a used id replaces the old watch.
      watches.close(watcher);
      notices.watchers.delete(id);
    }
    if (type !== "open") return;
    const opened = watches.open(new NativeSink(notices, id), order.selection, order.from);
    if (opened !== undefined) notices.watchers.set(id, opened);
  }
}

/** The watches of one connection, and the notices to them. Watches that get the same page in a row share one notice. */
class Notices {
  readonly connection: Connection<ConnectionInfo>;
  readonly watchers = new Map<number, Watcher>();
  /** The numbers of notices and of requests so far. */
  count = 0;
  requestCount = 0;
  readonly #turn: Turn;
  readonly #markDirty: WatchRequestsOptions["markDirty"];
  /** The last page, which is not written yet, and the watches that get it. */
  #page: Bytes | undefined;
  #ids: number[] = [];

  constructor(
    connection: Connection<ConnectionInfo>,
    turn: Turn,
    markDirty: WatchRequestsOptions["markDirty"],
  ) {
    this.connection = connection;
    this.#turn = turn;
    this.#markDirty = markDirty;
  }

  page(id: number, page: EventPage): void {
    const { encoded, unwritten } = this.#turn;
    let bytes = encoded.get(page);
    if (bytes === undefined) {
      const writer = new ByteWriter();
      encodeEventPage(writer, page);
      bytes = writer.view();
      encoded.set(page, bytes);
    }
    if (bytes !== this.#page) this.writePage();
    this.#page = bytes;
    this.#ids.push(id);
    unwritten.add(this);
    // The copy of a large value takes time. So it is made now, within the time limit for watches.
    if (bytes.length > 2 * eventPageBytes) this.writePage();
  }

  writePage(): void {
    const [page, ids] = [this.#page, this.#ids];
    if (page === undefined) return;
    this.#page = undefined;
    this.#ids = [];
    // Only a page for a single watch can be this large. The watch stays paused until the client closes it.
    if (page.length + noticeHeadBytes > frameBodyBytesMax)
      return this.end(ids[0]!, "ErrTooLarge", tooLargeText);
    const body = this.#begin(noticeType.page, ids.length);
    if (body === undefined) return;
    for (const id of ids) body.varint(id);
    body.raw(page);
    this.connection.end();
  }

  progress(id: number): void {
    this.writePage();
    if (this.#begin(noticeType.progress, id) !== undefined) this.connection.end();
  }

  end(id: number, status: Status, text: string, oldestRevision?: number): void {
    this.writePage();
    const body = this.#begin(noticeType.end, id);
    if (body === undefined) return;
    const refusal = { retryable: ofThisNode.has(status), wasProposed: false, leader: "", text };
    encodeRefusal(
      body,
      statusNumber(status),
      oldestRevision === undefined ? refusal : { ...refusal, oldestRevision },
    );
    this.connection.end();
  }

  #begin(type: number, number: number): ByteWriter | undefined {
    const body = this.connection.begin(frameKind.message, method.watchNotice, 0);
    body?.varint(++this.count);
    body?.u8(type);
    body?.varint(number);
    this.#markDirty(this.connection);
    return body;
  }
}

class NativeSink implements WatchSink {
  readonly source: Connection<ConnectionInfo>;
  readonly #notices: Notices;
  readonly #id: number;

  constructor(notices: Notices, id: number) {
    this.source = notices.connection;
    this.#notices = notices;
    this.#id = id;
  }

  page(page: EventPage): void {
    this.#notices.page(this.#id, page);
  }

  progress(): void {
    this.#notices.progress(this.#id);
  }

  ended(status: Status, text: string, facts?: RefusalFacts): void {
    this.#notices.watchers.delete(this.#id);
    this.#notices.end(this.#id, status, text, facts?.oldestRevision);
  }
}

/** After these statuses, another node may be able to continue the watch. */
const ofThisNode: ReadonlySet<Status> = new Set(["ErrWrongLeader", "ErrLevelDB", "ErrLevel"]);
/** The most bytes before the page in a notice for one watch. */
const noticeHeadBytes = 18;
const tooLargeText = `An event has more than ${frameBodyBytesMax} bytes; watch without previous values`;
