/**
 * The events of a state's last revision. A database that is compacted at a revision still serves a watch from it, and the
 * keys alone do not tell what it has deleted. So a move that keeps the revision takes these events along.
 */
import { rowBytesMax } from "../kv/history/event-log.ts";
import { eventsIn } from "../kv/history/event-reader.ts";
import { eventRowKey, eventRowPlace, lastFlag, writeRowHead } from "../kv/history/event-row.ts";
import { type Bytes, copyBytes } from "../lib/bytes.ts";
import { ByteWriter } from "../lib/codec.ts";
import { type EventKind, eventKinds, type RowPlace, unknownWallMs } from "../wire/history/event.ts";
import type { StateRow } from "./state-row.ts";

export interface LastEvent {
  readonly kind: EventKind;
  readonly key: Bytes;
}

type Row = Pick<StateRow, "key" | "value">;

/**
 * Sees the rows of a state in the order of their keys, and keeps those that hold the newest events. A deletion may have a
 * million events with 128 MiB of names, so they are decoded only one by one.
 */
export class LastEventRows {
  #rows: { readonly place: RowPlace; readonly read: () => Bytes }[] = [];

  /** `readAgain` returns the value later. Without it, the value is kept in memory. */
  see({ key, value }: Row, readAgain?: () => Bytes): void {
    const place = eventRowPlace(key);
    if (place === undefined) return;
    if (place.part === 0) this.#rows = [];
    this.#rows.push({ place, read: readAgain ?? keptCopyOf(value) });
  }

  /** Yields the events of the state's revision `last`, or none if the history begins after that revision. */
  *eventsOf(last: number): Generator<LastEvent> {
    for (const { place, read } of this.#rows)
      for (const { revision, kind, key } of eventsIn({ place, row: read() }))
        if (revision === last) yield { kind, key };
  }
}

function keptCopyOf(value: Bytes): () => Bytes {
  const copy = copyBytes(value);
  return () => copy;
}

/**
 * Encodes `events` as the store's history rows for `revision`. The rows get the timestamp 0, so that the state machine
 * treats them as old, and never appends later events to them.
 */
export function* eventRowsOf(revision: number, events: Iterable<LastEvent>): Generator<Row> {
  const row = new ByteWriter();
  let part = 0;
  const rest = Iterator.from(events);
  for (let next = rest.next().value; next !== undefined;) {
    const { kind, key } = next;
    next = rest.next().value;
    if (row.length === 0) writeRowHead(row, { timeMs: 0, wallMs: unknownWallMs, bytesBefore: 0 });
    row.u8(eventKinds.indexOf(kind) | (next === undefined ? lastFlag : 0));
    row.bytes(key);
    if (next !== undefined && row.length + next.key.length <= rowBytesMax) continue;
    yield { key: eventRowKey({ revision, part: part++ }), value: row.copy() };
    row.clear();
  }
}
