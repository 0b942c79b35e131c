import type { MemoryFor, TableReader as TableBlocks, Tables } from "../../env/tables/tables.ts";
import { assert } from "../../lib/assert.ts";
import { type Bytes, equalBytes } from "../../lib/bytes.ts";
import { DecodeError, readU32 } from "../../lib/codec.ts";
import { isCorruption } from "../../lib/corrupt-file.ts";
import type { KvraftError } from "../../lib/error.ts";
import { corruptRun } from "../corruption.ts";
import { runPath } from "../directory-names.ts";
import type { TableFile } from "../manifest.ts";
import { openBlock } from "./block.ts";
import type { BlockCache } from "./block-cache.ts";
import { mayContain } from "./bloom-filter.ts";
import { Section } from "./section.ts";
import { placeOfHeads, placeOfRows } from "./section-places.ts";
import type { SectionName } from "./split.ts";
import { dataBlocksOf, decodeFooter, type TableFooter } from "./table-footer.ts";

const hugeBlockBytes = 16 * 1024;

/** A block of small rows takes at most this much. */
const usualBlockBytes = 6 * 1024;
/** A reader holds a block of this size only while it needs the block's value. */
export const largeBytes = 256 * 1024;

type Sections = Readonly<Record<SectionName, Section>>;

/** Gets each corruption that a read meets, and returns the error that the read throws. */
export type DamageListener = (error: KvraftError) => KvraftError;

/**
 * An open, reference-counted table file. Every read verifies the bytes, and throws CORRUPTION with the file's name if
 * they are corrupt.
 */
export class Table {
  readonly file: TableFile;
  readonly path: string;
  readonly footer: TableFooter;
  readonly rows: Sections;
  /** The sections for reads that need no values. A section without heads (heads.ts) is the same object as in `rows`. */
  readonly heads: Sections;
  /** Whether a block is mostly one value that is too large to be read just for its key. */
  readonly hasHugeValues: boolean;
  /** Whether it may have a block of `largeBytes`, also among many small ones. */
  readonly hasLargeBlocks: boolean;
  onDamage: DamageListener = (error) => error;
  /** Whether MANIFEST has dropped the file, so that only its readers keep it on the disk. */
  isObsolete = false;
  readonly #blocks: TableBlocks;
  /** The Bloom filter of the keys. The first call of `mayContain` reads it from the file. */
  #filter: Bytes | undefined;
  readonly #released: (table: Table) => void;
  #holders = 1;

  /**
   * Opens the table file with a reference count of 1. The last `release` closes it and then calls `released`.
   * `file` is the table's entry in MANIFEST. Throws CORRUPTION if the file on disk does not match that entry.
   */
  constructor(
    tables: Tables,
    directory: string,
    file: TableFile,
    cache: BlockCache | undefined,
    released: (table: Table) => void = () => {},
  ) {
    this.file = file;
    this.path = runPath(directory, file.number);
    this.#released = released;
    this.#blocks = tables.open(this.path);
    try {
      this.footer = this.#readFooter();
      this.hasHugeValues = this.footer.contentBytes > hugeBlockBytes * this.footer.dataBlocks;
      this.hasLargeBlocks = this.footer.contentBytes >= usualBlockBytes * this.footer.dataBlocks + largeBytes;
      const rowsOf = (name: SectionName) =>
        new Section(this, cache, placeOfRows(file, this.footer.split, name));
      const headsOf = (name: "newest" | "older") => {
        const place = placeOfHeads(file, name);
        return place === undefined ? this.rows[name] : new Section(this, cache, place);
      };
      this.rows = { newest: rowsOf("newest"), deleted: rowsOf("deleted"), older: rowsOf("older") };
      this.heads = { newest: headsOf("newest"), deleted: this.rows.deleted, older: headsOf("older") };
    } catch (error) {
      this.#blocks.close();
      throw error;
    }
  }

  /** Memory that the open file uses for its filter and its index, in bytes. */
  get residentBytes(): number {
    const sections = new Set([...Object.values(this.rows), ...Object.values(this.heads)]);
    return [...sections].reduce((sum, { indexBytes }) => sum + indexBytes, this.#filter?.length ?? 0);
  }

  /** Adds a reference, which keeps the file open until a matching `release`. */
  hold(): void {
    assert(this.#holders > 0, "a closed run is not held again");
    this.#holders++;
  }

  /** Drops a reference, and closes the file if it was the last one. */
  release(): void {
    assert(this.#holders > 0, "a run is released once per holder");
    this.#holders--;
    if (this.#holders > 0) return;
    this.#blocks.close();
    this.#released(this);
  }

  /** Whether a key with this hash may be in the file. If the answer is false, the file does not contain the key. */
  mayContain(hash: number): boolean {
    this.#filter ??= this.payload(this.footer.dataBlocks);
    return mayContain(this.#filter, hash);
  }

  /** Reads a block without checking it. */
  block(number: number): Bytes {
    return this.blocks(number, 1)[0]!;
  }

  /** Every read of the file comes through here. See `blocks` in env/tables/tables.ts. */
  blocks(number: number, most: number, memoryFor?: MemoryFor): readonly Bytes[] {
    try {
      return this.#blocks.blocks(number, most, memoryFor);
    } catch (error) {
      throw isCorruption(error) ? this.onDamage(error) : error;
    }
  }

  /** Reads a block of any kind, verifies its checksum, and returns the bytes before the checksum. */
  payload(block: number): Bytes {
    return this.decoding(() => openBlock(this.block(block), this.file.number, block));
  }

  /** Calls `run`, and turns its DecodeError into a CORRUPTION error that names the file. */
  decoding<T>(run: () => T): T {
    try {
      return run();
    } catch (error) {
      throw error instanceof DecodeError ? this.damaged(error.message, error) : error;
    }
  }

  /** Reports bytes that make no sense, and returns the error to throw. */
  damaged(what: string, cause?: unknown): Error {
    return this.onDamage(corruptRun(this.path, what, cause));
  }

  /**
   * Reads the footer and compares it with the file's entry in MANIFEST. This detects a file that was swapped for another
   * one with valid block checksums.
   */
  #readFooter(): TableFooter {
    const { blocks, checksum, rows, smallest, largest } = this.file;
    const bytes = this.block(blocks - 1);
    const footer = this.decoding(() => decodeFooter(openBlock(bytes, this.file.number, blocks - 1)));
    const isKnown =
      readU32(bytes, bytes.length - 4) === checksum &&
      footer.rows === rows &&
      (footer.split === undefined) === (this.file.splitBlocks === undefined) &&
      footer.dataBlocks === dataBlocksOf(this.file) &&
      equalBytes(footer.smallest, smallest) &&
      equalBytes(footer.largest, largest);
    if (!isKnown) throw this.damaged("it is not the one that MANIFEST names");
    return footer;
  }
}
