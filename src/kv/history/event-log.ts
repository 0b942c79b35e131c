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

/** Events (changes of keys) are stored in batches, one per row of the store. A batch covers at most this many revisions. */
const rowRevisionsMax = 64;
/**
 * One row of the store holds many events. A new row starts after about this many bytes of changed keys and values, or after
 * `rowMsMax`. Automatic compaction measures the history in whole rows, so smaller rows make it more precise.
 */
const rowChangesBytesMax = 1024 * 1024;
const rowMsMax = 60_000;
/** The approximate maximum size of an encoded row of events. A row with a single event may be larger. */
export const rowBytesMax = 64 * 1024;

const put = eventKinds.indexOf("put");

/**
 * `clockMs` is the cluster's lease clock, which runs only while a leader works. `clockMs + wallOffsetMs` is the wall time.
 * Both fields are in ms.
 */
export interface Clocks {
  readonly clockMs: number;
  readonly wallOffsetMs: number;
}

/** Synchronous callbacks for changes of the key history, used by watches. They must not change the state. */
export interface HistoryListener {
  /** Called for each key that a command changes. `key` is valid only during the call. */
  changed(revision: number, kind: EventKind, key: Bytes): void;
  /** Called just before the history older than `revision` is discarded. */
  compacting(revision: number): void;
  /**
   * Called after a snapshot was installed. `oldRevision` is the revision before the installation. The listener gets no
   * `changed` calls for the revisions in between, and must read their events from the store.
   */
  replaced(oldRevision: number): void;
}

/**
 * Records an event for each change of a key. To keep puts cheap, it buffers the events of up to 64 revisions and stores
 * them as one row (event-row.ts). `save` writes the unfinished row before each flush, and `load` reads it back.
 */
export class EventLog {
  listener: HistoryListener | undefined = undefined;
  readonly #store: Store;
  readonly #clocks: Clocks;
  /** The encoded row to which new events are appended. Empty if the next event starts a new row. */
  readonly #row = new ByteWriter(rowBytesMax);
  #place: RowPlace = { revision: 0, part: 0 };
  /** The header fields of `#row`. */
  #head: RowHead = { timeMs: 0, wallMs: 0, bytesBefore: 0 };
  /** The number of revisions whose last event is in `#row`. */
  #revisions = 0;
  /** The latest revision with more than one event. If a new row begins with this revision, it continues the previous row. */
  #unfinished = 0;
  #bytes = 0;
  #lastChangeMs = 0;
  /** False while `#row` has events that are not written to the store yet. */
  #isSaved = true;

  constructor(store: Store, clocks: Clocks) {
    this.#store = store;
    this.#clocks = clocks;
  }

  /** The approximate total size of all key changes ever recorded, in bytes. Compaction does not lower it. */
  get bytes(): number {
    return this.#bytes;
  }

  /**
   * The time of the last change to any key, in ms on the cluster's lease clock (replica/cluster-time.ts). `load` resets it
   * to the time of the last command.
   */
  get lastChangeMs(): number {
    return this.#lastChangeMs;
  }

  /**
   * Loads the newest row of events from the store, so that new events can be appended to it. `bytes` is how many bytes
   * clients have written since the history began. Throws DecodeError if the row is damaged.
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

  /** Records the event of a revision that consists of a single put. */
  put(revision: number, key: Bytes, valueBytes: number): void {
    this.#add(revision, put | lastFlag, key, valueBytes);
  }

  /** Records one event. `isLast` marks the last event of its revision. `valueBytes` is 0 for a deletion. */
  add(revision: number, kind: EventKind, key: Bytes, valueBytes: number, isLast: boolean): void {
    this.#add(revision, eventKinds.indexOf(kind) | (isLast ? lastFlag : 0), key, valueBytes);
  }

  /**
   * Writes the current row of events to the store, with `revision` as the sequence number. The row may still get more
   * events. A later `save` then writes it again.
   */
  save(revision: number): void {
    if (this.#isSaved) return;
    this.#store.put(eventRowKey(this.#place), this.#row.view(), revision);
    this.#isSaved = true;
  }

  /**
   * Returns roughly when `revision` was written, in ms on the cluster's lease clock. The store keeps events in batches, and
   * records only the start time of each batch. So the result may be too early. Returns undefined if there are no events.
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
   * Each row of the store's history holds one or more events. Finds the newest row for which `isOld` is true, by a binary
   * search over the revisions `first` to `last`. Returns the first revision of that row, or undefined.
   * If `isOld` is true for a row, it must be true for all earlier rows.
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
   * Yields the events of the revisions from `first` to `last`. `last` must be the current revision. Events added during the
   * iteration are not included. Throws a KvraftError (CORRUPTION) when the events of a revision are missing.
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

/** Counts the revisions whose events are stored in `row`. Throws DecodeError if `row` is damaged. */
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
