import type { Bytes } from "../../lib/bytes.ts";
import { type ByteReader, ByteWriter } from "../../lib/codec.ts";
import type { Freshness } from "../../replica/freshness.ts";
import type { Connection } from "../../rpc/connection.ts";
import { frameKind } from "../../rpc/frame.ts";
import { method } from "../../rpc/method.ts";
import { encodeRefusal } from "../../rpc/reply.ts";
import { frameBodyBytesMax } from "../../rpc/wire-limits.ts";
import type { ActivityCounter } from "../../service/activity/activity-counter.ts";
import type { MeteredSender } from "../../service/activity/metered-request.ts";
import type { RefusalFacts } from "../../service/caller.ts";
import { eventPageBytes } from "../../service/watch/watch-limits.ts";
import type { Watcher, WatchSink } from "../../service/watch/watcher.ts";
import type { Watches } from "../../service/watch/watches.ts";
import {
  decodeOrders,
  type EventPage,
  encodeEventPage,
  noticeType,
  type WatchOrder,
} from "../../wire/history/watch-messages.ts";
import { type Status, statusNumber } from "../../wire/result-status.ts";
import type { Login } from "../../wire/users/login.ts";
import type { ConnectionInfo } from "./connection-info.ts";
import type { Replies, ReplyTo } from "./replies.ts";

export interface WatchRequestsOptions {
  readonly watches: Watches;
  readonly replies: Replies;
  readonly freshness: Pick<Freshness, "ageMs">;
  /**
   * Notes that `connection` has unsent output. The connection must then be flushed at the end of this event loop iteration.
   */
  readonly markDirty: (connection: Connection<ConnectionInfo>) => void;
}

/**
 * The state that all connections share:
 * - `encoded` caches each encoded page (batch) of events, so that a page for many connections is encoded only once.
 * - `unwritten` lists the connections whose last page must be written at the end of this iteration of the event loop.
 */
interface Shared {
  readonly encoded: WeakMap<EventPage, Bytes>;
  readonly unwritten: Set<Notices>;
}

/** Connects `Watches` to kvraft's wire protocol: decodes requests and encodes events (wire/history/watch-messages.ts). */
export class WatchRequests {
  readonly #options: WatchRequestsOptions;
  readonly #notices = new WeakMap<Connection<ConnectionInfo>, Notices>();
  readonly #shared: Shared = { encoded: new WeakMap(), unwritten: new Set() };

  constructor(options: WatchRequestsOptions) {
    this.#options = options;
  }

  /** Handles a watch request: a list of instructions such as "open watch 3". Throws DecodeError if it is malformed. */
  dispatch(replyTo: ReplyTo, reader: ByteReader): void {
    const { replies, freshness, markDirty } = this.#options;
    const { connection } = replyTo;
    const notices = this.#notices.get(connection) ?? new Notices(connection, this.#shared, markDirty);
    this.#notices.set(connection, notices);
    for (const order of decodeOrders(reader)) if (connection.isOpen) this.#carryOut(notices, order);
    const body = replies.beginRead(replyTo, "OK", { ageMs: freshness.ageMs });
    if (body === undefined) return;
    body.varint(++notices.requestCount);
    body.varint(notices.count);
    replies.end(replyTo);
  }

  /** Writes the buffered pages of events to their connections. Called at the end of each iteration of the event loop. */
  iterationEnds(): void {
    const { unwritten } = this.#shared;
    if (unwritten.size === 0) return;
    for (const notices of unwritten) notices.writePage();
    unwritten.clear();
  }

  #carryOut(notices: Notices, order: WatchOrder): void {
    const { watches } = this.#options;
    const { type, id } = order;
    // An unknown id is no error: the server may have ended the watch while this request was in flight.
    const watcher = notices.watchers.get(id);
    if (watcher !== undefined) {
      if (type === "resume") return watches.resume(watcher);
      if (type === "progress") return watches.askProgress(watcher);
      // "close" ends the watch. "open" with the same id replaces the watch. So close the old watch in both cases.
      watches.close(watcher);
      notices.watchers.delete(id);
    }
    if (type !== "open") return;
    const opened = watches.open(
      new NativeSink(notices, id, this.#options.replies.meter.activity),
      order.selection,
      order.from,
    );
    if (opened !== undefined) notices.watchers.set(id, opened);
  }
}

/**
 * Holds the watches of one connection, and sends their messages to the client. If consecutive messages for different watches
 * carry the same page (batch of events), the page is sent only once, with the ids of all these watches.
 */
class Notices {
  readonly connection: Connection<ConnectionInfo>;
  readonly watchers = new Map<number, Watcher>();
  /**
   * The number of watch messages sent (`count`) and of watch requests received (`requestCount`) on this connection. The
   * client compares both with its own counts to detect lost frames.
   */
  count = 0;
  requestCount = 0;
  readonly #shared: Shared;
  readonly #markDirty: WatchRequestsOptions["markDirty"];
  /**
   * An encoded page (batch of events) that has not been sent yet. `#ids` lists the watches that get this page, so that one
   * message serves all of them.
   */
  #page: Bytes | undefined;
  #ids: number[] = [];

  constructor(
    connection: Connection<ConnectionInfo>,
    shared: Shared,
    markDirty: WatchRequestsOptions["markDirty"],
  ) {
    this.connection = connection;
    this.#shared = shared;
    this.#markDirty = markDirty;
  }

  page(id: number, page: EventPage): void {
    const { encoded, unwritten } = this.#shared;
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
    // Write a large page of events now, because copying it is slow and should count against the time budget for watches
    // (`shareMs.watchers`). Smaller pages can wait for the end of this iteration, where that budget does not apply.
    if (bytes.length > 2 * eventPageBytes) this.writePage();
  }

  writePage(): void {
    const [page, ids] = [this.#page, this.#ids];
    if (page === undefined) return;
    this.#page = undefined;
    this.#ids = [];
    // If the page of events does not fit into one frame, send an error instead. The watch then stays paused until the client
    // closes it. Only one watch, `ids[0]`, needs the error: `this.page()` writes such a large page at once, so no second
    // watch is added to `ids`.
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
  readonly #activity: ActivityCounter;
  readonly protocol = "native";
  readonly client: MeteredSender["client"];

  constructor(notices: Notices, id: number, activity: ActivityCounter) {
    this.#activity = activity;
    this.client = notices.connection.socket;
    this.source = notices.connection;
    this.#notices = notices;
    this.#id = id;
  }

  /** A watch uses the latest login of its connection. To keep watching, a client logs in again before its token expires. */
  get login(): Login | undefined {
    return this.source.context?.login;
  }

  /** A connection without metrics belongs to the HTTP port, whose event streams are watches of its own client. */
  get sender(): MeteredSender {
    const { client, login, source } = this;
    return source.context?.series === undefined ? { protocol: "http", client, login } : this;
  }

  page(page: EventPage): void {
    if (this.source.context?.series !== undefined) this.#activity.sentEvents(this, page.events);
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

/** Errors that are specific to this node: the client may retry the watch on another node. */
const ofThisNode: ReadonlySet<Status> = new Set(["ErrWrongLeader", "ErrLevelDB", "ErrLevel"]);
/** The maximum size of the header of a message that carries a page of events to a single watch. */
const noticeHeadBytes = 18;
const tooLargeText = `An event has more than ${frameBodyBytesMax} bytes; watch without previous values`;
