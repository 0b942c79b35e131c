import { type MemoryFor, sqlitePageBytes } from "../../env/tables/tables.ts";
import { assert } from "../../lib/assert.ts";
import { type Bytes, compareBytes, emptyBytes } from "../../lib/bytes.ts";
import { DecodeError } from "../../lib/codec.ts";
import { rowCostBytes } from "../compaction/hidden-rows.ts";
import type { KeyPlace, RowCursor } from "../read/cursor.ts";
import type { ShownRow } from "../read/shown-row.ts";
import { isTombstoneRecord, type MutableLife, readLife, valueBetween } from "../record.ts";
import { type RowBlock, RowPointer } from "./block.ts";
import { BlocksAhead } from "./blocks-ahead.ts";
import type { Run } from "./run.ts";
import type { Section } from "./section.ts";
import type { SectionName } from "./split.ts";

/**
 * To skip a key's versions, a cursor steps over at most this many rows before it switches to a binary search. A key may
 * have millions of versions.
 */
const stepsMax = 8;

export interface BlockReading {
  /** Allocates the buffers that blocks are read into. They must not be reused while the cursor is in use. */
  readonly memoryFor?: MemoryFor | undefined;
  readonly fillCache?: boolean;
  /** If true, the cursor must not be asked for values. */
  readonly readsHeads?: boolean;
  /**
   * If true, the cursor moves through the heads of a file with huge values, and reads a value when it is asked for. It may
   * also pass keys that it cannot see.
   */
  readonly isLazy?: boolean;
}

/**
 * A cursor over one section of a run's files, giving the newest version of each key at or below `sequence`. It holds no
 * SQLite transaction on the run's files between calls, so it may stay open indefinitely.
 */
export class RunCursor implements RowCursor {
  hasNewer = false;
  readonly #run: Run;
  readonly #sequence: number;
  /**
   * The cursor's position: file `#part` of the run, block `#blockNumber` of that file, and row `#pointer.row` of that
   * block. `#block` is undefined while the cursor is invalid.
   */
  #part = -1;
  #section: Section | undefined;
  #hasOneRowPerKey = false;
  #blockNumber = 0;
  #block: RowBlock | undefined;
  readonly #pointer = new RowPointer(emptyBytes);
  readonly keyPlace: KeyPlace = this.#pointer;
  /**
   * The block that was loaded before the current one. The cursor keeps it because backward iteration often looks into the
   * preceding block, and then goes back to the block that it came from.
   */
  #last: { readonly part: number; readonly blockNumber: number; readonly block: RowBlock } | undefined;
  #key: Bytes | undefined;
  readonly #ahead: BlocksAhead;
  /** Whether the blocks that the cursor reads go into the cache. */
  readonly #fillCache: boolean;
  readonly #readsHeads: boolean;
  readonly #isLazy: boolean;
  readonly #defersValues: boolean;
  readonly #memoryFor: MemoryFor | undefined;
  /** Whether the current block has heads in the place of rows, and the cursor that then reads the values. */
  #lacksValues = false;
  #values: RunCursor | undefined;
  readonly #name: SectionName;

  constructor(
    run: Run,
    sequence: number,
    { memoryFor, fillCache = false, readsHeads = false, isLazy = false }: BlockReading = {},
    name: SectionName = "newest",
  ) {
    this.#name = name;
    this.#isLazy = isLazy;
    this.#defersValues = isLazy && !readsHeads;
    this.#memoryFor = memoryFor;
    this.#fillCache = fillCache;
    this.#readsHeads = readsHeads;
    this.#run = run;
    this.#ahead = new BlocksAhead(memoryFor);
    this.#sequence = sequence;
  }

  get isValid(): boolean {
    return this.#block !== undefined;
  }

  get isBlind(): boolean {
    return this.#pointer.sequence > this.#sequence;
  }

  get key(): Bytes {
    this.#checkValid();
    this.#key ??= this.#pointer.key();
    return this.#key;
  }

  get sequence(): number {
    this.#checkValid();
    return this.#pointer.sequence;
  }

  isTombstone(): boolean {
    this.#checkValid();
    if (this.isBlind) return true;
    const { bytes, keyEnd, recordEnd } = this.#pointer;
    try {
      return isTombstoneRecord(bytes, keyEnd, recordEnd);
    } catch (error) {
      throw this.#named(error);
    }
  }

  value(): Bytes {
    this.#checkValid();
    if (this.#lacksValues) return this.#withValue().value();
    const { bytes, keyEnd, recordEnd } = this.#pointer;
    try {
      const value = valueBetween(bytes, keyEnd, recordEnd);
      assert(value !== undefined, "a tombstone has no value");
      return value;
    } catch (error) {
      throw this.#named(error);
    }
  }

  compareKey(key: Bytes): number {
    this.#checkValid();
    return this.#pointer.compareKey(key);
  }

  readRow(row: ShownRow): void {
    this.#checkValid();
    if (this.#lacksValues && !this.isTombstone()) this.#withValue().readRow(row);
    else this.#section!.show(this.#pointer, row);
  }

  #withValue(): RunCursor {
    this.#values ??= new RunCursor(this.#run, Infinity, { memoryFor: this.#memoryFor }, this.#name);
    const { key, sequence } = this;
    this.#values.#seekInPart(this.#part, key, this.#hasOneRowPerKey ? Infinity : sequence);
    if (this.#values.#isOnKey(key, 0, key.length) && this.#values.sequence === sequence) return this.#values;
    throw this.#section!.table.damaged("a head has no row");
  }

  readLife(life: MutableLife): void {
    this.#checkValid();
    const { bytes, keyEnd, recordEnd } = this.#pointer;
    try {
      readLife(bytes, keyEnd, recordEnd, life);
    } catch (error) {
      throw this.#named(error);
    }
  }

  noteHidden(): void {
    this.#run.hiddenBytes += rowCostBytes + this.#pointer.recordEnd - this.#pointer.keyStart;
  }

  /** Moves to the version of `key` that the cursor can see, and returns whether there is one. The run must have the key. */
  find(key: Bytes): boolean {
    const at = this.#run.partOf(key);
    const { blocks, table } = this.#sectionOf(at);
    if (blocks === 0 || table.footer.sequenceMin > this.#sequence) this.#invalidate();
    else this.#seekInPart(at, key, this.#sequence);
    return this.#isOnKey(key, 0, key.length);
  }

  /** Moves to the next key. In a run with split files, `older` is the cursor that has just searched the older versions. */
  next(older?: RunCursor): void {
    this.#checkValid();
    const part = this.#part;
    const mayPass = this.#isLazy && this.isBlind && this.#hasOneRowPerKey;
    this.#leaveForward();
    if (mayPass && this.#part === part) this.#passLaterKeys(older?.isValid ? older.#pointer : undefined);
    this.#settleForward();
  }

  /** Skips the keys that are newer than the snapshot, up to `limit`. Stays within the block, so that no step takes long. */
  #passLaterKeys(limit: RowPointer | undefined): void {
    const pointer = this.#pointer;
    const last = this.#block!.count - 1;
    while (this.isBlind && pointer.row < last && (limit === undefined || pointer.hasSmallerKey(limit)))
      this.#loadRow(pointer.row + 1);
  }

  nextRow(): void {
    this.#checkValid();
    this.#stepForward();
  }

  prev(): void {
    this.#checkValid();
    this.#leaveBackward();
    this.#settleBackward();
  }

  seekToFirst(): void {
    this.#enterPartForward(0);
    this.#settleForward();
  }

  seekToLast(): void {
    this.#enterPartBackward(this.#run.parts.length - 1);
    this.#settleBackward();
  }

  seek(target: Bytes, end?: Bytes): void {
    if (end !== undefined && this.#hasNothingBetween(target, end)) return this.#invalidate();
    this.#seekRow(target, Infinity);
    this.#settleForward();
  }

  seekAfter(target: Bytes): void {
    this.#seekRow(target, afterAllVersions);
    this.#settleForward();
  }

  seekBefore(target: Bytes): void {
    const at = this.#run.partOf(target);
    const part = this.#run.parts[at];
    if (
      part === undefined ||
      this.#isEmpty(at) ||
      compareBytes(target, part.from ?? part.table.file.smallest) <= 0
    )
      this.#enterPartBackward(at - 1);
    else {
      const block = this.#enter(at, this.#sectionOf(at).blockOf(target));
      this.#stepBackward(this.#sectionOf(at).lowerBound(block, this.#pointer, target, Infinity));
    }
    this.#settleBackward();
  }

  nextVersion(): boolean {
    this.#checkValid();
    const { bytes, keyStart, keyEnd } = this.#pointer;
    this.#stepForward();
    return this.#isOnKey(bytes, keyStart, keyEnd);
  }

  /** Skips the remaining versions of the current key, and stops at the first row of the next key. */
  #leaveForward(): void {
    if (this.#hasOneRowPerKey) return this.#stepForward();
    const { bytes, keyStart, keyEnd } = this.#pointer;
    for (let steps = 0; steps < stepsMax; steps++) {
      // The next block may have only older versions. The index tells that without a read.
      if (this.#pointer.row + 1 === this.#block!.count && (steps > 0 || this.#section!.hasMostlyVersions))
        break;
      this.#stepForward();
      if (!this.#isOnKey(bytes, keyStart, keyEnd)) return;
      this.noteHidden();
    }
    this.#run.hiddenBytes += sqlitePageBytes;
    this.#seekRow(bytes.subarray(keyStart, keyEnd), afterAllVersions);
  }

  /** Moves backward to the last row (the oldest version) of the previous key. */
  #leaveBackward(): void {
    const { bytes, keyStart, keyEnd } = this.#pointer;
    for (let steps = 0; steps < stepsMax; steps++) {
      this.#stepBackward();
      if (!this.#isOnKey(bytes, keyStart, keyEnd)) return;
    }
    this.#seekRow(bytes.subarray(keyStart, keyEnd), Infinity);
    this.#stepBackward();
  }

  #isOnKey(bytes: Bytes, keyStart: number, keyEnd: number): boolean {
    return this.#block !== undefined && this.#pointer.hasKeyOf(bytes, keyStart, keyEnd);
  }

  /**
   * Moves to the newest version of the current key that the snapshot (`#sequence`) can see. If all versions are too new, the
   * cursor does not move, and `isBlind` is true. Precondition: the cursor is either on the key's newest version, or already
   * on a version that the snapshot can see.
   */
  #settleForward(): void {
    this.hasNewer = this.#block !== undefined && this.isBlind;
    if (!this.hasNewer || this.#hasOneRowPerKey) return;
    const { bytes, keyStart, keyEnd, row } = this.#pointer;
    const [part, blockNumber] = [this.#part, this.#blockNumber];
    for (let steps = 1; this.#isOnKey(bytes, keyStart, keyEnd); steps++) {
      if (!this.isBlind) return;
      if (steps < stepsMax) this.#stepForward();
      else this.#seekRow(bytes.subarray(keyStart, keyEnd), this.#sequence);
    }
    this.#load(part, blockNumber, row);
  }

  /**
   * Moves to the newest version of the current key that the snapshot (`#sequence`) can see. Before the call, the cursor must
   * be on the key's oldest version. If all versions are newer than the snapshot, the cursor does not move, and `isBlind` is
   * true.
   */
  #settleBackward(): void {
    if (this.#block === undefined || this.isBlind || this.#hasOneRowPerKey) return;
    const { bytes, keyStart, keyEnd } = this.#pointer;
    for (let steps = 0; steps < stepsMax; steps++) {
      const { row } = this.#pointer;
      const [part, blockNumber] = [this.#part, this.#blockNumber];
      this.#stepBackward();
      if (this.#isOnKey(bytes, keyStart, keyEnd) && this.#pointer.sequence <= this.#sequence) continue;
      return this.#load(part, blockNumber, row);
    }
    this.#seekRow(bytes.subarray(keyStart, keyEnd), this.#sequence);
  }

  /**
   * Moves to the first row at or after (`target`, `sequence`). That row may be too new for this cursor's snapshot;
   * `#settleForward` skips such rows.
   */
  #seekRow(target: Bytes, sequence: number): void {
    const at = this.#run.partOf(target);
    const part = this.#run.parts[at];
    if (part === undefined) return this.#invalidate();
    if (this.#isEmpty(at)) return this.#enterPartForward(at + 1);
    const isCut = part.from !== undefined && compareBytes(target, part.from) < 0;
    if (isCut) this.#seekInPart(at, part.from!, Infinity);
    else this.#seekInPart(at, target, sequence);
  }

  /**
   * Searches the run's file `parts[at]`. Moves to the first row that sorts at or after the key `target` with the sequence
   * number `sequence`. If the file has no such row, moves to the start of the next file.
   */
  #seekInPart(at: number, target: Bytes, sequence: number): void {
    const section = this.#sectionOf(at);
    const blockNumber = section.blockOf(target, sequence, this.#fillCache);
    const block = this.#enter(at, blockNumber);
    const row = section.lowerBound(block, this.#pointer, target, sequence);
    if (row < block.count) this.#loadRow(row);
    else if (blockNumber + 1 < section.blocks) this.#load(at, blockNumber + 1, 0);
    else this.#enterPartForward(at + 1);
  }

  #stepForward(): void {
    const row = this.#pointer.row + 1;
    if (row < this.#block!.count) this.#loadRow(row);
    else if (this.#blockNumber + 1 < this.#section!.blocks) this.#load(this.#part, this.#blockNumber + 1, 0);
    else this.#enterPartForward(this.#part + 1);
  }

  #stepBackward(fromRow = this.#pointer.row): void {
    const row = fromRow - 1;
    if (row >= 0) this.#loadRow(row);
    else if (this.#blockNumber > 0) this.#loadLast(this.#part, this.#blockNumber - 1);
    else return this.#enterPartBackward(this.#part - 1);
    this.#leaveMergedRows();
  }

  #leaveMergedRows(): void {
    const { from } = this.#run.parts[this.#part]!;
    if (from !== undefined && this.#pointer.compareKey(from) < 0) this.#enterPartBackward(this.#part - 1);
  }

  /**
   * Moves to the first row of a part (a file of the run). Skips the rows that a merge has already copied to another
   * run.
   */
  #enterPartForward(first: number): void {
    let at = first;
    while (at < this.#run.parts.length && this.#isEmpty(at)) at++;
    const part = this.#run.parts[at];
    if (part === undefined) return this.#invalidate();
    if (part.from !== undefined) return this.#seekInPart(at, part.from, Infinity);
    this.#load(at, 0, 0);
  }

  #enterPartBackward(last: number): void {
    let at = last;
    while (at >= 0 && this.#isEmpty(at)) at--;
    if (at < 0) return this.#invalidate();
    this.#loadLast(at, this.#sectionOf(at).blocks - 1);
    this.#leaveMergedRows();
  }

  #load(part: number, blockNumber: number, row: number): void {
    this.#enter(part, blockNumber);
    this.#loadRow(row);
  }

  #loadLast(part: number, blockNumber: number): void {
    this.#loadRow(this.#enter(part, blockNumber).count - 1);
  }

  #loadRow(row: number): void {
    this.#key = undefined;
    this.#section!.load(this.#pointer, this.#block!, row);
  }

  /** Moves the cursor to a block. Reads the block unless it is the current or the previously visited one. */
  #enter(part: number, blockNumber: number): RowBlock {
    const [block, last] = [this.#block, this.#last];
    if (block !== undefined) {
      if (this.#part === part && this.#blockNumber === blockNumber) return block;
      this.#last = { part: this.#part, blockNumber: this.#blockNumber, block };
    }
    const isLast = last !== undefined && last.part === part && last.blockNumber === blockNumber;
    const section = this.#sectionOf(part);
    const entered = isLast ? last.block : this.#read(section, blockNumber);
    const { rows, keys, split } = section.table.footer;
    this.#hasOneRowPerKey = split === undefined ? rows === keys : this.#name !== "older";
    this.#lacksValues = this.#defersValues && section.hasHeads;
    this.#section = section;
    this.#part = part;
    this.#blockNumber = blockNumber;
    this.#block = entered;
    return entered;
  }

  #read(section: Section, blockNumber: number): RowBlock {
    return this.#fillCache ? section.rows(blockNumber) : section.rowsAhead(blockNumber, this.#ahead);
  }

  /**
   * Returns true only if the run certainly has no key in [start, end). False means "unknown". This test is cheaper than a
   * seek, because it loads at most the block for `start`. A seek might also load the next block, which can hold a value of
   * several MB.
   */
  #hasNothingBetween(start: Bytes, end: Bytes): boolean {
    const at = this.#run.partOf(start);
    const table = this.#run.parts[at]?.table;
    if (table === undefined || compareBytes(table.file.smallest, end) >= 0) return true;
    const section = this.#sectionOf(at);
    if (section.blocks === 0) return false;
    const blockNumber = section.blockOf(start);
    // A section may end before its file does, and then the next file may have keys of the range.
    if (section.blockOf(end) > blockNumber || compareBytes(table.file.largest, end) < 0) return false;
    const block = this.#enter(at, blockNumber);
    return section.lowerBound(block, this.#pointer, start, Infinity) === block.count;
  }

  #invalidate(): void {
    this.#part = -1;
    this.#block = undefined;
  }

  #sectionOf(part: number): Section {
    const { table } = this.#run.parts[part]!;
    return (this.#readsHeads || (this.#defersValues && table.hasHugeValues) ? table.heads : table.rows)[
      this.#name
    ];
  }

  #isEmpty(part: number): boolean {
    return this.#sectionOf(part).blocks === 0;
  }

  /** Converts a DecodeError into a CORRUPTION error that names the current file. Returns other errors unchanged. */
  #named(error: unknown): unknown {
    return error instanceof DecodeError ? this.#section!.table.damaged(error.message, error) : error;
  }

  #checkValid(): void {
    assert(this.#block !== undefined, "the cursor is on a key");
  }
}

/** Seeking to this sequence number lands after all versions of a key, because versions sort from high to low. */
const afterAllVersions = -1;
