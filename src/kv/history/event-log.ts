import type { Bytes } from "../../lib/bytes.ts";
import { ByteReader, ByteWriter, DecodeError } from "../../lib/codec.ts";
import { patiently } from "../../lib/cold-read.ts";
import { authorsLevel, correctedRowsLevel, shortRowsLevel, wallRowsLevel } from "../../wire/feature-level.ts";
import { type EventKind, eventKinds, type RowPlace, unknownWallMs } from "../../wire/history/event.ts";
import type { Steps } from "../execution.ts";
import type { StateStore } from "../state-store.ts";
import {
  asMissing,
  type Event,
  type EventRow,
  eventsFrom,
  eventsIn,
  lastRow,
  newEventIterator,
  rowHeadOf,
  rowOf,
  storedRowOf,
} from "./event-reader.ts";
import {
  authorFlag,
  changeBytes,
  eventRowKey,
  lastFlag,
  type RowHead,
  readRowHead,
  writeRowHead,
} from "./event-row.ts";
import { RevisionTimes } from "./revision-times.ts";

/**
 * Events (changes of keys) are stored in batches, called rows, each under one store key. One row holds the events of at most
 * this many revisions.
 */
const rowRevisionsMax = 64;
/**
 * Events are stored in batches, called rows. A new row starts after clients have written about this many bytes of keys and
 * values, or after `rowMsMax` ms. Automatic compaction measures the history's size and age in whole rows, so it would be
 * imprecise if one row covered too much data or time. A limit on the row's own size is not enough: a row holds no values, so
 * a small row can describe very large writes.
 */
const rowChangesBytesMax = 1024 * 1024;
const rowMsMax = 60_000;
/** `rowMsMax` from `shortRowsLevel` on. A rollback to a time is as exact as this. */
const shortRowMsMax = 1_000;
/**
 * The approximate limit, in bytes, on the encoded size of one row of events. A row with a single event may be larger. This
 * limit is lower than `rowChangesBytesMax`, because that one counts keys and values, while a row holds only the keys.
 */
export const rowBytesMax = 64 * 1024;

const put = eventKinds.indexOf("put");
const expired = eventKinds.indexOf("expired");

/**
 * The cluster has two clocks, both in ms:
 * - The lease clock, `clockMs`, decides when leases expire. It stops while the cluster has no working leader.
 * - The wall clock, `clockMs + wallOffsetMs`, is the time since 1970.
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
   * Called after a Raft snapshot has replaced the store's content, or a large command has ended. `oldRevision` is the
   * revision before that. `changed` is not called for the revisions since then, so the listener must read their events from
   * the store.
   */
  replaced(oldRevision: number): void;
}

/**
 * Records an event for each change of a key. One store write per event would make puts slow. So this class collects the
 * events of up to 64 revisions in memory, and stores them under one key, as a "row" (event-row.ts).
 *
 * Before each flush of the store, `save` writes the current row even if it is not full. `load` reads that row back.
 */
export class EventLog {
  listener: HistoryListener | undefined = undefined;
  /** The events that this process has recorded. Not replicated. */
  readonly counts = { puts: 0, deletions: 0 };
  /** The number of the user whose command is being applied, or 0. */
  principal = 0;
  /** On a standby: when the source has made the revision that is being applied. */
  sourceWallMs: number | undefined;
  readonly #store: StateStore;
  readonly #clocks: Clocks & { readonly featureLevel: number };
  /**
   * A buffer that collects the newest events in encoded form. They are written to the store together, under one key, as one
   * "row". After a row is complete, the buffer is empty until the next event.
   */
  readonly #row = new ByteWriter(rowBytesMax);
  #place: RowPlace = { revision: 0, part: 0 };
  /** The header fields of `#row`. */
  #head: RowHead = { timeMs: 0, wallMs: 0, bytesBefore: 0 };
  /** The number of revisions whose last event is in `#row`. The events of one large revision can span several rows. */
  #revisions = 0;
  /**
   * The latest revision that has more than one event. Used to detect that a revision is split across several rows: if a new
   * row starts with this revision, it continues the previous row, and gets the next `part` number.
   */
  #unfinished = 0;
  /** The author of the last event in `#row`. */
  #author = 0;
  /** The authors of the row that `authorOf` has read last, from its first revision on. Its callers ask for neighbours. */
  #known:
    | { readonly first: number; readonly wallMs: number; readonly authors: readonly number[] }
    | undefined;
  #bytes = 0;
  #lastChangeMs = 0;
  /** True if all events in `#row` are written to the store. */
  #isSaved = true;
  #times: RevisionTimes | undefined;

  constructor(store: StateStore, clocks: Clocks & { readonly featureLevel: number }) {
    this.#store = store;
    this.#clocks = clocks;
  }

  /**
   * The approximate total size, in bytes, of all keys and values that clients have ever written. Discarding old revisions
   * does not lower it.
   */
  get bytes(): number {
    return this.#bytes;
  }

  /**
   * The time of the most recent change to any key, in ms on the cluster's lease clock (replica/cluster-time.ts). Right after
   * `load`, this is the time of the last command, even if that command changed no key.
   */
  get lastChangeMs(): number {
    return this.#lastChangeMs;
  }

  /**
   * Loads the last row (batch of events) from the store, so that new events can be appended to that row. `bytes` is the
   * approximate size of all changes since the history began. Throws DecodeError if the row is corrupt.
   */
  load(bytes: number): void {
    this.#row.clear();
    this.#bytes = bytes;
    this.#lastChangeMs = this.#clocks.clockMs;
    this.#revisions = 0;
    this.#unfinished = 0;
    this.#isSaved = true;
    this.#known = undefined;
    this.sourceWallMs = undefined;
    const last = lastRow(this.#store);
    if (last === undefined || last.place.part > 0) return;
    const events = [...eventsIn(last)];
    if (events.at(-1)?.isLast !== true)
      throw new DecodeError("the last row of events ends inside of a revision");
    const revisions = events.filter(({ isLast }) => isLast).length;
    if (revisions === rowRevisionsMax) return;
    this.#place = last.place;
    this.#head = readRowHead(new ByteReader(last.row));
    this.#revisions = revisions;
    this.#author = events.at(-1)!.principal;
    this.#row.raw(last.row);
  }

  /** Records the event of a revision that consists of a single put. */
  put(revision: number, key: Bytes, valueBytes: number): void {
    this.counts.puts++;
    this.#add(revision, put | lastFlag, key, valueBytes);
  }

  /** Records one event. `isLast` marks the last event of its revision. `valueBytes` is 0 for a deletion. */
  add(revision: number, kind: EventKind, key: Bytes, valueBytes: number, isLast: boolean): void {
    if (kind === "put") this.counts.puts++;
    else this.counts.deletions++;
    this.#add(revision, eventKinds.indexOf(kind) | (isLast ? lastFlag : 0), key, valueBytes);
  }

  /**
   * Writes the newest batch of events to the store, as one row, even if the batch is not full yet. Does nothing if the batch
   * has not changed since it was last saved. The store uses `revision` as the sequence number of this write.
   */
  save(revision: number): void {
    if (this.#isSaved) return;
    this.#store.put(eventRowKey(this.#place), this.#row.view(), revision);
    this.#isSaved = true;
  }

  /**
   * Estimates when `revision` was written, in ms on the cluster's lease clock. Events are stored in batches, and a batch
   * records only the time of its first event. This method returns the time of the revision's batch, so the real time may be
   * later. Returns undefined if there are no events.
   */
  timeOf(revision: number): number | undefined {
    return this.#rowOf(revision)?.timeMs;
  }

  /** Returns the head of the row that has `revision`. Throws as the store does. */
  headOf(revision: number): RowHead | undefined {
    return this.#rowOf(revision);
  }

  /**
   * Finds the last row (batch of events) that passes the test `isOld`, between the revisions `first` and `last`. Returns
   * the revision at which that row begins, or undefined if no row passes.
   *
   * This is a binary search. It requires that all rows before a passing row pass the test too. It pauses at each cold read.
   */
  *findLast(first: number, last: number, isOld: (row: RowHead) => boolean): Steps<number | undefined> {
    let [low, high] = [first, last];
    let found: number | undefined;
    while (low <= high) {
      const middle = Math.floor((low + high) / 2);
      const row = yield* patiently(this.#store, () => this.#rowOf(middle));
      if (row === undefined) break;
      if (!isOld(row)) high = Math.min(middle, row.revision) - 1;
      else {
        found = row.revision;
        low = Math.max(middle, row.revision) + 1;
      }
    }
    return found;
  }

  /** Returns the highest revision from `first` to `last` whose row was begun at `wallMs` or earlier. */
  lastBegunBy(first: number, last: number, wallMs: number): number | undefined {
    let [low, high] = [first, last];
    while (low <= high) {
      const middle = low + Math.floor((high - low) / 2);
      if ((this.#rowOf(middle)?.wallMs ?? Number.POSITIVE_INFINITY) <= wallMs) low = middle + 1;
      else high = middle - 1;
    }
    return high < first || this.#rowOf(high)?.wallMs === unknownWallMs ? undefined : high;
  }

  /**
   * Yields the events of the revisions from `first` to `last`. `last` must be the last complete one. Events added during the
   * iteration are not included. Throws a KvraftError (CORRUPTION) when the events of a revision are missing.
   */
  between(first: RowPlace, last: number): Generator<Event, void, undefined> {
    return eventsFrom(newEventIterator(this.#store), this.copyOpenRow(), first, last);
  }

  /** Returns the newest row, if it is still being filled. The store has no copy of it, or an outdated one. */
  copyOpenRow(): EventRow | undefined {
    return this.#row.length === 0 ? undefined : { place: this.#place, row: this.#row.copy() };
  }

  /** Returns the user of a complete revision, and when its row was begun. Throws as the store does. */
  authorOf(revision: number): { readonly principal: number; readonly wallMs: number } | undefined {
    if (this.#known?.authors[revision - this.#known.first] === undefined) {
      const isOpen = this.#row.length > 0 && this.#place.part === 0 && revision >= this.#place.revision;
      const row = isOpen ? { place: this.#place, row: this.#row.view() } : storedRowOf(this.#store, revision);
      if (row === undefined) return undefined;
      try {
        const [first, authors] = [row.place.revision, [] as number[]];
        for (const event of eventsIn(row)) authors[event.revision - first] = event.principal;
        this.#known = { first, wallMs: rowHeadOf(row).wallMs, authors };
      } catch (error) {
        throw asMissing(error);
      }
    }
    const { first, wallMs, authors } = this.#known!;
    const principal = authors[revision - first];
    return principal === undefined ? undefined : { principal, wallMs };
  }

  keepExactTimes(): void {
    this.#times ??= new RevisionTimes();
  }

  /** Returns the wall time of a recent revision that this process has applied after `keepExactTimes`. */
  exactTimeOf(revision: number): number | undefined {
    return this.#times?.get(revision);
  }

  #add(revision: number, kind: number, key: Bytes, valueBytes: number): void {
    const row = this.#row;
    // A forced promotion skips revisions, and a row counts them.
    const isApart = revision !== this.#place.revision + this.#revisions;
    if (row.length > 0 && (row.length + key.length > rowBytesMax || isApart || this.#isOld))
      this.#end(revision);
    if (row.length === 0) this.#begin(revision);
    const hasAuthor = (kind & ~lastFlag) !== expired && this.#clocks.featureLevel >= authorsLevel;
    const author = hasAuthor ? this.principal : 0;
    row.u8(author === this.#author ? kind : kind | authorFlag);
    if (author !== this.#author) row.varint(author);
    this.#author = author;
    row.bytes(key);
    this.listener?.changed(revision, eventKinds[kind & ~lastFlag]!, key);
    this.#isSaved = false;
    this.#lastChangeMs = this.#clocks.clockMs;
    this.#times?.set(revision, Math.max(0, this.#wallMs));
    this.#bytes += changeBytes(key.length, valueBytes);
    if (kind < lastFlag) this.#unfinished = revision;
    else if (++this.#revisions === rowRevisionsMax || this.#place.part > 0) this.#end(revision);
  }

  #rowOf(revision: number): (RowPlace & RowHead) | undefined {
    if (this.#row.length > 0 && revision >= this.#place.revision) return { ...this.#place, ...this.#head };
    const iterator = newEventIterator(this.#store);
    try {
      return rowOf(iterator, revision);
    } finally {
      iterator.close();
    }
  }

  get #wallMs(): number {
    return this.sourceWallMs ?? this.#clocks.clockMs + this.#clocks.wallOffsetMs;
  }

  get #isOld(): boolean {
    const { bytesBefore, timeMs, wallMs } = this.#head;
    const { clockMs, wallOffsetMs, featureLevel } = this.#clocks;
    if (featureLevel >= wallRowsLevel && Math.abs(this.#wallMs - wallMs) >= shortRowMsMax) return true;
    // Start a new row after a clock correction, so that a cluster on copied disks gets other stamps than the original.
    const isCorrected = this.sourceWallMs === undefined && wallMs - timeMs !== wallOffsetMs;
    if (featureLevel >= correctedRowsLevel && isCorrected) return true;
    const msMax = featureLevel >= shortRowsLevel ? shortRowMsMax : rowMsMax;
    return this.#bytes - bytesBefore >= rowChangesBytesMax || clockMs - timeMs >= msMax;
  }

  #begin(revision: number): void {
    const { clockMs } = this.#clocks;
    const isContinued = revision === this.#unfinished;
    this.#place = { revision, part: isContinued ? this.#place.part + 1 : 0 };
    const wallMs = Math.max(0, this.#wallMs);
    this.#head = { timeMs: clockMs, wallMs, bytesBefore: this.#bytes };
    this.#author = 0;
    writeRowHead(this.#row, this.#head);
  }

  #end(revision: number): void {
    this.save(revision);
    this.#row.clear();
    this.#revisions = 0;
  }
}
