import type { TableReader as TableBlocks, Tables } from "../../env/tables/tables.ts";
import { type Bytes, compareBytes, emptyBytes, equalBytes } from "../../lib/bytes.ts";
import { crc32 } from "../../lib/checksum.ts";
import { DecodeError, readU32 } from "../../lib/codec.ts";
import { KvraftError, problemOf } from "../../lib/error.ts";
import type { Finding } from "../../lib/examination.ts";
import { hashRange } from "../../lib/key-hash.ts";
import type { TableFile } from "../manifest.ts";
import { printableKey } from "../printable-key.ts";
import { decodeRecord } from "../record.ts";
import { checkBlock, checksumBytes, RowPointer, seedOfAppendix } from "../run/block.ts";
import { BlockIndex, sharedBytesOf } from "../run/block-index.ts";
import { mayContain } from "../run/bloom-filter.ts";
import { rowsOf } from "../run/packed-block.ts";
import { placeOfIndex } from "../run/section-places.ts";
import {
  type SectionName,
  sectionByChecksum,
  sectionNames,
  sectionsOfBlocks,
  seedOfSection,
} from "../run/split.ts";
import { chainSeed, dataBlocksOf, decodeFooter, type TableFooter } from "../run/table-footer.ts";

/** `checkTable` yields its progress after this many blocks, which take about a millisecond to check. */
const blocksPerStep = 64;

/** Where in a file corruption was found. */
type CorruptionLocation = Pick<Finding, "block" | "lastBlock" | "key">;

/** An error that was found in `count` rows of a file. It is reported only once, with the location of the first row. */
interface RowProblem {
  count: number;
  readonly place: CorruptionLocation;
  readonly found: string;
  readonly wanted: string;
}

/** How far the check of one section has got. */
interface SectionState {
  readonly name: SectionName;
  readonly index: BlockIndex | undefined;
  /** The number of its blocks that were passed. */
  blocks: number;
  /** Whether the section's previous block was unreadable. Versions of its last key may continue in the current block. */
  followsCorruption?: boolean;
  last: Bytes | undefined;
  lastSequence: number;
}

/**
 * Checks every block and row of one table file, and appends all corruption to `findings`. Yields its progress as the number
 * of blocks checked so far.
 */
export function* checkTable(
  tables: Tables,
  path: string,
  file: TableFile,
  sequenceMax: number,
  findings: Finding[],
): Generator<number> {
  const check = new TableCheck(path, file, sequenceMax, findings);
  yield* check.run(tables);
}

class TableCheck {
  readonly #path: string;
  readonly #file: TableFile;
  readonly #sequenceMax: number;
  readonly #findings: Finding[];
  #blocks: TableBlocks | undefined;
  /** Consecutive corrupt blocks with the same error that are not reported yet. They become a single finding. */
  #badRange: { from: number; to: number; code: Finding["code"]; found: string } | undefined;
  #badBlocks = 0;
  readonly #problems = new Map<string, RowProblem>();
  readonly #pointer = new RowPointer(emptyBytes);
  #filter: Bytes | undefined;
  #chain = chainSeed;
  /** Running totals of the rows read. After the last row they are compared with the totals in the file's footer. */
  #rows = 0;
  #keys = 0;
  #contentBytes = 0;
  #sequenceLow = Number.MAX_SAFE_INTEGER;
  #sequenceHigh = 0;
  #smallest: Bytes | undefined;
  #largest: Bytes | undefined;
  #deletedMax = 0;

  constructor(path: string, file: TableFile, sequenceMax: number, findings: Finding[]) {
    this.#path = path;
    this.#file = file;
    this.#sequenceMax = sequenceMax;
    this.#findings = findings;
  }

  *run(tables: Tables): Generator<number> {
    try {
      this.#blocks = tables.open(this.#path);
      yield* this.#run();
    } catch (error) {
      if (!(error instanceof KvraftError)) throw error;
      this.#find({}, problemOf(error), "a file that can be opened", error.code);
    } finally {
      this.#blocks?.close();
    }
  }

  *#run(): Generator<number> {
    const dataBlocks = dataBlocksOf(this.#file);
    const [filter, index, footer] = [dataBlocks, dataBlocks + 1, this.#file.blocks - 1].map((at) =>
      this.#block(at),
    );
    this.#reportBadRange();
    const decoded = this.#footer(footer);
    this.#filter = filter && payloadOf(filter);
    const appendixSeed = seedOfAppendix(this.#file.number);
    const isSplit = this.#file.splitBlocks !== undefined;
    const further = (isSplit ? sectionNames.slice(1) : []).map((name) =>
      this.#block(placeOfIndex(this.#file, name).number, () => appendixSeed),
    );
    const names = isSplit
      ? decoded?.split && decoded.dataBlocks === dataBlocks
        ? sectionsOfBlocks(decoded.split)
        : undefined
      : new Array<SectionName>(dataBlocks).fill("newest");
    yield* this.#blocksOfRows(names, [index, ...further]);
    this.#reportBadRange();
    for (const block of [filter, index]) this.#addToChain(block);
    for (let number = dataBlocks + 2; number < this.#file.blocks - 1 - further.length; number++) {
      this.#addToChain(this.#block(number, () => appendixSeed));
      if (number % blocksPerStep === blocksPerStep - 1) yield number + 1;
    }
    for (const block of further) this.#addToChain(block);
    this.#reportBadRange();
    this.#reportRowProblems();
    if (this.#badBlocks === 0 && decoded !== undefined) this.#compareFooter(decoded);
    yield this.#file.blocks;
  }

  // ---- Reading and checking the blocks of the file ----

  /**
   * Reads a block and returns all its bytes, including its checksum. If the block is corrupt, adds a finding and
   * returns undefined.
   */
  #block(number: number, seedOf = (_: Bytes) => this.#file.number): Bytes | undefined {
    try {
      const bytes = this.#blocks!.block(number);
      checkBlock(bytes, seedOf(bytes), number);
      return bytes;
    } catch (error) {
      if (error instanceof DecodeError) this.#badBlock(number, error.message, "CORRUPTION");
      else if (error instanceof KvraftError) this.#badBlock(number, problemOf(error), error.code);
      else throw error;
      return undefined;
    }
  }

  #badBlock(number: number, what: string, code: Finding["code"]): void {
    const found = what.replace(` of block ${number}`, "").replace(`block ${number} `, "it ");
    this.#badBlocks++;
    const bad = this.#badRange;
    if (bad !== undefined && bad.to === number - 1 && bad.found === found) bad.to = number;
    else {
      this.#reportBadRange();
      this.#badRange = { from: number, to: number, code, found };
    }
  }

  #reportBadRange(): void {
    if (this.#badRange === undefined) return;
    const { from, to, code, found } = this.#badRange;
    this.#badRange = undefined;
    const place = from === to ? { block: from } : { block: from, lastBlock: to };
    this.#find(place, found, "the block as it was written", code);
  }

  #addToChain(block: Bytes | undefined): void {
    if (block !== undefined) this.#chain = crc32(block.subarray(block.length - checksumBytes), this.#chain);
  }

  #decodeIndex(payload: Bytes, name: SectionName, dataBlocks: number): BlockIndex | undefined {
    const { smallest, largest } = this.#file;
    const place = { block: placeOfIndex(this.#file, name).number };
    try {
      const index = new BlockIndex(payload, sharedBytesOf(smallest, largest));
      if (index.blocks === dataBlocks) return index;
      this.#find(place, `an index of ${index.blocks} blocks`, `one of ${dataBlocks}`);
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
      this.#find(place, error.message, "an index of the blocks");
    }
    return undefined;
  }

  /** Decodes the footer and compares it with MANIFEST. */
  #footer(block: Bytes | undefined): TableFooter | undefined {
    if (block === undefined) return undefined;
    const { blocks, checksum, rows, smallest, largest } = this.#file;
    const place = { block: blocks - 1 };
    const found = readU32(block, block.length - checksumBytes);
    if (found !== checksum)
      this.#find(
        place,
        `a footer with the checksum ${found}`,
        `the one that MANIFEST names, with ${checksum}`,
      );
    try {
      const footer = decodeFooter(payloadOf(block));
      const isSame =
        footer.rows === rows &&
        footer.dataBlocks === dataBlocksOf(this.#file) &&
        equalBytes(footer.smallest, smallest) &&
        equalBytes(footer.largest, largest);
      if (!isSame)
        this.#find(
          place,
          `a footer of ${footer.rows} rows in ${footer.dataBlocks} blocks, from ${rangeOf(footer)}`,
          `${rows} rows in ${dataBlocksOf(this.#file)} blocks, from ${rangeOf(this.#file)}, as MANIFEST says`,
        );
      return footer;
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
      this.#find(place, error.message, "a footer");
      return undefined;
    }
  }

  // ---- Checking the rows in the data blocks ----

  /**
   * Checks the data blocks. `names` has the section of each. Without it, checksums tell the sections, and no index is
   * checked.
   */
  *#blocksOfRows(
    names: readonly SectionName[] | undefined,
    indexes: readonly (Bytes | undefined)[],
  ): Generator<number> {
    const file = this.#file.number;
    const sections = sectionNames.map((name, at): SectionState => {
      const [block, count] = [indexes[at], names?.filter((other) => other === name).length ?? 0];
      const index =
        block !== undefined && count > 0 ? this.#decodeIndex(payloadOf(block), name, count) : undefined;
      return { name, index, blocks: 0, last: undefined, lastSequence: 0 };
    });
    for (let number = 0; number < dataBlocksOf(this.#file); number++) {
      const nameOf = (bytes = emptyBytes) =>
        names?.[number] ?? sectionByChecksum(bytes, file, number) ?? "newest";
      const block = this.#block(number, (bytes) => seedOfSection(file, nameOf(bytes)));
      const section = sections[sectionNames.indexOf(nameOf(block))]!;
      if (block !== undefined) this.#blockOfRows(number, block, section);
      section.blocks++;
      section.followsCorruption = block === undefined;
      if (number % blocksPerStep === blocksPerStep - 1) yield number + 1;
    }
  }

  #blockOfRows(number: number, bytes: Bytes, section: SectionState): void {
    this.#addToChain(bytes);
    try {
      const block = rowsOf(bytes);
      for (let row = 0; row < block.count; row++) {
        this.#pointer.load(block, row);
        this.#row(number, section);
      }
      const indexed = section.index?.lastSequenceOf(section.blocks) ?? section.lastSequence;
      if (indexed !== section.lastSequence)
        this.#wrongRow(
          number,
          section.last!,
          "a version that the index places elsewhere",
          "an index that finds all versions",
        );
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
      this.#badBlocks++;
      this.#find({ block: number }, error.message, "rows");
    }
  }

  #row(block: number, section: SectionState): void {
    const { sequence, bytes, keyStart, keyEnd, recordEnd } = this.#pointer;
    const key = this.#pointer.key();
    const order = section.last === undefined ? 1 : compareBytes(key, section.last);
    if (order < 0 || (order === 0 && sequence >= section.lastSequence))
      this.#wrongRow(block, key, "a row out of order", "rows by key, and the newest version of a key first");
    if (order !== 0) this.#newKey(block, key, hashRange(bytes, keyStart, keyEnd), section);
    else if (this.#file.splitBlocks !== undefined && section.name !== "older")
      this.#wrongRow(block, key, "an older version among the newest ones", "one row for each key");
    if (sequence > this.#sequenceMax)
      this.#wrongRow(
        block,
        key,
        `the sequence number ${sequence}`,
        `at most ${this.#sequenceMax}, as MANIFEST says`,
      );
    try {
      if (!decodeRecord(this.#pointer.record()).isTombstone && section.name === "deleted")
        this.#wrongRow(block, key, "a value among the deleted keys", "a tombstone");
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
      this.#wrongRow(block, key, error.message, "a record");
    }
    this.#rows++;
    this.#contentBytes += recordEnd - keyStart;
    this.#sequenceLow = Math.min(this.#sequenceLow, sequence);
    this.#sequenceHigh = Math.max(this.#sequenceHigh, sequence);
    if (section.name === "deleted") this.#deletedMax = Math.max(this.#deletedMax, sequence);
    if (section.last === undefined && compareBytes(key, this.#smallest ?? key) <= 0) this.#smallest = key;
    if (order !== 0 && compareBytes(key, this.#largest ?? key) >= 0) this.#largest = key;
    section.last = key;
    section.lastSequence = sequence;
  }

  /** Checks that a lookup would find `key`: the Bloom filter must match it, and the block index must point to `block`. */
  #newKey(
    block: number,
    key: Bytes,
    hash: number,
    { name, index, blocks, followsCorruption }: SectionState,
  ): void {
    if (name !== "older") this.#keys++;
    const { smallest, largest } = this.#file;
    if (compareBytes(key, smallest) < 0 || compareBytes(key, largest) > 0)
      return this.#wrongRow(block, key, "a key outside of its file", `keys from ${rangeOf(this.#file)}`);
    if (this.#filter !== undefined && (this.#filter.length === 0 || !mayContain(this.#filter, hash)))
      this.#wrongRow(block, key, "a key that is missing in the filter", "a filter with all keys");
    if (index === undefined || followsCorruption) return;
    const indexed = equalBytes(key, smallest) ? 0 : index.blockOf(key);
    if (indexed !== blocks)
      this.#wrongRow(
        block,
        key,
        "a key that the index places in another block",
        "an index that finds all keys",
      );
  }

  #wrongRow(block: number, key: Bytes, found: string, wanted: string): void {
    const problem = this.#problems.get(wanted);
    if (problem !== undefined) problem.count++;
    else this.#problems.set(wanted, { count: 1, place: { block, key: printableKey(key) }, found, wanted });
  }

  #reportRowProblems(): void {
    for (const { count, place, found, wanted } of this.#problems.values())
      this.#find(place, count === 1 ? found : `${found}, the first of ${count}`, wanted);
  }

  /** Checks that the footer's checksum, counts and ranges match those computed from the file's blocks. */
  #compareFooter(footer: TableFooter): void {
    const place = { block: this.#file.blocks - 1 };
    if (footer.chain !== this.#chain)
      this.#find(
        place,
        `the checksum ${footer.chain} over all blocks`,
        `${this.#chain}, as computed from the blocks`,
      );
    const facts: [string, number, number][] = [
      ["rows", footer.rows, this.#rows],
      ["keys", footer.keys, this.#keys],
      ["bytes of rows", footer.contentBytes, this.#contentBytes],
      ["as the lowest sequence number", footer.sequenceMin, this.#sequenceLow],
      ["as the highest sequence number", footer.sequenceMax, this.#sequenceHigh],
      ["as the last deletion", footer.split?.deletedMax ?? 0, this.#deletedMax],
    ];
    for (const [what, said, there] of facts)
      if (said !== there)
        this.#find(place, `a footer that says ${said} ${what}`, `${there}, as in its blocks`);
    const there = { smallest: this.#smallest ?? emptyBytes, largest: this.#largest ?? emptyBytes };
    if (!equalBytes(there.smallest, footer.smallest) || !equalBytes(there.largest, footer.largest))
      this.#find(place, `a footer of keys from ${rangeOf(footer)}`, `${rangeOf(there)}, as in its blocks`);
  }

  #find(
    place: CorruptionLocation,
    found: string,
    wanted: string,
    code: Finding["code"] = "CORRUPTION",
  ): void {
    this.#findings.push({ code, file: this.#path, ...place, found, wanted });
  }
}

function payloadOf(block: Bytes): Bytes {
  return block.subarray(0, block.length - checksumBytes);
}

function rangeOf({ smallest, largest }: { readonly smallest: Bytes; readonly largest: Bytes }): string {
  return `${printableKey(smallest)} to ${printableKey(largest)}`;
}
