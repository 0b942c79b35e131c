import { type Address, formatAddress } from "../../address/address.ts";
import { type Failure, isDenial, replyOf } from "../../api/call-reply.ts";
import type { Clock, Timer } from "../../env/clock.ts";
import { type ByteReader, ByteWriter, DecodeError } from "../../lib/codec.ts";
import type { ClientEnd } from "../../rpc/client-end.ts";
import { method } from "../../rpc/method.ts";
import type { CallResult } from "../../rpc/pending-calls.ts";
import { encodeRequestHead } from "../../rpc/request.ts";
import { encodeOrder, noticeType, ordersMax, type WatchOrder } from "../../wire/history/watch-messages.ts";
import type { ClientCore } from "../client-core.ts";
import { readEventPage, type UpdatePage } from "./watch-event.ts";

/** At this interval, in ms, the client checks the server that runs its watches: it asks how old the server's data is. */
const checkEveryMs = 500;
/**
 * If a server fails this many health checks in a row, the watches move to another server. A time limit would not work here:
 * if the client's own process is suspended for a while, even a healthy server would exceed it.
 */
const badChecksMax = 3;
/**
 * The client treats a server as unhealthy if the server reports that its data may be more than this many ms out of date.
 * Such a server has no leader, or is far behind.
 */
const ageMsMax = 1_000;
/** The timeout of a request, in ms. It is long, because on a slow network a large watch event can delay the reply. */
const requestMs = 120_000;
/**
 * At most this many requests may be waiting for a reply. At the limit, further watch commands (such as "open") are queued,
 * and are sent in batches when replies arrive.
 */
const requestsMax = 4;
/** The client packs several commands, such as "open a watch", into one request until the request has this many bytes. */
const requestBytes = 64 * 1024;

export type Notice =
  | { readonly type: "page"; readonly ids: readonly number[]; readonly page: UpdatePage }
  | { readonly type: "progress"; readonly id: number }
  | { readonly type: "end"; readonly id: number; readonly failure: Failure };

/** The server belongs to another cluster, or one side refuses the certificate of the other. */
export type RefusalKind = "cluster" | "certificate";

export interface WatchConnectionOwner {
  hasWatches(): boolean;
  notice(notice: Notice): void;
  /**
   * Called after each successful health check: the server answers, and is in contact with the leader. `isSettled` says that
   * it has answered all watch commands.
   */
  works(isSettled: boolean): void;
  /** Called when the connection has failed. The owner must then close it. */
  failed(reason: string, refusal?: RefusalKind): void;
  /** Called when the server has refused the login; the owner must close the connection. */
  denied(failure: Failure): void;
}

/**
 * The connection that carries all watches of a client. It never reconnects: after a failure, its owner creates a new one.
 */
export class WatchConnection {
  readonly #core: ClientCore;
  readonly #clock: Clock;
  readonly #end: ClientEnd;
  readonly #name: string;
  /** Receives the server's notifications and this connection's failures. Undefined after `close`. */
  #owner: WatchConnectionOwner | undefined;
  readonly #orders: WatchOrder[] = [];
  /** Counts of the messages sent and received on this connection, for detecting a lost or reordered one. */
  #requestCount = 0;
  #answerCount = 0;
  #noticeCount = 0;
  #isSendScheduled = false;
  #timer: Timer | undefined;
  #badChecks = 0;
  /** Whether the server's last answer reported that its data is at most `ageMsMax` ms out of date. */
  #isFresh = false;

  constructor(core: ClientCore, address: Address, owner: WatchConnectionOwner) {
    this.#core = core;
    this.#clock = core.env.clock;
    this.#owner = owner;
    this.#name = formatAddress(address);
    this.#end = core.endOf(address, {
      onFrame: (frame) => {
        if (frame.method === method.watchNotice) this.#noticed(frame.reader());
      },
      onLost: (text) => this.#owner?.failed(text),
      onDialFailed: ({ text, reply, kind }) => {
        if (kind === "credentials") this.#owner?.failed(text, "certificate");
        else this.#owner?.failed(text, reply?.code === "cluster" ? "cluster" : undefined);
      },
    });
    if (formatAddress(core.search.current.address) === this.#name)
      this.#end.onQuiet = () =>
        core.successors.begin(this.#end, () => this.#owner?.failed(`${this.#name} does not lead any more`));
  }

  /** Queues a watch command. The queued commands are sent together at the end of this iteration of the event loop. */
  order(order: WatchOrder): void {
    this.#orders.push(order);
    this.#timer ??= this.#clock.after(checkEveryMs, this.#check);
    if (this.#isSendScheduled) return;
    this.#isSendScheduled = true;
    this.#clock.soon(() => {
      this.#isSendScheduled = false;
      this.#sendOrders();
    });
  }

  /** Begins the health checks also if no watch has a command, because each waits for the application to read it. */
  probe(): void {
    if (this.#timer !== undefined) return;
    this.#timer = this.#clock.after(checkEveryMs, this.#check);
    this.#request();
  }

  /** Updates the client's list of servers if a new member list has arrived. The server may send one at any time. */
  learnMembers(): void {
    this.#core.search.heard(this.#end);
  }

  close(): Promise<void> {
    this.#owner = undefined;
    this.#timer?.cancel();
    return this.#end.close();
  }

  #sendOrders(): void {
    while (
      this.#owner !== undefined &&
      this.#orders.length > 0 &&
      this.#requestCount - this.#answerCount < requestsMax
    )
      this.#request();
  }

  #request(): void {
    const writer = new ByteWriter();
    encodeRequestHead(writer, requestMs);
    const most = Math.min(this.#orders.length, ordersMax);
    let count = 0;
    while (count < most && writer.length < requestBytes) encodeOrder(writer, this.#orders[count++]!);
    this.#orders.splice(0, count);
    const number = ++this.#requestCount;
    void this.#end
      .call(method.watch, (body) => body.raw(writer.view()), requestMs)
      .then((result) => this.#answered(number, result));
  }

  #noticed(message: ByteReader): void {
    if (message.varint() !== ++this.#noticeCount) this.#missed();
    else this.#owner?.notice(readNotice(message));
  }

  #missed(): void {
    this.#owner?.failed(`A message to or from ${this.#name} is missing or out of order`);
  }

  #answered(number: number, result: CallResult): void {
    if (this.#owner === undefined) return;
    this.learnMembers();
    const reply = replyOf(result, {
      read: (payload) => ({ requests: payload.varint(), notices: payload.varint() }),
    });
    if (reply.kind === "failure") {
      if (isDenial(reply)) return this.#owner.denied(reply);
      return this.#owner.failed(reply.text);
    }
    if (reply.status !== "OK" || number !== ++this.#answerCount) return this.#missed();
    if (reply.payload.requests !== number || reply.payload.notices > this.#noticeCount) return this.#missed();
    this.#isFresh = typeof reply.ageMs === "number" && reply.ageMs <= ageMsMax;
    this.#sendOrders();
  }

  readonly #check = (): void => {
    this.#timer = undefined;
    if (!this.#owner?.hasWatches()) return;
    this.#timer = this.#clock.after(checkEveryMs, this.#check);
    // Skip the health check while the connection is being set up. The connection attempt has its own timeout.
    if (!this.#end.isConnected) return;
    const { isReady } = this.#end;
    this.#badChecks = isReady && this.#isFresh ? 0 : this.#badChecks + 1;
    if (this.#badChecks === badChecksMax) {
      const problem = isReady ? "has no leader, or is far behind the leader" : "does not answer";
      return this.#owner.failed(`${this.#name} ${problem}`);
    }
    const isSettled = this.#orders.length === 0 && this.#answerCount === this.#requestCount;
    this.#request();
    if (this.#badChecks === 0) this.#owner.works(isSettled);
  };
}

/** Decodes a message that the server pushes to watches: events, progress, or the end of a watch. Throws DecodeError. */
export function readNotice(reader: ByteReader): Notice {
  const type = reader.u8();
  if (type === noticeType.page) {
    const ids: number[] = [];
    for (let count = reader.varint(); count > 0; count--) ids.push(reader.varint());
    return { type: "page", ids, page: readEventPage(reader) };
  }
  if (type === noticeType.progress) return { type: "progress", id: reader.varint() };
  if (type !== noticeType.end) throw new DecodeError(`a notice has the unknown type ${type}`);
  const id = reader.varint();
  const failure = replyOf({ ok: true, body: reader.rest() }, { read: () => undefined });
  if (failure.kind !== "failure") throw new DecodeError("a watch ends without a reason");
  return { type: "end", id, failure };
}
