import { assert } from "../lib/assert.ts";
import type { Entry, EntryId, Index, LogView, Term } from "./types.ts";

/**
 * The log of this node: the entries on disk, followed by the newer entries in memory.
 *
 *     1 ......... offset-1 | offset ....... unwritten-1 | unwritten ... last
 *     on disk (LogView)    | in the write in progress   | waits for the next write
 *
 * Invariants: applied <= min(commit, durable); durable <= last; commit <= last.
 */
export class RaftLog {
  readonly #disk: LogView;
  /**
   * The newest entries, kept in memory. They begin at index `#offset`. Reads ignore entries on disk at or after `#offset`.
   */
  #front: Entry[] = [];
  #offset: Index;
  /** The index of the first entry that has not been handed to a disk write yet. */
  #unwritten: Index;
  #durable: Index;
  #commit: Index;
  #applied: Index;
  /**
   * The last entry of a newly installed snapshot. The log begins after this entry, and the old entries on disk are ignored.
   * The field becomes undefined again when the log on disk has been reset, too.
   */
  #start: EntryId | undefined;
  /**
   * True while the disk write that discards the old log is in progress. The old log is discarded after a snapshot has been
   * installed.
   */
  #isStarting = false;

  /**
   * `commit` is the commit index that was read from the disk. `applied` is the index of the last entry that the state
   * machine contains.
   */
  constructor(disk: LogView, commit: Index, applied: Index) {
    this.#disk = disk;
    this.#offset = disk.lastIndex + 1;
    this.#unwritten = this.#offset;
    this.#durable = disk.lastIndex;
    assert(applied <= disk.lastIndex, "the state machine holds nothing that the log has lost");
    assert(commit <= disk.lastIndex, "the log reaches the commit that was saved with it");
    this.#commit = Math.max(commit, applied);
    this.#applied = applied;
  }

  get firstIndex(): Index {
    return this.#start === undefined ? this.#disk.firstIndex : this.#start.index + 1;
  }

  get lastIndex(): Index {
    return this.#offset + this.#front.length - 1;
  }

  /** Whether the log holds no entries, neither on disk nor in memory. */
  get isEmpty(): boolean {
    return this.lastIndex < this.firstIndex;
  }

  get last(): EntryId {
    const index = this.lastIndex;
    return { index, term: this.termAt(index) };
  }

  /** The size of the entries that are not on the disk yet. */
  get unsyncedBytes(): number {
    return this.#front.reduce((bytes, { data }) => bytes + data.length, 0);
  }

  /** All entries up to this index are on the disk of this node. */
  get durable(): Index {
    return this.#durable;
  }

  get commit(): Index {
    return this.#commit;
  }

  /** The index of the last entry that `takeCommitted` has returned or that a snapshot contains. */
  get applied(): Index {
    return this.#applied;
  }

  get hasUnwritten(): boolean {
    return this.#unwritten <= this.lastIndex || (this.#start !== undefined && !this.#isStarting);
  }

  /** Returns the term of the entry at `index`, or undefined if `index` is outside [firstIndex - 1, lastIndex]. */
  term(index: Index): Term | undefined {
    if (index >= this.#offset) return this.#front[index - this.#offset]?.term;
    if (this.#start !== undefined) return index === this.#start.index ? this.#start.term : undefined;
    return this.#disk.term(index);
  }

  /** Returns the term of the entry at `index`, which must be in the log or just before its first entry. */
  termAt(index: Index): Term {
    const term = this.term(index);
    assert(term !== undefined, "the index is in the log");
    return term;
  }

  has(id: EntryId): boolean {
    return this.term(id.index) === id.term;
  }

  /** Whether a log that ends with the entry `last` is at least as up to date as this log (paper 5.4.1). */
  isUpToDate(last: EntryId): boolean {
    const own = this.last;
    return last.term > own.term || (last.term === own.term && last.index >= own.index);
  }

  /**
   * Returns consecutive entries from index `from` up to, but excluding, `limit`. Stops before their data exceeds `bytesMax`
   * bytes, but returns the first entry whatever its size.
   */
  slice(from: Index, limit: Index, bytesMax: number): Entry[] {
    const end = Math.min(limit, this.lastIndex + 1);
    if (from >= end) return [];
    if (from < this.#offset) return this.#disk.slice(from, Math.min(end, this.#offset), bytesMax);
    const entries: Entry[] = [];
    let bytes = 0;
    for (let index = from; index < end; index++) {
      const entry = this.#front[index - this.#offset]!;
      bytes += entry.data.length;
      if (bytes > bytesMax && entries.length > 0) break;
      entries.push(entry);
    }
    return entries;
  }

  /** Appends an entry. Its index must be `lastIndex + 1`. */
  push(entry: Entry): void {
    assert(entry.index === this.lastIndex + 1, "a leader appends at the end of its log");
    this.#front.push(entry);
  }

  /**
   * Merges entries received from the leader into this log, which must already hold the entry that precedes them. Skips
   * entries that the log already has. At the first conflict, truncates the log and appends the rest (paper figure 2,
   * AppendEntries steps 3 and 4). Returns the appended entries.
   */
  merge(entries: readonly Entry[]): readonly Entry[] {
    const first = entries.findIndex((entry) => !this.has(entry));
    if (first < 0) return [];
    const from = entries[first]!.index;
    assert(from > this.#commit, "a committed entry is never replaced");
    if (from <= this.lastIndex) this.#truncate(from);
    for (let at = first; at < entries.length; at++) this.push(entries[at]!);
    return first === 0 ? entries : entries.slice(first);
  }

  /**
   * Returns the last entry with index <= `id.index` and term <= `id.term`. Example: if this log has the terms 1 1 3 3, and
   * `id` is index 4, term 2, the result is index 2.
   *
   * `id` comes from another node's log. In the example, that log has no term above 2 up to index 4, so entries 3 and 4
   * cannot match it. By skipping such entries, a leader needs one round trip per term, not one per entry.
   */
  lastAgreement(id: EntryId): EntryId {
    let index = Math.min(id.index, this.lastIndex);
    const floor = this.firstIndex - 1;
    while (index > floor && this.termAt(index) > id.term) index--;
    return { index, term: index < floor ? 0 : this.termAt(index) };
  }

  /**
   * Call after a snapshot has been installed in the state machine and synced to disk. `snapshot` identifies the last entry
   * that it covers. If the log has that entry, keeps the log and returns true. Otherwise empties the log, restarts it after
   * that entry, and returns false.
   */
  installSnapshot(snapshot: EntryId): boolean {
    assert(snapshot.index > this.#applied, "a snapshot never takes a state back");
    const goesOn = this.has(snapshot);
    this.#applied = snapshot.index;
    this.#commit = Math.max(this.#commit, snapshot.index);
    if (goesOn) {
      this.#durable = Math.max(this.#durable, snapshot.index);
      return true;
    }
    assert(this.#commit === snapshot.index, "a log that is committed further has the snapshot's entry");
    this.#front = [];
    this.#offset = snapshot.index + 1;
    this.#unwritten = this.#offset;
    this.#durable = snapshot.index;
    this.#start = snapshot;
    this.#isStarting = false;
    return false;
  }

  /**
   * If a snapshot has replaced the log since the previous call, returns the id of the snapshot's last entry. Otherwise
   * returns undefined. Call this before each log write, and pass the result as `Write.start`, so that the write also
   * replaces the log on disk.
   */
  takeStart(): EntryId | undefined {
    if (this.#isStarting) return undefined;
    this.#isStarting = this.#start !== undefined;
    return this.#start;
  }

  /** Returns the entries that no earlier call has handed out for writing. The caller must write them to disk next. */
  takeUnwritten(): Entry[] {
    const taken = this.#front.slice(this.#unwritten - this.#offset);
    this.#unwritten = this.lastIndex + 1;
    return taken;
  }

  /**
   * Call when `entries` have been synced to disk. Advances `durable`, but stops at the first entry that a new leader
   * replaced while the write was in flight.
   */
  wrote(entries: readonly Entry[]): void {
    if (this.#isStarting) this.#start = undefined;
    this.#isStarting = false;
    for (const entry of entries) {
      if (entry.index <= this.#durable) continue;
      if (entry.index !== this.#durable + 1 || !this.has(entry)) break;
      this.#durable = entry.index;
    }
    // Drop durable entries from memory; later reads get them from the disk. But keep the entries that have not been handed
    // to a disk write yet (from `#unwritten` on). At their indexes, the disk may still hold older, replaced entries.
    const kept = Math.min(this.#durable + 1, this.#unwritten);
    if (kept > this.#offset) {
      this.#front.splice(0, kept - this.#offset);
      this.#offset = kept;
    }
    if (this.#front.length === 0 && this.#start === undefined)
      assert(this.#disk.lastIndex === this.lastIndex, "disk and memory hold one log");
  }

  /** Moves the commit index forward to `index`, never back. Returns whether it moved. */
  commitTo(index: Index): boolean {
    if (index <= this.#commit) return false;
    assert(index <= this.lastIndex, "what is committed is in the log");
    this.#commit = index;
    return true;
  }

  /**
   * Returns the next entries that are committed and durable on this node. Each entry is returned once, in log order.
   */
  takeCommitted(bytesMax: number): Entry[] {
    const limit = Math.min(this.#commit, this.#durable) + 1;
    const entries = this.slice(this.#applied + 1, limit, bytesMax);
    if (entries.length > 0) {
      assert(entries[0]!.index === this.#applied + 1, "entries are applied without a gap");
      this.#applied = entries[entries.length - 1]!.index;
    }
    return entries;
  }

  #truncate(from: Index): void {
    if (from < this.#offset) {
      this.#front = [];
      this.#offset = from;
    } else {
      this.#front.length = from - this.#offset;
    }
    this.#unwritten = Math.min(this.#unwritten, from);
    this.#durable = Math.min(this.#durable, from - 1);
  }
}
