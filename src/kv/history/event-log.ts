import type { Bytes } from "../../lib/bytes.ts";
import { ByteReader, ByteWriter, DecodeError } from "../../lib/codec.ts";
import type { Store, StoreIterator } from "../store.ts";
import { type Event, eventsFrom, lastRow, newEventIterator, rowOf } from "./event-reader.ts";
import {
  changeBytes,
  type EventKind,
  eventKinds,
  eventRowKey,
  lastFlag,
  type RowHead,
  type RowPlace,
  readRowHead,
  rowHeadBytes,
  writeRowHead,
} from "./event-row.ts";

/** A row ends after this many revisions. */
const rowRevisionsMax = 64;
/** A row gets no more events when its changes have this many bytes, or when it is this old (ms). */
const rowChangesBytesMax = 1024 * 1024;
const rowMsMax = 60_000;
/** A row ends before it has more bytes than this. Only a row with a single event may be larger. */
export const rowBytesMax = 64 * 1024;

const put = eventKinds.indexOf("put");

/** The two clocks of the state: see `State`. */
export interface Clocks {
  readonly clockMs: number;
  readonly wallOffsetMs: number;
}

/** Learns at once what happens to the history. It must not change the state. */
export interface HistoryListener {
  /** A command that is being applied changes a key. `key` is valid only during the call. */
  changed(revision: number, kind: EventKind, key: Bytes): void;
  /** This revision is about to become the oldest one that can be read. */
  compacting(revision: number): void;
  /** A newer state has replaced the state with `oldRevision`. The events in between are only in the store. */
  replaced(oldRevision: number): void;
}

/**
 * Notes each change of a key, in groups that become rows of the store (event-row.ts). The newest group is in memory.
 * `save` writes it to the store before each flush, and a restart reads it back. So a put costs a few bytes in memory, and
 * one put in 64 writes a row.
 */
export class EventLog {
  listener: HistoryListener | undefined = undefined;
  readonly #store: Store;
  readonly #clocks: Clocks;
  /** The row of the open group. Empty when the next event begins a group. */
  readonly #row = new ByteWriter(rowBytesMax);
  #place: RowPlace = { revision: 0, part: 0 };
  /** The head of the open group's row. */
  #head: RowHead = { timeMs: 0, wallMs: 0, bytesBefore: 0 };
  /** The number of revisions in the open group that have all their events. */
  #revisions = 0;
  /** The newest revision with several events. If they do not fit into one row, the next row continues the revision. */
  #unfinished = 0;
  #bytes = 0;
  #lastChangeMs = 0;
  /** Whether the store has the present row. */
  #isSaved = true;

  constructor(store: Store, clocks: Clocks) {
    this.#store = store;
    this.#clocks = clocks;
  }

  /** The approximate size of all changes since the history began, in bytes. */
  get bytes(): number {
    return this.#bytes;
  }

  /**
   * The lease time of the last change, in ms. After a restart it is the lease time of the last command, until the next
   * change.
   */
  get lastChangeMs(): number {
    return this.#lastChangeMs;
  }

  /**
   * Reads the last row of the store, so that new events can be added to it. `bytes` is the saved value of the property
   * `bytes`. Throws DecodeError when the last row is damaged.
   */
  load(bytes: number): void {
    this.#row.clear();
    this.#bytes = bytes;
    this.#lastChangeMs = this.#clocks.clockMs;
    this.#revisions = 0;
    this.#unfinished = 0;
    this.#isSaved = true;
    const last = lastRow(this.#store);
    if (last === undefined || last.place.part > 0) return;
    const revisions = countRevisions(last.row);
    if (revisions === rowRevisionsMax) return;
    this.#place = last.place;
    this.#head = readRowHead(new ByteReader(last.row));
    this.#revisions = revisions;
    this.#row.raw(last.row);
  }

  /** Notes the put of a key. It is the only change of this revision. */
  put(revision: number, key: Bytes, valueBytes: number): void {
    this.#add(revision, put | lastFlag, key, valueBytes);
  }

  /** Notes a change. `isLast`: the revision has no more changes. A deleted key has no value, so `valueBytes` is 0. */
  add(revision: number, kind: EventKind, key: Bytes, valueBytes: number, isLast: boolean): void {
    this.#add(revision, eventKinds.indexOf(kind) | (isLast ? lastFlag : 0), key, valueBytes);
  }

  /** Writes the open group to the store. Later changes still belong to this group. `revision` is the present one. */
  save(revision: number): void {
    if (this.#isSaved) return;
    this.#store.put(eventRowKey(this.#place), this.#row.view(), revision);
    this.#isSaved = true;
  }

  /**
   * Returns the lease time at which the row with this revision begins, in ms. Returns undefined when there are no
   * events.
   */
  timeOf(revision: number): number | undefined {
    const iterator = newEventIterator(this.#store);
    try {
      return this.#rowOf(iterator, revision)?.timeMs;
    } finally {
      iterator.close();
    }
  }

  /**
   * Finds the newest row that is old enough, with a binary search from `first` to `last`. Returns its first revision, or
   * undefined when no row is old enough. Requires that all rows before an old one are old, too.
   */
  findLast(first: number, last: number, isOld: (row: RowHead) => boolean): number | undefined {
    const iterator = newEventIterator(this.#store);
    let [low, high] = [first, last];
    let found: number | undefined;
    try {
      while (low <= high) {
        const middle = Math.floor((low + high) / 2);
        const row = this.#rowOf(iterator, middle);
        if (row === undefined) break;
        if (!isOld(row)) high = Math.min(middle, row.revision) - 1;
        else {
          found = row.revision;
          low = Math.max(middle, row.revision) + 1;
        }
      }
      return found;
    } finally {
      iterator.close();
    }
  }

  /**
   * Yields the events of the revisions from `first` to `last`, the present revision. Changes during the loop are left
   * out. Throws a KvraftError (CORRUPTION) when the events of a revision are missing.
   */
  between(first: number, last: number): Generator<Event, void, undefined> {
    const open = this.#row.length === 0 ? undefined : { place: this.#place, row: this.#row.copy() };
    return eventsFrom(newEventIterator(this.#store), open, first, last);
  }

  #add(revision: number, kind: number, key: Bytes, valueBytes: number): void {
    const row = this.#row;
    if (row.length > 0 && (row.length + key.length > rowBytesMax || this.#isOld)) this.#end(revision);
    if (row.length === 0) this.#begin(revision);
    row.u8(kind);
    row.bytes(key);
    this.listener?.changed(revision, eventKinds[kind & ~lastFlag]!, key);
    this.#isSaved = false;
    this.#lastChangeMs = this.#clocks.clockMs;
    this.#bytes += changeBytes(key.length, valueBytes);
    if (kind < lastFlag) this.#unfinished = revision;
    else if (++this.#revisions === rowRevisionsMax || this.#place.part > 0) this.#end(revision);
  }

  #rowOf(iterator: StoreIterator, revision: number): (RowPlace & RowHead) | undefined {
    const isOpen = this.#row.length > 0 && revision >= this.#place.revision;
    return isOpen ? { ...this.#place, ...this.#head } : rowOf(iterator, revision);
  }

  get #isOld(): boolean {
    const { bytesBefore, timeMs } = this.#head;
    return this.#bytes - bytesBefore >= rowChangesBytesMax || this.#clocks.clockMs - timeMs >= rowMsMax;
  }

  #begin(revision: number): void {
    const { clockMs, wallOffsetMs } = this.#clocks;
    const isContinued = revision === this.#unfinished;
    this.#place = { revision, part: isContinued ? this.#place.part + 1 : 0 };
    const wallMs = Math.max(0, clockMs + wallOffsetMs);
    this.#head = { timeMs: clockMs, wallMs, bytesBefore: this.#bytes };
    writeRowHead(this.#row, this.#head);
  }

  #end(revision: number): void {
    this.save(revision);
    this.#row.clear();
    this.#revisions = 0;
  }
}

/** Returns the number of revisions in a row. Throws DecodeError when the row is damaged. */
function countRevisions(row: Bytes): number {
  const reader = new ByteReader(row);
  readRowHead(reader);
  let count = 0;
  let kind = lastFlag;
  while (reader.remaining > 0) {
    kind = reader.u8();
    reader.skip();
    if (kind >= lastFlag) count++;
  }
  if (row.length === rowHeadBytes || kind < lastFlag)
    throw new DecodeError("the last row of events ends inside of a revision");
  return count;
}
