import { blockBytesIn, pageBlockBytes } from "../../env/tables/tables.ts";
import { type Bytes, compareRange, copyRange } from "../../lib/bytes.ts";
import { ByteReader, ByteWriter } from "../../lib/codec.ts";
import { writeVarint } from "../../lib/varint.ts";
import { checksumBytes, offsetBytes, rowsTrailerBytes, writeU32 } from "./block.ts";
import { BlockIndexBuilder, blockBytesPerIndexByte } from "./block-index.ts";
import { packRows, savesEnough, sharedBytesMax } from "./packed-block.ts";
import type { TableLayout } from "./table-layout.ts";

/** The maximum size of a row's header, which has three varints: sequence number, key length and record length. */
const rowHeaderBytesMax = 24;
/**
 * A compressed block may hold at most this many times the block size in uncompressed data. Reading one key decompresses its
 * whole block, so larger blocks would slow down reads.
 */
const packedBlocksMax = 8;
/**
 * Target fill ratio of a compressed block. It is below 1 because the compressed size is only predicted, and a block that
 * turns out too large must be compressed again with fewer rows.
 */
const aimedFill = 0.97;
/**
 * A block below `sparseBytes` would leave a quarter of its page empty. It takes one more row if it then stays below
 * `overflowingBytesMax`: SQLite fills an overflow page, and keeps the small rest in a page that other blocks share.
 */
const sparseBytes = 3072;
const overflowingBytesMax = 6100;
/** A block is at least this many times as large as the separator that follows it. */
const blockBytesPerSeparatorByte = 8;

/** Callback that receives a finished block. The payload ends at `end`, and is followed by room for the checksum. */
export type BlockSink = (block: Bytes, end: number) => void;

/**
 * Splits sorted rows into the blocks of one file, and builds the block index.
 *
 * A block always occupies whole SQLite pages, so merely shrinking a block saves no space. With compression, the builder
 * therefore puts more rows into each block. It uses the previous block's compression ratio to estimate how many rows will
 * fit. Rows that do not fit go into the next block.
 */
export class BlockBuilder {
  /** Whether at least one block was written in compressed form (packed-block.ts). */
  hasPacked = false;
  /** Uncompressed size of all completed blocks, in bytes. */
  plainBytes = 0;
  readonly #layout: TableLayout;
  readonly #indexesSequences: boolean;
  readonly #sink: BlockSink;
  readonly #index = new BlockIndexBuilder();
  readonly #packed = new ByteWriter();
  /** The size limits of the next block in bytes: `#storedBytesMax` after compression, and `#plainBytesMax` before it. */
  readonly #storedBytesMax: number;
  #plainBytesMax: number;
  /** Buffer of the encoded rows that are not written to a block yet. `#offsets` has the start of each. */
  #rows: Bytes;
  #used = 0;
  readonly #offsets: number[] = [];
  #count = 0;

  constructor(layout: TableLayout, sink: BlockSink, indexesSequences = false) {
    this.#indexesSequences = indexesSequences;
    this.#layout = layout;
    this.#sink = sink;
    this.#storedBytesMax = blockBytesIn(layout.blockBytes);
    this.#plainBytesMax = this.#storedBytesMax;
    this.#rows = new Uint8Array(2 * this.#storedBytesMax);
  }

  /** Size of the buffered rows that are not written to a block yet, in bytes. */
  get waitingBytes(): number {
    return this.#used;
  }

  get separatorBytes(): number {
    return this.#index.separatorBytes;
  }

  /**
   * Adds a copy of a row. In `bytes`, the key is at [keyStart, keyEnd), and the record follows up to `recordEnd`. Rows must
   * be added in key order.
   */
  add(bytes: Bytes, keyStart: number, keyEnd: number, recordEnd: number, sequence: number): void {
    const rowBytes = rowHeaderBytesMax + recordEnd - keyStart + offsetBytes;
    while (this.#count > 0 && !this.#hasRoomFor(rowBytes) && !this.#sparesSeparator(bytes, keyStart, keyEnd))
      this.#endBlock(bytes.subarray(keyStart, keyEnd));
    const wanted = this.#plainBytesOf(this.#count) + rowBytes;
    if (wanted > this.#rows.length) {
      const larger = new Uint8Array(wanted + Math.max(this.#plainBytesMax, this.#used));
      larger.set(this.#rows.subarray(0, this.#used));
      this.#rows = larger;
    }
    this.#offsets[this.#count++] = this.#used;
    this.#varint(sequence);
    this.#varint(keyEnd - keyStart);
    this.#varint(recordEnd - keyEnd);
    copyRange(bytes, keyStart, recordEnd, this.#rows, this.#used);
    this.#used += recordEnd - keyStart;
  }

  /** Writes the remaining buffered rows as blocks, and returns the encoded block index. */
  finish(): Bytes {
    while (this.#count > 0) this.#endBlock(undefined);
    return this.#index.finish();
  }

  #hasRoomFor(rowBytes: number): boolean {
    const bytes = this.#plainBytesOf(this.#count);
    if (bytes + rowBytes <= this.#plainBytesMax) return true;
    if (this.#layout.fillsPages !== true || this.#storedBytesMax !== pageBlockBytes) return false;
    // A row larger than a page stays alone, because its reader keeps the block as the value.
    return bytes < sparseBytes && rowBytes <= pageBlockBytes && bytes + rowBytes <= overflowingBytesMax;
  }

  /**
   * Whether the full block takes another row, because the separator before that row would be too long for a block of this
   * size. An index is built and read as a whole, and with small blocks it would repeat almost every such key. Versions get
   * larger blocks than other keys, because all versions of a key are in one file.
   */
  #sparesSeparator(bytes: Bytes, keyStart: number, keyEnd: number): boolean {
    const blockBytes = Math.max(this.#used, pageBlockBytes);
    const keyBytes = keyEnd - keyStart;
    if (blockBytesPerIndexByte * keyBytes <= blockBytes || this.#layout.compression !== "none") return false;
    const last = this.#keyOf(this.#count - 1);
    if (compareRange(bytes, keyStart, keyEnd, last) === 0) return true;
    const longBytes = Math.ceil(blockBytes / blockBytesPerSeparatorByte);
    return (
      longBytes < keyBytes &&
      compareRange(bytes, keyStart, keyStart + longBytes, last.subarray(0, longBytes)) === 0
    );
  }

  /**
   * Writes one block with as many buffered rows as fit. `nextKey` is the key about to be added; undefined if none
   * follows.
   */
  #endBlock(nextKey: Bytes | undefined): void {
    let count = this.#count;
    let stored = this.#pack(count);
    while (this.#layout.compression !== "none" && stored > this.#storedBytesMax && count > 1) {
      const fitting = this.#fittingBytes(count, stored);
      do count--;
      while (count > 1 && this.#plainBytesOf(count) > fitting);
      stored = this.#pack(count);
    }
    this.#plainBytesMax = this.#fittingBytes(count, stored);
    this.plainBytes += this.#plainBytesOf(count);
    const firstKey = count < this.#count ? this.#keyOf(count) : nextKey;
    const sequence = this.#indexesSequences
      ? new ByteReader(this.#rows, this.#offsets[count - 1]).varint()
      : undefined;
    if (firstKey !== undefined) this.#index.add(this.#keyOf(count - 1), firstKey, sequence);
    const end = this.#endOf(count);
    // Save a copy of the rows that are left over for the next block. `#sendPlain` writes this block's offset table into
    // `#rows` at `end`, which overwrites them.
    const rest = count < this.#count ? this.#rows.slice(end, this.#used) : undefined;
    if (stored < this.#plainBytesOf(count)) this.#sendPacked();
    else this.#sendPlain(count, end);
    if (rest !== undefined) this.#rows.set(rest);
    for (let row = count; row < this.#count; row++) this.#offsets[row - count] = this.#offsets[row]! - end;
    this.#count -= count;
    this.#used -= end;
  }

  /**
   * Compresses the first `count` rows into `#packed`. Returns the block's size, or its uncompressed size if compression
   * is off or saves too little.
   */
  #pack(count: number): number {
    const plain = this.#plainBytesOf(count);
    if (this.#layout.compression === "none") return plain;
    packRows(this.#rows.subarray(0, this.#endOf(count)), this.#layout, this.#packed);
    const packed = this.#packed.length + checksumBytes;
    return savesEnough(packed, plain) ? packed : plain;
  }

  /**
   * Estimates how many uncompressed bytes fit into a block. Uses the compression ratio of the first `count` rows, which
   * took `stored` bytes after compression.
   */
  #fittingBytes(count: number, stored: number): number {
    const blocks = Math.min(packedBlocksMax, (aimedFill * this.#plainBytesOf(count)) / stored);
    return Math.min(sharedBytesMax, Math.floor(this.#storedBytesMax * Math.max(1, blocks)));
  }

  #sendPacked(): void {
    this.hasPacked = true;
    const end = this.#packed.skip(checksumBytes);
    this.#sink(this.#packed.memory, end);
  }

  #sendPlain(count: number, end: number): void {
    let at = end;
    for (let row = 0; row < count; row++, at += offsetBytes) writeU32(this.#rows, at, this.#offsets[row]!);
    writeU32(this.#rows, at, count);
    this.#sink(this.#rows, at + rowsTrailerBytes);
  }

  #plainBytesOf(count: number): number {
    return this.#endOf(count) + offsetBytes * count + rowsTrailerBytes + checksumBytes;
  }

  /** Returns the offset at which the first `count` rows end. */
  #endOf(count: number): number {
    return count === this.#count ? this.#used : this.#offsets[count]!;
  }

  #keyOf(row: number): Bytes {
    const reader = new ByteReader(this.#rows, this.#offsets[row]);
    reader.varint();
    const keyLength = reader.varint();
    reader.varint();
    return reader.raw(keyLength);
  }

  #varint(value: number): void {
    this.#used = writeVarint(this.#rows, this.#used, value);
  }
}
