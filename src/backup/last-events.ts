/**
 * The events of a state's last revision. A database that is compacted at a revision still serves a watch from it, and the
 * keys alone do not tell what it has deleted. So a move that keeps the revision takes these events along.
 */
import { rowBytesMax } from "../kv/history/event-log.ts";
import { type EventRow, eventsIn } from "../kv/history/event-reader.ts";
import { eventRowKey, eventRowPlace, lastFlag, writeRowHead } from "../kv/history/event-row.ts";
import { type Bytes, copyBytes } from "../lib/bytes.ts";
import { ByteWriter } from "../lib/codec.ts";
import { type EventKind, eventKinds, unknownWallMs } from "../wire/history/event.ts";
import type { StateRow } from "./state-row.ts";

export interface LastEvent {
  readonly kind: EventKind;
  readonly key: Bytes;
}

type Row = Pick<StateRow, "key" | "value">;

/** Sees the rows of a state in the order of their keys, and keeps those that hold the newest events. */
export class LastEventRows {
  #rows: EventRow[] = [];

  see({ key, value }: Row): void {
    const place = eventRowPlace(key);
    if (place === undefined) return;
    if (place.part === 0) this.#rows = [];
    this.#rows.push({ place, row: copyBytes(value) });
  }

  /** Returns the events of the state's revision `last`, or none if the history begins after that revision. */
  eventsOf(last: number): LastEvent[] {
    return this.#rows
      .flatMap((row) => [...eventsIn(row)])
      .filter(({ revision }) => revision === last)
      .map(({ kind, key }) => ({ kind, key }));
  }
}

/**
 * Encodes `events` as the store's history rows for `revision`. The rows get the timestamp 0, so that the state machine
 * treats them as old, and never appends later events to them.
 */
export function* eventRowsOf(revision: number, events: readonly LastEvent[]): Generator<Row> {
  const row = new ByteWriter();
  let part = 0;
  for (const [at, { kind, key }] of events.entries()) {
    const next = events[at + 1];
    if (row.length === 0) writeRowHead(row, { timeMs: 0, wallMs: unknownWallMs, bytesBefore: 0 });
    row.u8(eventKinds.indexOf(kind) | (next === undefined ? lastFlag : 0));
    row.bytes(key);
    if (next !== undefined && row.length + next.key.length <= rowBytesMax) continue;
    yield { key: eventRowKey({ revision, part: part++ }), value: row.copy() };
    row.clear();
  }
}
