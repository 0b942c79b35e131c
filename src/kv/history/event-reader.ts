import { advice } from "../../lib/advice.ts";
import { type Bytes, compareBytes } from "../../lib/bytes.ts";
import { ByteReader, DecodeError } from "../../lib/codec.ts";
import { KvraftError } from "../../lib/error.ts";
import { type EventKind, eventKinds, type RowPlace } from "../../wire/history/event.ts";
import type { StateStore, StoreIterator } from "../state-store.ts";
import { authorFlag, eventRowKey, eventRowPlace, lastFlag, type RowHead, readRowHead } from "./event-row.ts";

/** A change of a key. */
export interface Event {
  readonly revision: number;
  /** `expired` means that the key was deleted because its time to live or its lease ran out. */
  readonly kind: EventKind;
  /** The changed key as clients see it, without the prefix that it has in the store. */
  readonly key: Bytes;
  /** Whether this is the last event of its revision. */
  readonly isLast: boolean;
  /** The `RowPlace.part` of the event's row. */
  readonly part: number;
  /** The number of the user who has made the change, or 0. */
  readonly principal: number;
}

/** A batch of encoded events that is stored as one row. event-row.ts describes the format. */
export interface EventRow {
  readonly place: RowPlace;
  readonly row: Bytes;
}

/**
 * Returns an iterator over the stored events. The iterator stops at tombstones instead of skipping them. In the store,
 * millions of deleted client keys may follow the last event, and skipping them all could take seconds. It is lazy, because
 * the key that follows the events in each run may have a huge value.
 */
export function newEventIterator(store: Pick<StateStore, "newIterator">): StoreIterator {
  return store.newIterator({
    showsDeletions: true,
    isLazy: true,
    range: { start: eventsStart, end: eventsEnd },
  });
}

/** Returns the newest row (batch of events) in the store, or undefined if there is none. */
export function lastRow(store: StateStore): EventRow | undefined {
  const iterator = newEventIterator(store);
  try {
    iterator.seekBefore(eventsEnd);
    return rowAt(iterator);
  } finally {
    iterator.close();
  }
}

/**
 * Returns the position and header of the last row (batch of events) that starts at or before `revision`. If all rows start
 * later, uses the first row. Returns undefined if there are no rows.
 */
export function rowOf(iterator: StoreIterator, revision: number): (RowPlace & RowHead) | undefined {
  seekRow(iterator, revision);
  const found = rowAt(iterator);
  return found && { ...found.place, ...readRowHead(new ByteReader(found.row)) };
}

/** The files could be read, but their rows lack the wanted events. */
export class MissingEvents extends KvraftError {}

/**
 * Yields all events from `place` up to the revision `to`, and closes `iterator`. Throws a KvraftError (CORRUPTION) if the
 * events have a gap, or end before the revision `to`.
 *
 * Events are stored in batches, one batch per row of the store. `open` is the newest row, which is still being filled in
 * memory. The store's copy of that row is ignored.
 */
export function* eventsFrom(
  iterator: StoreIterator,
  open: EventRow | undefined,
  place: RowPlace,
  to: number,
): Generator<Event, void, undefined> {
  try {
    const from = place.revision;
    let wanted = from;
    for (const row of rowsFrom(iterator, open, place))
      for (const event of eventsIn(row)) {
        if (event.revision < from) continue;
        if (wanted > to) return;
        if (event.revision !== wanted) throw missing(wanted);
        if (event.isLast) wanted++;
        yield event;
      }
    if (wanted <= to) throw missing(wanted);
  } catch (error) {
    throw asMissing(error);
  } finally {
    iterator.close();
  }
}

/**
 * Returns the events from `place` to the end of their row, and the wall time at which that row was begun. Returns undefined
 * if the history has no such events. Closes `iterator`. `open` is as for `eventsFrom`. Throws DecodeError.
 */
export function restOfRow(
  iterator: StoreIterator,
  open: EventRow | undefined,
  place: RowPlace,
): { readonly events: readonly Event[]; readonly wallMs: number } | undefined {
  try {
    for (const row of rowsFrom(iterator, open, place)) {
      const events = [...eventsIn(row)].filter(({ revision }) => revision >= place.revision);
      const [first] = events;
      if (first === undefined) continue;
      if (first.revision !== place.revision || first.part !== place.part) break;
      return { events, wallMs: readRowHead(new ByteReader(row.row)).wallMs };
    }
    return undefined;
  } finally {
    iterator.close();
  }
}

/** Yields the rows before `place`, the newest first, for as long as the caller asks. `open` is as for `eventsFrom`. */
export function* rowsBefore(
  store: StateStore,
  open: EventRow | undefined,
  place: RowPlace,
): Generator<EventRow, never> {
  let last = place;
  if (open !== undefined && compareBytes(eventRowKey(open.place), eventRowKey(place)) < 0) {
    yield open;
    last = open.place;
  }
  const iterator = newEventIterator(store);
  try {
    for (iterator.seekBefore(eventRowKey(last)); ; iterator.prev()) {
      const found = rowAt(iterator);
      if (found === undefined) throw asMissing(missing(last.revision - 1));
      yield found;
      last = found.place;
    }
  } finally {
    iterator.close();
  }
}

/** Returns the stored row in which the events of `revision` begin, unless the history lacks it. */
export function storedRowOf(store: StateStore, revision: number): EventRow | undefined {
  const iterator = newEventIterator(store);
  try {
    seekRow(iterator, revision);
    return rowAt(iterator);
  } finally {
    iterator.close();
  }
}

export function rowHeadOf({ row }: EventRow): RowHead {
  return readRowHead(new ByteReader(row));
}

/** Turns the DecodeError of a row into a KvraftError. Returns any other error as it is. */
export function asMissing(error: unknown): unknown {
  if (!(error instanceof DecodeError)) return error;
  return new MissingEvents("CORRUPTION", {
    action: "read the events",
    problem: error.message,
    advice: advice.replaceNode,
  });
}

function missing(revision: number): DecodeError {
  return new DecodeError(`the events of revision ${revision} are missing`);
}

const eventsEnd = eventRowKey({ revision: Number.MAX_SAFE_INTEGER, part: 0 });
const eventsStart = eventRowKey({ revision: 0, part: 0 });

function* rowsFrom(iterator: StoreIterator, open: EventRow | undefined, from: RowPlace): Generator<EventRow> {
  const openKey = open === undefined ? eventsEnd : eventRowKey(open.place);
  if (from.part === 0) seekRow(iterator, from.revision);
  else iterator.seek(eventRowKey(from));
  for (let found = rowAt(iterator); found !== undefined; found = rowAt(iterator)) {
    if (compareBytes(iterator.key(), openKey) >= 0) break;
    yield found;
    iterator.next();
  }
  if (open !== undefined) yield open;
}

/** Throws DecodeError. */
export function* eventsIn({ place, row }: EventRow): Generator<Event> {
  const reader = new ByteReader(row);
  readRowHead(reader);
  let principal = 0;
  for (let { revision } = place; reader.remaining > 0;) {
    const number = reader.u8();
    const kind = eventKinds[number & ~(lastFlag | authorFlag)];
    if (kind === undefined) throw new DecodeError(`an event has the unknown kind ${number}`);
    const isLast = number >= lastFlag;
    if ((number & authorFlag) !== 0) principal = reader.varint();
    yield { revision, kind, key: reader.bytes(), isLast, part: place.part, principal };
    if (isLast) revision++;
  }
}

/**
 * Moves `iterator` to the row (batch of events) in which the events of `revision` would begin. If all rows are newer than
 * `revision`, moves `iterator` to the first row.
 */
function seekRow(iterator: StoreIterator, revision: number): void {
  const key = eventRowKey({ revision, part: 0 });
  iterator.seek(key);
  if (iterator.valid() && compareBytes(iterator.key(), key) === 0) return;
  iterator.seekBefore(key);
  if (!iterator.valid() || eventRowPlace(iterator.key()) === undefined) iterator.seek(key);
}

/**
 * Returns the batch of events at the iterator's position, or undefined if there is none. A batch that was written after the
 * iterator was created appears to the iterator as a deleted key, so it also gives undefined.
 */
function rowAt(iterator: StoreIterator): EventRow | undefined {
  const isRow = iterator.valid() && !iterator.isDeleted();
  const place = isRow ? eventRowPlace(iterator.key()) : undefined;
  return place && { place, row: iterator.value() };
}
