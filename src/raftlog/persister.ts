import type { Disk } from "../env/disk/disk.ts";
import { withFile } from "../env/disk/with-file.ts";
import { lacksDescriptor } from "../env/error-code.ts";
import { assert } from "../lib/assert.ts";
import type { Bytes } from "../lib/bytes.ts";
import type { FileScrub } from "../lib/file-scrub.ts";
import type { Entry, EntryId, HardState, Index, LogView, Term } from "../raft/types.ts";
import { batchHeaderBytes, batchSeed } from "./batch.ts";
import { type Keep, mayDropFirst } from "./compaction.ts";
import { EntryTail } from "./entry-tail.ts";
import { removeFiles } from "./leftovers.ts";
import { setBackError, UnwrittenBatch } from "./log-errors.ts";
import { LogMap } from "./log-map.ts";
import { defaultLogOptions, type LogOptions, type LogOwner, type StoredPart } from "./log-options.ts";
import { type BatchPlace, LogWriter, type SegmentRotation, type SegmentStart } from "./log-writer.ts";
import {
  entryDataBytesMax,
  entryOverheadBytes,
  RecordReader,
  writeEntry,
  writeHardState,
} from "./records.ts";
import { describeCut, type RecoveredLog, recoverLog } from "./recovery.ts";
import { scrubSegment } from "./scrub-segment.ts";
import { isStartOfLog } from "./segment.ts";
import type { LogWritten } from "./segment-appender.ts";
import { SegmentFiles } from "./segment-files.ts";
import { SpareSegment } from "./spare-segment.ts";
import type { StoredSegment } from "./stored-segment.ts";

export interface SavedState {
  /** The term, the vote and the commit index. Undefined when they have not changed since the last save. */
  readonly hardState: HardState | undefined;
  readonly entries: readonly Entry[];
  /**
   * The last entry of a snapshot that was just installed. If it is set, `saveRaftState` discards the old log, and starts a
   * new log with `entries`, which come right after the entry `start`. The commit index rises to at least `start.index`. Term
   * and vote stay the same unless `hardState` changes them.
   */
  readonly start?: EntryId | undefined;
  readonly endsSegment?: boolean | undefined;
}

type Done = (error?: Error) => void;

/** A `saveRaftState` call in progress. It may need several batches, and syncs each batch before it writes the next. */
interface Save extends SavedState {
  readonly done: Done;
  /**
   * The batches of this call that are already synced. `place` is a batch's position on disk. `entriesEnd` is the index in
   * `entries` after the batch's last entry.
   */
  readonly parts: { place: BatchPlace; entriesEnd: number }[];
  /** How many of `entries` have been written and synced so far. */
  written: number;
  hasWaited: boolean;
}

const noState: HardState = { term: 0, vote: undefined, commit: 0 };

/**
 * The Raft log on disk: term, vote, commit index and entries, as a sequence of batches. DESIGN.md explains the
 * decisions. The files batch.ts, records.ts and segment.ts define the bytes.
 *
 * Only one save may be in progress. The caller must hold the lock of the data directory.
 */
export class Persister implements LogView {
  /** Whether a save that finds no space waits for `retry`. Otherwise a full disk is a failure. */
  waitsOnFullDisk = false;
  readonly spare: SpareSegment;
  readonly #directory: string;
  /** The writer shares this object, so it sees what `resize` changes. */
  readonly #options: LogOptions;
  readonly #map: LogMap;
  readonly #tail: EntryTail;
  readonly #files: SegmentFiles;
  readonly #writer: LogWriter;
  #hardState: HardState;
  /**
   * The term, vote and commit index most recently passed to a disk write. Unlike `#hardState`, they may not be synced yet.
   */
  #hardStateWritten: HardState;
  #save: Save | undefined;
  /** Goes on with a save that waits for space. Undefined while an attempt is under way. */
  #resume: (() => void) | undefined;
  #failure: Error | undefined;
  #isClosed = false;
  /** Whether `compact` has deleted a file, and that is not durable yet. */
  #isRemoving = false;
  /** A segment whose removal is not durable yet. If no descriptor was free for the sync, the removal is repeated. */
  #droppedPath: string | undefined;
  #lastBatch = 0;

  /**
   * Opens the log in a directory. A missing or empty directory becomes an empty log. Everything in the opened log is
   * durable, even if an earlier process wrote it and did not sync it. `report` receives a message for each torn write or
   * unfinished file that was discarded.
   *
   * Throws CORRUPTION, FORMAT or IDENTITY before it changes anything on the disk. Throws IO_ERROR or NO_SPACE when the disk
   * fails.
   */
  static open(
    disk: Disk,
    directory: string,
    owner: LogOwner,
    options: Partial<LogOptions>,
    report: (line: string) => void,
  ): Persister {
    disk.createFolder(directory);
    const recovered = recoverLog(disk, directory, owner);
    const [lastBatch, batchMin] = [recovered?.last.number ?? 0, options.batchMin ?? 0];
    if (lastBatch < batchMin) throw setBackError(directory, batchMin, lastBatch);
    if (recovered?.torn !== undefined) report(describeCut(recovered.torn));
    // First remove old files: on a full disk, the next write may need their space.
    removeFiles(disk, directory, recovered?.obsoletePaths ?? [], report);
    return new Persister(disk, directory, owner, { ...defaultLogOptions, ...options }, recovered);
  }

  private constructor(
    disk: Disk,
    directory: string,
    owner: LogOwner,
    options: LogOptions,
    recovered: RecoveredLog | undefined,
  ) {
    this.#directory = directory;
    this.#options = options;
    this.#map = recovered?.map ?? new LogMap();
    this.#tail = new EntryTail(options.tailBytesMax);
    this.#files = new SegmentFiles(disk, batchSeed(owner), options.openSegmentsMax);
    this.spare = new SpareSegment(disk, directory);
    this.#writer = new LogWriter(disk, directory, owner, options, this.spare, (error) => this.#fail(error));
    this.#hardState = recovered?.hardState ?? noState;
    this.#hardStateWritten = this.#hardState;
    if (recovered === undefined) this.#beginLog();
    else {
      const { stored } = options;
      if (stored !== undefined) this.#dropStored(stored);
      try {
        this.#repeatLastBatch(disk, recovered);
      } catch (error) {
        if (!(error instanceof UnwrittenBatch) || stored === undefined) throw error;
        this.#dropStored({ ...stored, tailEntries: 0 });
        this.#repeatLastBatch(disk, recovered);
      }
    }
  }

  get firstIndex(): Index {
    return this.#map.firstIndex;
  }

  get lastIndex(): Index {
    return this.#map.lastIndex;
  }

  /** The number of the last batch that was written durably. It never decreases, even when a snapshot replaces the log. */
  get lastBatch(): number {
    return this.#lastBatch;
  }

  /** The total size of the log's files in bytes, including preallocated space. */
  get bytes(): number {
    let bytes = 0;
    for (const segment of this.#map.segments) bytes += segment.fileBytes;
    return bytes;
  }

  /** How much the log can still write without any free space, into blocks that it has allocated. */
  get heldBytes(): number {
    return this.#writer.heldBytes + this.spare.bytes;
  }

  get written(): Readonly<LogWritten> {
    return this.#writer.written;
  }

  /** The approximate memory used by the cache of recent log entries, in bytes. */
  get cachedBytes(): number {
    return this.#tail.bytes;
  }

  /** Returns the last index of the segment with the entry `index`. Undefined while that segment is the newest. */
  endOfSegmentWith(index: Index): Index | undefined {
    if (index < this.firstIndex) return this.firstIndex - 1;
    const segment = this.#map.segments.slice(0, -1).find(({ to }) => to > index);
    return segment && segment.to - 1;
  }

  /** Whether a segment that the log has dropped may still be on the disk. */
  get isRemoving(): boolean {
    return this.#droppedPath !== undefined;
  }

  /** Estimates the disk size of the saved entries after `index`, in bytes. */
  bytesAfter(index: Index): number {
    return this.#map.bytesAfter(index);
  }

  /** The log indexes of the config entries, ascending. Not a copy: the array may change when the log does. */
  get configurations(): readonly Index[] {
    return this.#map.configurations;
  }

  term(index: Index): Term | undefined {
    return this.#map.term(index);
  }

  /**
   * Returns consecutive entries from index `from` up to, but excluding, `limit`. Stops before their data exceeds `bytesMax`
   * bytes, but returns the first entry whatever its size. Throws CORRUPTION if an entry read from disk is corrupt.
   */
  slice(from: Index, limit: Index, bytesMax: number): Entry[] {
    assert(from >= this.firstIndex, "entries that were dropped from the log are not asked for");
    const end = Math.min(limit, this.lastIndex + 1);
    const tailFrom = Math.min(end, this.#tail.firstIndex ?? end);
    const entries: Entry[] = [];
    let bytesLeft = bytesMax;
    let next = from;
    while (next < tailFrom && bytesLeft >= 0) {
      const segment = this.#map.segmentOf(next);
      bytesLeft = this.#files.read(segment, next, Math.min(tailFrom, segment.to), bytesLeft, entries);
      next = from + entries.length;
    }
    for (; next < end && bytesLeft >= 0; next++) {
      const entry = this.#tail.at(next);
      bytesLeft -= entry.data.length;
      if (bytesLeft >= 0 || entries.length === 0) entries.push(entry);
    }
    return entries;
  }

  /** Removes the entries up to `index` from memory. `slice` can still read them from the files. */
  evict(index: Index): void {
    this.#tail.evict(index);
  }

  /** Returns the checks of the present segment files. */
  scrubs(disk: Disk, owner: LogOwner): FileScrub[] {
    return this.#map.segments.map((segment) => ({
      bytes: segment.contentBytes,
      isLive: () => this.#map.segments.includes(segment),
      steps: scrubSegment(disk, owner, segment),
    }));
  }

  /** Returns the hard state and the index range of the log as of the last completed `saveRaftState`. */
  readRaftState(): { hardState: HardState; firstIndex: Index; lastIndex: Index } {
    return { hardState: this.#hardState, firstIndex: this.firstIndex, lastIndex: this.lastIndex };
  }

  /**
   * Appends to the log and syncs it, without blocking the event loop. Then calls `done`. Only one save may be in progress.
   *
   * The first new entry must have an index of at most `lastIndex` + 1. Old entries from that index on are discarded.
   * Readers see the new entries just before `done` is called. The log keeps the entry objects, so the caller must not
   * change them.
   *
   * If `state.start` is set, the log is emptied and restarts after that entry. After a crash during such a save, recovery
   * finds the old log or a prefix of the new one, but never a mixture.
   *
   * After a failed write the content of the file is unknown. Retrying the sync would not help, because the kernel does not
   * write the failed pages again. So the log accepts no more writes, and every later save reports the same error. In this
   * case `done` may run before this method returns. Only a lack of space is no such failure, with `waitsOnFullDisk`.
   */
  saveRaftState(state: SavedState, done: Done): void {
    assert(!this.#isClosed, "a log is not written after it was closed");
    assert(this.#save === undefined, "one save at a time");
    this.#checkEntries(state);
    if (this.#failure !== undefined) {
      done(this.#failure);
      return;
    }
    const { entries, start, endsSegment } = state;
    const hardState = start === undefined ? state.hardState : this.#stateAnew(start, state.hardState);
    this.#save = { hardState, entries, start, endsSegment, done, parts: [], written: 0, hasWaited: false };
    this.#writePart(this.#save);
  }

  /** Whether the present save has lacked space. */
  get waitsForSpace(): boolean {
    return this.#save?.hasWaited === true;
  }

  /** Tries a save again that waits for space. */
  retry(): void {
    const resume = this.#resume;
    this.#resume = undefined;
    if (this.#save !== undefined) resume?.();
  }

  /** Changes these limits for all later writes. */
  resize(limits: Pick<LogOptions, "segmentBytesMax" | "batchBytesMax" | "aheadBytes">): void {
    Object.assign(this.#options, limits);
  }

  get isSaving(): boolean {
    return this.#save !== undefined;
  }

  /** A save that changes nothing, but begins a new segment, so that `compact` can delete the present one. */
  endSegment(done: Done): void {
    this.saveRaftState({ hardState: this.#hardState, entries: [], endsSegment: true }, done);
  }

  /**
   * Discards all entries, and restarts the log after the entry `start`. Blocks the event loop until the change is synced, so
   * use it only while a node opens its data directory.
   */
  restartSync(start: EntryId): void {
    assert(!this.#isClosed && this.#failure === undefined, "a log is not written after it ended");
    assert(this.#save === undefined, "one save at a time");
    const hardState = this.#stateAnew(start, undefined);
    try {
      writeHardState(this.#writer.startBatch(), hardState);
      const replaced = this.#showBatch(this.#writer.beginAnew(this.#startAfter(start)));
      this.#hardState = this.#hardStateWritten = hardState;
      this.#remove(replaced);
    } catch (error) {
      this.#fail(error as Error);
      throw error;
    }
  }

  /**
   * Deletes the oldest segment file if `keep` allows it. Returns true if more files can be deleted. Each call deletes at
   * most one file, and none until the last deletion is durable: otherwise a crash could leave a gap in the log.
   *
   * Safe to call during a save. After a disk error, the log accepts no more writes.
   */
  compact(keep: Keep): boolean {
    assert(!this.#isClosed, "a log is not written after it was closed");
    if (!this.#mayCompact(keep)) return false;
    if (this.#isRemoving) return true;
    this.#isRemoving = true;
    this.#droppedPath ??= this.#map.dropFirst().path;
    this.#files.beginRemove(this.#directory, this.#droppedPath, (error) => {
      this.#isRemoving = false;
      if (lacksDescriptor(error)) return;
      this.#droppedPath = undefined;
      if (error !== undefined && !this.#isClosed) this.#fail(error);
    });
    return this.#mayCompact(keep);
  }

  /**
   * Closes all files. A save in progress is abandoned: its `done` is never called, and its entries may or may not be in the
   * log after a restart.
   */
  close(): void {
    this.#isClosed = true;
    this.#save = undefined;
    this.#writer.close();
    this.#files.close();
  }

  /**
   * At startup, deletes old segments whose entries are already in the store. `applied` is the store's last applied entry. If
   * the log lacks that entry, the log does not match the store, and nothing is deleted.
   */
  #dropStored({ applied, tailEntries, tailBytes }: StoredPart): void {
    if (this.#map.term(applied.index) !== applied.term) return;
    const keep = { upTo: applied.index, tailEntries, tailBytes };
    while (mayDropFirst(this.#map, keep)) this.#remove([this.#map.dropFirst()]);
  }

  /**
   * Initializes a new log by writing a batch without entries. Even an empty log needs one batch, because every startup
   * copies the last batch into a new segment (`#repeatLastBatch`).
   */
  #beginLog(): void {
    writeHardState(this.#writer.startBatch(), noState);
    const place = this.#writer.begin({ firstIndex: 1, previousTerm: 0, hardState: noState }, 0, 0, 0);
    this.#showBatch(place);
  }

  /**
   * Makes the last batch of the recovered log durable. Copies the batch into a new segment, and that copy replaces the
   * original batch.
   *
   * The batch may exist only in the page cache: the previous process may have died before it synced the batch, or its sync
   * may have failed. Earlier batches need no copy, because each was synced before the next was written.
   */
  #repeatLastBatch(disk: Disk, recovered: RecoveredLog): void {
    const { last } = recovered;
    const payload = readPayload(disk, last.path, last.offset + batchHeaderBytes, last.payloadBytes);
    const start: SegmentStart = {
      firstIndex: last.firstIndex,
      previousTerm: this.#map.term(last.firstIndex - 1)!,
      hardState: last.hardStateBefore,
    };
    this.#writer.startBatch().raw(payload);
    const replaced = this.#showBatch(this.#writer.begin(start, last.number, last.afterBatch, last.link));
    const records = new RecordReader(payload);
    while (records.next()) this.#map.append(records);
    // The last batch now has a copy in the new segment. If the old segment held only that batch, delete its file. Without
    // this deletion, each restart of an idle node would leave one more file.
    this.#remove(replaced);
  }

  #remove(segments: readonly StoredSegment[]): void {
    this.#files.remove(
      this.#directory,
      segments.map(({ path }) => path),
    );
  }

  /**
   * Returns whether `compact` may drop the oldest segment. The segment must stay while an unfinished `save` overwrites some
   * of its entries. Dropping it would move the start of the log past the first entry that is being saved.
   */
  #mayCompact(keep: Keep): boolean {
    if (this.#failure !== undefined) return false;
    const savedFrom = this.#save?.entries[0]?.index ?? Number.POSITIVE_INFINITY;
    return mayDropFirst(this.#map, { ...keep, upTo: Math.min(keep.upTo, savedFrom - 1) });
  }

  #checkEntries({ entries, start }: SavedState): void {
    if (entries.length === 0) return;
    let index = entries[0]!.index;
    if (start !== undefined) assert(index === start.index + 1, "entries follow the start of the log");
    else {
      assert(index >= this.firstIndex, "entries that were dropped from the log are not replaced");
      assert(index <= this.lastIndex + 1, "entries follow the log without a gap");
    }
    for (const entry of entries) {
      assert(entry.index === index++, "entries follow each other without a gap");
      assert(entry.data.length <= entryDataBytesMax, "an entry fits into one batch");
    }
  }

  /** Encodes as many unwritten entries of `save` as fit into one batch, and starts to write that batch. */
  #writePart(save: Save): void {
    const { entries, written } = save;
    const entriesEnd = this.#partEnd(save);
    const start = this.#startOf(save);
    const writer = this.#writer.startBatch();
    const state = partState(save, entriesEnd);
    if (state !== undefined) {
      writeHardState(writer, state);
      this.#hardStateWritten = state;
    }
    for (let at = written; at < entriesEnd; at++) writeEntry(writer, entries[at]!);
    this.#writer.append(start, this.#beginningOf(save), (error, place) =>
      this.#partDone(save, entriesEnd, start, error, place),
    );
  }

  #beginningOf({ start, entries, written, endsSegment }: Save): SegmentRotation {
    if (endsSegment) return "early";
    if (written > 0) return "when-full";
    if (start !== undefined) return "anew";
    const isReplacement = entries.length > 0 && entries[0]!.index <= this.lastIndex;
    return isReplacement ? "now" : "when-full";
  }

  /**
   * Returns the position in `save.entries` just after the last entry that fits into the next batch. A batch holds at most
   * `batchBytesMax` bytes, or a single larger entry.
   */
  #partEnd(save: Save): number {
    const { entries, written } = save;
    let end = written;
    let bytes = 0;
    while (end < entries.length) {
      bytes += entries[end]!.data.length + entryOverheadBytes;
      if (end > written && bytes > this.#options.batchBytesMax) break;
      end++;
    }
    return end;
  }

  /** Returns the header fields for a new segment file, in case the next write of `save` has to start one. */
  #startOf(save: Save): SegmentStart {
    const { entries, written, start } = save;
    if (written === 0 && start !== undefined) return this.#startAfter(start);
    const firstIndex = entries[written]?.index ?? this.lastIndex + 1;
    const previousTerm = written > 0 ? entries[written - 1]!.term : this.#map.term(firstIndex - 1)!;
    return { firstIndex, previousTerm, hardState: this.#hardStateWritten };
  }

  #startAfter({ index, term }: EntryId): SegmentStart {
    return { firstIndex: index + 1, previousTerm: term, hardState: this.#hardStateWritten };
  }

  /**
   * Returns the term, vote and commit index to store when a snapshot replaces the log. Raises the commit index to at least
   * `index`, where the snapshot ends.
   */
  #stateAnew({ index }: EntryId, hardState: HardState | undefined): HardState {
    assert(index >= this.#hardState.commit, "a log does not begin anew before what was decided");
    const { term, vote, commit } = hardState ?? this.#hardState;
    return { term, vote, commit: Math.max(commit, index) };
  }

  #partDone(
    save: Save,
    entriesEnd: number,
    start: SegmentStart,
    error: Error | undefined,
    place: BatchPlace | undefined,
  ): void {
    if (this.#isClosed || this.#save !== save) return;
    if (error instanceof UnwrittenBatch && this.waitsOnFullDisk) {
      this.#hardStateWritten = start.hardState;
      save.hasWaited = true;
      this.#resume = () => this.#writePart(save);
      return;
    }
    if (place === undefined) {
      this.#fail(error instanceof UnwrittenBatch ? error.original : error!);
      return;
    }
    save.parts.push({ place, entriesEnd });
    save.written = entriesEnd;
    if (entriesEnd < save.entries.length) this.#writePart(save);
    else this.#finish(save);
  }

  #finish(save: Save): void {
    this.#save = undefined;
    const replaced: StoredSegment[] = [];
    let at = 0;
    for (const part of save.parts) {
      replaced.push(...this.#showBatch(part.place));
      for (; at < part.entriesEnd; at++) {
        const entry = save.entries[at]!;
        this.#map.append(entry);
        this.#tail.push(entry);
      }
    }
    this.#hardState = this.#hardStateWritten;
    try {
      this.#remove(replaced);
    } catch (error) {
      this.#fail(error as Error);
    }
    save.done(this.#failure);
  }

  /**
   * Records the disk position of a synced batch in the log's in-memory index (`#map`). Returns the segments that the batch
   * has replaced. The caller must then add the batch's entries to `#map`, and delete the returned segments.
   */
  #showBatch({ segment, begins, offset, limit }: BatchPlace): StoredSegment[] {
    this.#lastBatch = this.#writer.lastBatch;
    let replaced: StoredSegment[] = [];
    if (begins) {
      replaced = this.#map.beginSegment(segment);
      this.#tail.truncate(isStartOfLog(segment.header) ? 0 : segment.header.firstIndex);
    }
    segment.addBatch(this.lastIndex + 1, offset, limit);
    return replaced;
  }

  #fail(error: Error): void {
    this.#failure = error;
    const save = this.#save;
    this.#save = undefined;
    this.#writer.close();
    save?.done(error);
  }
}

/**
 * Returns the hard state to store in the next batch of `save`. If that batch is not the last, caps the commit index at the
 * batch's last entry. Without the cap, a crash between two batches could leave a commit index beyond the end of the log.
 */
function partState(save: Save, entriesEnd: number): HardState | undefined {
  const { hardState, entries } = save;
  if (hardState === undefined || entriesEnd === entries.length) return hardState;
  return { ...hardState, commit: Math.min(hardState.commit, entries[entriesEnd - 1]!.index) };
}

function readPayload(disk: Disk, path: string, offset: number, length: number): Bytes {
  return withFile(disk, path, (file) => file.read(offset, length));
}
