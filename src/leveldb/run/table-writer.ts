import type { TableBuilder } from "../../env/tables/tables.ts";
import { assert } from "../../lib/assert.ts";
import { type Bytes, copyBytes, emptyBytes } from "../../lib/bytes.ts";
import { crc32 } from "../../lib/checksum.ts";
import { hashRange } from "../../lib/key-hash.ts";
import type { TableFile } from "../manifest.ts";
import { isTombstoneAt } from "../record.ts";
import type { DroppedRows } from "../retention.ts";
import { AgingCounter } from "./aging.ts";
import { checksumBytes, sealBlock, seedOfAppendix } from "./block.ts";
import { buildFilter } from "./bloom-filter.ts";
import { type FileSample, KeySampler } from "./key-sample.ts";
import { SectionWriter } from "./section-writer.ts";
import { type SectionExtent, type SectionName, seedOfSection } from "./split.ts";
import { chainSeed, encodeFooter } from "./table-footer.ts";
import { defaultLayout } from "./table-layout.ts";

/**
 * Writes rows into the blocks of one file. `finish` returns the description of the file for MANIFEST. Rows must
 * come in order.
 */
export class TableWriter {
  readonly #number: number;
  readonly #table: TableBuilder;
  readonly #newest: SectionWriter;
  readonly #deleted: SectionWriter;
  readonly #older: SectionWriter;
  readonly #splits: boolean;
  readonly #isBottom: boolean;
  readonly #extents: SectionExtent[] = [];
  #deletedMax = 0;
  readonly #filterBitsPerKey: number;
  readonly #sampler = new KeySampler();
  readonly #aging = new AgingCounter();
  readonly #dropped: DroppedRows | undefined;
  #hashes = new Uint32Array(1024);
  #keys = 0;
  #rows = 0;
  #blocks = 0;
  #chain = chainSeed;
  #bytes = 0;
  #contentBytes = 0;
  #sequenceMin = Number.MAX_SAFE_INTEGER;
  #sequenceMax = 0;
  #smallest: Bytes = emptyBytes;
  /** A copy of the last row's key, because the caller may overwrite the original. */
  #last = new Uint8Array(64);
  #lastLength = -1;
  #lastSequence = 0;

  /**
   * `number` is the file's number. `dropped` gives the key prefix of temporary rows: rows that a merge drops once they are
   * older than the oldest readable sequence number. The writer counts their bytes, so that the store can predict how much
   * space a merge will free. `isBottom` says that no older run has any of the keys.
   */
  constructor(
    number: number,
    table: TableBuilder,
    dropped?: DroppedRows,
    layout = defaultLayout,
    isBottom = false,
  ) {
    const writerOf = (section: SectionName) =>
      new SectionWriter(section, layout, (block, end) => this.#addRows(section, block, end));
    this.#newest = writerOf("newest");
    this.#deleted = writerOf("deleted");
    this.#older = writerOf("older");
    this.#splits = layout.splits === true;
    this.#isBottom = isBottom;
    this.#filterBitsPerKey = layout.filterBitsPerKey;
    this.#dropped = dropped;
    this.#number = number;
    this.#table = table;
  }

  /** Size of all blocks so far, in bytes. */
  get bytes(): number {
    return this.#bytes + this.#newest.waitingBytes + this.#deleted.waitingBytes + this.#older.waitingBytes;
  }

  /** The memory that the indexes of the rows take until the file is finished, in bytes. */
  get indexBytes(): number {
    return (
      this.#newest.builder.separatorBytes +
      this.#deleted.builder.separatorBytes +
      this.#older.builder.separatorBytes
    );
  }

  get hasFullHeads(): boolean {
    return this.#newest.heads?.isFull === true || this.#older.heads?.isFull === true;
  }

  /** Returns a copy of the last key. Requires at least one row. */
  lastKey(): Bytes {
    assert(this.#lastLength >= 0, "a file has a row before it has a last key");
    return this.#last.slice(0, this.#lastLength);
  }

  /**
   * Adds a row. In `bytes`, the key is at [keyStart, keyEnd), and the record follows up to `recordEnd`. Requires that
   * rows ascend by key, and that the versions of a key descend by sequence number.
   */
  add(bytes: Bytes, keyStart: number, keyEnd: number, recordEnd: number, sequence: number): void {
    const order = this.#replaceLast(bytes, keyStart, keyEnd);
    assert(order < 0 || (order === 0 && sequence < this.#lastSequence), "rows go into a run in order");
    if (order !== 0) this.#noteKey(bytes, keyStart, keyEnd, recordEnd, sequence);
    // This row has the same key as the previous row, so it is an older version. It was overwritten at `#lastSequence`. Count
    // its bytes as future garbage: a merge can drop it once the store discards the history before that sequence number.
    else this.#aging.add(this.#lastSequence, recordEnd - keyStart);
    this.#noteRow(recordEnd - keyStart, sequence);
    const section = this.#sectionFor(order !== 0, isTombstoneAt(bytes, keyEnd));
    if (section !== this.#newest) section.takesTurns = this.#newest.takesTurns = true;
    if (section === this.#deleted) this.#deletedMax = Math.max(this.#deletedMax, sequence);
    section.builder.add(bytes, keyStart, keyEnd, recordEnd, sequence);
    section.heads?.add(
      bytes,
      keyStart,
      keyEnd,
      recordEnd,
      sequence,
      bytes[keyStart] !== this.#dropped?.prefix,
    );
  }

  /**
   * Completes the file, and returns its description for MANIFEST. The description lacks the file size (`bytes`), which
   * the caller fills in. The content of the file is durable when the call returns. Requires at least one row.
   */
  finish(): Omit<TableFile, "bytes"> & { readonly sample: FileSample } {
    assert(this.#rows > 0, "a run has rows");
    const sections = [this.#newest, this.#deleted, this.#older];
    const [index, ...furtherIndexes] = sections.map((section) => section.finish());
    // `#aging` has counted the bytes that later merges can free, but before compression. `shrunk` is the file's compression
    // ratio. It is used below to convert those counts into bytes on disk.
    const shrunk = this.#bytes / sections.reduce((sum, { builder }) => sum + builder.plainBytes, 0);
    const dataBlocks = this.#blocks;
    this.#addMeta(buildFilter(this.#hashes.subarray(0, this.#keys), this.#filterBitsPerKey));
    this.#addMeta(index!);
    const headBlocks = this.#addHeads(this.#newest);
    const isSplit = this.#extents.some(({ section }) => section !== "newest");
    const splitBlocks = isSplit ? this.#addSplit(furtherIndexes) : 0;
    const footer = {
      rows: this.#rows,
      keys: this.#keys,
      dataBlocks,
      sequenceMin: this.#sequenceMin,
      sequenceMax: this.#sequenceMax,
      contentBytes: this.#contentBytes,
      smallest: this.#smallest,
      largest: this.lastKey(),
      chain: this.#chain,
      sample: this.#sampler.take(),
      ...(isSplit && { split: { deletedMax: this.#deletedMax, extents: this.#extents } }),
    };
    const checksum = this.#addMeta(encodeFooter(footer));
    this.#table.finish();
    const { rows, smallest, largest, sample } = footer;
    const { sequenceMin, sequenceMax } = footer;
    return {
      number: this.#number,
      rows,
      blocks: this.#blocks,
      checksum,
      smallest,
      largest,
      ...(sections.some(({ builder }) => builder.hasPacked) && { isPacked: true }),
      ...(headBlocks > 0 && { headBlocks }),
      ...(isSplit && { splitBlocks }),
      aging: this.#aging.take().map(({ floor, bytes }) => ({ floor, bytes: Math.floor(bytes * shrunk) })),
      sample: { ...sample, sequenceMin, sequenceMax },
    };
  }

  abandon(): void {
    this.#table.abandon();
  }

  #sectionFor(isNewest: boolean, isTombstone: boolean): SectionWriter {
    if (!this.#splits) return this.#newest;
    if (!isNewest) return this.#older;
    return isTombstone && this.#isBottom ? this.#deleted : this.#newest;
  }

  /** Compares the last key with the given one, which replaces it. Only the bytes after their common prefix are copied. */
  #replaceLast(bytes: Bytes, keyStart: number, keyEnd: number): number {
    let last = this.#last;
    const length = keyEnd - keyStart;
    const limit = Math.min(this.#lastLength, length);
    let at = 0;
    while (at < limit && last[at] === bytes[keyStart + at]) at++;
    const order = at < limit ? last[at]! - bytes[keyStart + at]! : this.#lastLength - length;
    if (length > last.length) {
      this.#last = last = new Uint8Array(2 * length);
      at = 0;
    }
    for (; at < length; at++) last[at] = bytes[keyStart + at]!;
    this.#lastLength = length;
    return order;
  }

  #noteKey(bytes: Bytes, keyStart: number, keyEnd: number, recordEnd: number, sequence: number): void {
    if (this.#dropped !== undefined && keyEnd > keyStart && bytes[keyStart] === this.#dropped.prefix)
      this.#aging.add(sequence + 1, recordEnd - keyStart);
    const hash = hashRange(bytes, keyStart, keyEnd);
    if (this.#keys === this.#hashes.length) this.#hashes = grown(this.#hashes);
    this.#hashes[this.#keys++] = hash;
    this.#sampler.add(hash, isTombstoneAt(bytes, keyEnd) ? 0 : recordEnd - keyStart);
    if (this.#rows === 0) this.#smallest = copyBytes(bytes.subarray(keyStart, keyEnd));
  }

  #noteRow(contentBytes: number, sequence: number): void {
    this.#rows++;
    this.#contentBytes += contentBytes;
    this.#lastSequence = sequence;
    if (sequence < this.#sequenceMin) this.#sequenceMin = sequence;
    if (sequence > this.#sequenceMax) this.#sequenceMax = sequence;
  }

  #addRows(section: SectionName, block: Bytes, end: number): void {
    const before = this.#extents.at(-1)?.section === section ? this.#extents.pop()!.blocks : 0;
    this.#extents.push({ section, blocks: before + 1 });
    this.#addSealed(block, end, seedOfSection(this.#number, section));
  }

  /** Writes the blocks that only a split file has, and returns their number. */
  #addSplit(indexes: readonly Bytes[]): number {
    const first = this.#blocks;
    this.#addHeads(this.#older);
    for (const index of indexes) this.#addMeta(index, seedOfAppendix(this.#number));
    return this.#blocks - first;
  }

  /** Writes the heads and their index, if they are worth their space. Returns the number of blocks with heads. */
  #addHeads({ heads }: SectionWriter): number {
    if (heads?.isWorthIt !== true) return 0;
    const [first, seed] = [this.#blocks, seedOfAppendix(this.#number)];
    const index = heads.finish((block, end) => this.#addSealed(block, end, seed));
    const count = this.#blocks - first;
    this.#addMeta(index, seed);
    return count;
  }

  #addMeta(payload: Bytes, seed = this.#number): number {
    const block = new Uint8Array(payload.length + checksumBytes);
    block.set(payload);
    return this.#addSealed(block, payload.length, seed);
  }

  /** Appends the checksum to the payload block[0, end), and writes the block to the table file. Returns the checksum. */
  #addSealed(block: Bytes, end: number, seed = this.#number): number {
    const checksum = sealBlock(block, end, seed, this.#blocks++);
    this.#table.add(block.subarray(0, end + checksumBytes));
    this.#bytes += end + checksumBytes;
    this.#chain = crc32(block.subarray(end, end + checksumBytes), this.#chain);
    return checksum;
  }
}

function grown(words: Uint32Array<ArrayBuffer>): Uint32Array<ArrayBuffer> {
  const larger = new Uint32Array(2 * words.length);
  larger.set(words);
  return larger;
}
