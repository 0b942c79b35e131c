/**
 * The wire format of watches. A client sends commands (`WatchOrder`) with the RPC method Watch. The server pushes notices
 * with the method WatchNotice. The client chooses each watch's id, which is valid only on that connection.
 *
 *     request   := head (rpc/request.ts), command*
 *     answer    := requests varint, notices varint         the reply's header says how stale the server's data is
 *     command   := 0 (open), id varint, from varint, selection
 *                | 1 (resume), id varint                   allows the server to send the next page with events
 *                | 2 (progress), id varint                 asks which revision the watch has reached
 *                | 3 (close), id varint
 *     selection := flags u8 (1 put, 2 delete, 4 expired, 8 with previous records, 16 with origins), range (key-range.ts)
 *
 *     notice    := number varint, content
 *     content   := 0 (page), count varint, id varint * count, upTo varint, event*
 *                | 1 (progress), id varint                 follows the page that answers the command `progress`
 *                | 2 (end), id varint, status u8, refusal (rpc/reply.ts)
 *     event     := kind u8 (0 put, 1 delete, 2 expired; + 8 with a previous record; + 16 with an origin), revision varint,
 *                  key bytes, [record], [previous record]  (key-record.ts); only a put has a record
 *                  [origin] (origin.ts)
 *
 * A watch starts at the revision `from`. A page is a batch of events. After a page, the watch has all its events up to and
 * including the revision `upTo` (see `EventPage`). If several watches get the same page, one notice lists all their ids. The
 * first page of a watch has no events.
 *
 * The notices of a connection are numbered from 1. An answer reports how many requests the server has received on the
 * connection, and how many notices it has sent. If the client's own counts differ, a frame was lost or repeated, and the
 * client reopens its watches on a new connection.
 *
 * Examples: the command below opens watch 1 for all changes of keys that begin with "a", from revision 5 on. The content
 * below is a page which reports that revision 7 deleted "ab".
 *
 *     command 00 01 05 07 01 61 01 01 62
 *     content 00 01 01 07 01 07 02 61 62
 */
import type { Bytes } from "../../lib/bytes.ts";
import { type ByteReader, type ByteWriter, DecodeError } from "../../lib/codec.ts";
import { decodeRange, encodeRange, type KeyRange } from "../key-range.ts";
import { decodeKeyRecord, encodeKeyRecord, type KeyRecord } from "../key-record.ts";
import { type EventKind, eventKinds } from "./event.ts";
import { type ChangeOrigin, decodeOrigin, encodeOrigin } from "./origin.ts";

/** The events that a watch wants. */
export interface Selection {
  readonly range: KeyRange;
  readonly kinds: readonly EventKind[];
  /** Whether each event includes the key's record from before the change. */
  readonly withPrevious: boolean;
  /**
   * Whether an event comes without its previous record when that is compacted. Otherwise the watch ends with ErrCompacted.
   */
  readonly mayLackPrevious?: boolean;
  /** Whether each event has its time and its user. */
  readonly withOrigins?: true;
}

export type WatchOrder =
  | { readonly type: "open"; readonly id: number; readonly from: number; readonly selection: Selection }
  | { readonly type: "resume" | "progress" | "close"; readonly id: number };

/** One change of a key. `record` is the key's record after the change, and `previous` is its record before the change. */
export interface PageEvent {
  readonly kind: EventKind;
  readonly revision: number;
  readonly key: Bytes;
  readonly record: KeyRecord | undefined;
  readonly previous: KeyRecord | undefined;
  readonly origin?: ChangeOrigin;
}

export interface EventPage {
  readonly events: readonly PageEvent[];
  /**
   * With this page, the watch has received all its events up to and including revision `upTo`. The page may also hold the
   * first events of a newer revision that did not fit completely. The rest of them follow on the next page.
   */
  readonly upTo: number;
}

export const noticeType = { page: 0, progress: 1, end: 2 } as const;
/**
 * The maximum number of watch commands (open, resume, progress, close) in one request. Handling this many commands blocks
 * the server for about 1 ms.
 */
export const ordersMax = 512;
/** The maximum number of watches per connection. It keeps one client from taking all the watches that a server allows. */
export const clientWatchesMax = 20_000;

/** Returns the error message for a new watch that exceeds the limit of `most` watches. */
export function tooManyWatchesText(owner: "client" | "server", most: number): string {
  return `The ${owner} has ${most} watches, and may not have more; close some, or watch a prefix instead of many keys`;
}

const orderTypes = ["open", "resume", "progress", "close"] as const;
const previousFlag = 8;
const originFlag = 16;

export function encodeOrder(writer: ByteWriter, order: WatchOrder): void {
  writer.u8(orderTypes.indexOf(order.type));
  writer.varint(order.id);
  if (order.type !== "open") return;
  const { range, kinds, withPrevious, withOrigins } = order.selection;
  const extras = (withPrevious ? previousFlag : 0) | (withOrigins ? originFlag : 0);
  writer.varint(order.from);
  writer.u8(kinds.reduce((flags, kind) => flags | (1 << eventKinds.indexOf(kind)), extras));
  encodeRange(writer, range);
}

/**
 * Decodes a client's watch commands, such as "open" or "close", until the end of `reader`. The returned keys share memory
 * with `reader`. Throws DecodeError.
 */
export function decodeOrders(reader: ByteReader): WatchOrder[] {
  const orders: WatchOrder[] = [];
  while (reader.remaining > 0) {
    if (orders.length === ordersMax) throw new DecodeError(`it has more than ${ordersMax} watch requests`);
    const number = reader.u8();
    const type = orderTypes[number];
    if (type === undefined) throw new DecodeError(`a watch request has the unknown type ${number}`);
    const id = reader.varint();
    if (type === "open") orders.push({ type, id, from: reader.varint(), selection: decodeSelection(reader) });
    else orders.push({ type, id });
  }
  return orders;
}

function decodeSelection(reader: ByteReader): Selection {
  const flags = reader.u8();
  if (flags >= 2 * originFlag) throw new DecodeError(`a watch has the unknown flags ${flags}`);
  const kinds = eventKinds.filter((_, bit) => (flags & (1 << bit)) !== 0);
  const withPrevious = (flags & previousFlag) !== 0;
  return {
    kinds,
    withPrevious,
    range: decodeRange(reader),
    ...(flags >= originFlag && { withOrigins: true }),
  };
}

/** Encodes a page of events for a watch. The caller writes the notice type and the watch ids before it. */
export function encodeEventPage(writer: ByteWriter, { upTo, events }: EventPage): void {
  writer.varint(upTo);
  for (const { kind, revision, key, record, previous, origin } of events) {
    writer.u8(
      eventKinds.indexOf(kind) |
        (previous === undefined ? 0 : previousFlag) |
        (origin === undefined ? 0 : originFlag),
    );
    writer.varint(revision);
    writer.bytes(key);
    if (record !== undefined) encodeKeyRecord(writer, record);
    if (previous !== undefined) encodeKeyRecord(writer, previous);
    if (origin !== undefined) encodeOrigin(writer, origin);
  }
}

/**
 * Decodes the rest of `reader` as a page of events. Keys and values are parts of the encoded bytes, not copies. Throws
 * DecodeError.
 */
export function decodeEventPage(reader: ByteReader): EventPage {
  const upTo = reader.varint();
  const events: PageEvent[] = [];
  while (reader.remaining > 0) {
    const number = reader.u8();
    const kind = eventKinds[number & ~(previousFlag | originFlag)];
    if (kind === undefined) throw new DecodeError(`an event has the unknown kind ${number}`);
    const revision = reader.varint();
    if (revision < (events.at(-1)?.revision ?? 0) || revision > upTo + 1)
      throw new DecodeError(`an event of revision ${revision} is out of order`);
    const key = reader.bytes();
    const record = kind === "put" ? decodeKeyRecord(reader) : undefined;
    const previous = (number & previousFlag) !== 0 ? decodeKeyRecord(reader) : undefined;
    const event = { kind, revision, key, record, previous };
    events.push(number >= originFlag ? { ...event, origin: decodeOrigin(reader) } : event);
  }
  return { upTo, events };
}
