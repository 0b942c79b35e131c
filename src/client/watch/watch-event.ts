import { type Bytes, copyBytes, fromUtf8 } from "../../lib/bytes.ts";
import type { ByteReader } from "../../lib/codec.ts";
import type { EventKind } from "../../wire/history/event.ts";
import type { ChangeOrigin } from "../../wire/history/origin.ts";
import { decodeEventPage } from "../../wire/history/watch-messages.ts";
import type { KeyRecord } from "../../wire/key-record.ts";
import { keptValue } from "../reads/kept-value.ts";
import { inspect, readable, ScannedRecord, withOrigin } from "../reads/scanned-record.ts";

/** A change of a key. Several watches of one client may get the same object, so an application must not change its bytes. */
export class WatchEvent {
  /** `put`, `delete`, or `expired` when the servers deleted the key because it had expired. */
  readonly type: EventKind;
  /** The revision of the change. */
  readonly revision: number;
  readonly key: Bytes;
  /** The key with its new value. Undefined when the key was deleted. */
  readonly record: ScannedRecord | undefined;
  /** The key's record before the change. Set only if the watch has the option `previous` and the key existed. */
  readonly previous: ScannedRecord | undefined;
  /** With the option `authors`: when the change was made, in ms since 1970. Up to a second early. */
  declare readonly timeMs?: number;
  /** With the option `authors`: who made the change. Absent for an expiry, and while authentication is disabled. */
  declare readonly user?: string;

  /** @internal */
  constructor(
    type: EventKind,
    revision: number,
    key: Bytes,
    record?: ScannedRecord,
    previous?: ScannedRecord,
    origin?: ChangeOrigin,
  ) {
    this.type = type;
    this.revision = revision;
    this.key = key;
    this.record = record;
    this.previous = previous;
    if (origin !== undefined) withOrigin(this, origin);
  }

  /** The key as text. Bytes that are not UTF-8 become U+FFFD. */
  get keyText(): string {
    return fromUtf8(this.key);
  }

  /** The new value as text. Undefined when the key was deleted. */
  get valueText(): string | undefined {
    return this.record?.valueText;
  }

  [inspect](): object {
    return readable(this);
  }
}

/**
 * All changes that one revision made to the watched keys. Updates arrive in the order of their revisions. Several watches
 * of one client may get the same object, so an application must not change it.
 */
export interface WatchUpdate {
  readonly revision: number;
  /** The changes, at most one per key. Empty only in a progress report (see `Watch.requestProgress`). */
  readonly events: readonly WatchEvent[];
}

/**
 * One batch of watch events, with one update per revision. Once this page has arrived, the client has received all events up
 * to revision `upTo`. An update with a revision above `upTo` may be incomplete and continue in the next page, because a
 * revision with many events can span several pages.
 */
export interface UpdatePage {
  readonly updates: readonly WatchUpdate[];
  readonly upTo: number;
}

/**
 * Decodes a page of events. Throws DecodeError if the page is malformed.
 *
 * The result contains copies of the keys, because even a small view would keep the whole receive buffer in memory. A value
 * is copied, too, if it is much smaller than that buffer.
 */
export function readEventPage(payload: ByteReader): UpdatePage {
  const { upTo, events } = decodeEventPage(payload);
  const kept = (key: Bytes, record: KeyRecord | undefined) =>
    record &&
    new ScannedRecord(
      key,
      keptValue(record.value, payload.source),
      record.created,
      record.modified,
      record.count,
      record,
    );
  const updates: { revision: number; events: WatchEvent[] }[] = [];
  for (const { kind, revision, record, previous, origin, key: received } of events) {
    const key = copyBytes(received);
    const event = new WatchEvent(kind, revision, key, kept(key, record), kept(key, previous), origin);
    const last = updates.at(-1);
    if (last?.revision === revision) last.events.push(event);
    else updates.push({ revision, events: [event] });
  }
  return { upTo, updates };
}
