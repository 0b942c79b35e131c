/** Reads the rows of a corrupt file. It needs no index and no footer, because each block has its own checksum. */
import type { FoundBlock } from "../../env/tables/tables.ts";
import { type Bytes, compareBytes, copyBytes, emptyBytes } from "../../lib/bytes.ts";
import { crc32 } from "../../lib/checksum.ts";
import { DecodeError, readU32 } from "../../lib/codec.ts";
import type { CheckEnv } from "../check/check-store.ts";
import { runPath } from "../directory-names.ts";
import type { RunPart, TableFile } from "../manifest.ts";
import { decodeRecord } from "../record.ts";
import { checksumBytes, type RowBlock, RowPointer } from "../run/block.ts";
import { rowsOf } from "../run/packed-block.ts";
import type { RunRowSink } from "../run/row-stream.ts";
import { type SectionName, sectionByChecksum, sectionNames } from "../run/split.ts";
import { chainSeed, dataBlocksOf, decodeFooter } from "../run/table-footer.ts";
import type { DamagedFile, LostKeys } from "./repair-report.ts";

/** The facts about a table file that a repair takes from MANIFEST or from the file's footer. */
type Description = Pick<TableFile, "rows" | "checksum" | "smallest" | "largest">;

interface ValidBlock extends FoundBlock {
  readonly section: SectionName;
}

interface Version {
  readonly key: Bytes;
  readonly sequence: number;
}

/**
 * Copies the readable rows of table file `number` to `sink` in order, and reports what was lost. `part` is the file's entry
 * in MANIFEST; undefined if MANIFEST is lost. Throws IO_ERROR if the file exists but cannot be opened.
 */
export function salvageFile(
  env: CheckEnv,
  directory: string,
  number: number,
  part: RunPart | undefined,
  sink: RunRowSink,
): Omit<DamagedFile, "name" | "problem"> {
  const blocks = () => validBlocks(env, runPath(directory, number), number);
  const footer = findFooter(blocks());
  const file: Description | undefined = part?.file ?? footer;
  // Recover no rows if the checksums in the footer do not match MANIFEST or the file's blocks. Such a mismatch suggests that
  // all or part of this file was overwritten with a file of the same name from another store. The checksums of the single
  // blocks cannot detect that, because the foreign blocks are valid too.
  const isForeign = footer !== undefined && (footer.isMixed || footer.checksum !== file?.checksum);
  const dataBlocks = part === undefined ? (footer?.dataBlocks ?? Infinity) : dataBlocksOf(part.file);
  const lostKeys: LostKeys[] = [];
  const names = new Set<SectionName>(["newest"]);
  for (const { section } of isForeign ? [] : blocks()) names.add(section);
  const sections = sectionNames
    .filter((name) => names.has(name))
    .map((name) => readableRows(isForeign ? [] : blocks(), name, dataBlocks, file, lostKeys));
  let rowsRead = 0;
  for (const row of inOrder(sections)) {
    rowsRead++;
    if (part?.from === undefined || row.compareKey(part.from) >= 0)
      sink.add(row.bytes, row.keyStart, row.keyEnd, row.recordEnd, row.sequence);
  }
  return { rowsRead, rowsLost: file && file.rows - rowsRead, lostKeys };
}

/**
 * Yields the rows of one section. An unreadable block may be of any section, so each adds its keys around it to `lostKeys`.
 */
function* readableRows(
  blocks: Iterable<ValidBlock>,
  section: SectionName,
  dataBlocks: number,
  file: Description | undefined,
  lostKeys: LostKeys[],
): Generator<RowPointer, undefined> {
  const pointer = new RowPointer(emptyBytes);
  let last: Version | undefined;
  let next = 0;
  for (const block of blocks) {
    if (block.section !== section && block.number === next) next++;
    if (block.section !== section || block.number >= dataBlocks) continue;
    const rows = unlessCorrupt(() => checkedRows(block.bytes, last, file));
    if (rows === undefined) continue;
    pointer.load(rows, 0);
    if (block.number > next)
      lostKeys.push({ first: last?.key ?? file?.smallest, last: copyBytes(pointer.key()) });
    for (let row = 0; row < rows.count; row++) {
      pointer.load(rows, row);
      yield pointer;
    }
    last = { key: copyBytes(pointer.key()), sequence: pointer.sequence };
    next = block.number + 1;
  }
  if (next < dataBlocks) lostKeys.push({ first: last?.key ?? file?.smallest, last: file?.largest });
}

function* inOrder(sections: readonly Generator<RowPointer, undefined>[]): Generator<RowPointer> {
  try {
    const rows = sections.map((section) => section.next().value);
    for (;;) {
      const first = rows.reduce((first, row) =>
        first === undefined || row?.hasSmallerKey(first) ? row : first,
      );
      if (first === undefined) return;
      yield first;
      const at = rows.indexOf(first);
      rows[at] = sections[at]!.next().value;
    }
  } finally {
    for (const section of sections) section.return(undefined);
  }
}

/**
 * Yields the valid blocks of a file. Skips a block if its checksum is wrong, or if it has the same number as the block that
 * was yielded last.
 */
function* validBlocks({ disk, tables }: CheckEnv, path: string, file: number): IterableIterator<ValidBlock> {
  if (!disk.exists(path)) return;
  let last = -1;
  for (const { number, bytes } of tables.salvage(path)) {
    const section = sectionByChecksum(bytes, file, number);
    if (number === last || section === undefined) continue;
    last = number;
    yield { number, bytes, section };
  }
}

/**
 * Decodes the last block as the file's footer. Returns undefined if that fails.
 * In the result, `isMixed` means that some blocks come from another file: all blocks are present and valid, but their
 * combined checksum differs from the one in the footer.
 */
function findFooter(
  blocks: Iterable<FoundBlock>,
): (Description & { readonly dataBlocks: number; readonly isMixed: boolean }) | undefined {
  let last: FoundBlock | undefined;
  let [chain, count] = [chainSeed, 0];
  for (const block of blocks) {
    if (last !== undefined) chain = crc32(last.bytes.subarray(-checksumBytes), chain);
    last = block;
    count++;
  }
  if (last === undefined) return undefined;
  const { bytes, number } = last;
  const footer = unlessCorrupt(() => decodeFooter(bytes.subarray(0, -checksumBytes)));
  if (footer === undefined) return undefined;
  const checksum = readU32(bytes, bytes.length - checksumBytes);
  return { ...footer, checksum, isMixed: count === number + 1 && chain !== footer.chain };
}

/**
 * Decodes a block. Throws DecodeError unless its rows are valid, are in order, come after the row `before`, and lie within
 * the file's key range.
 */
function checkedRows(block: Bytes, before: Version | undefined, file: Description | undefined): RowBlock {
  const rows = rowsOf(block);
  const pointer = new RowPointer(emptyBytes);
  let last = before ?? { key: file?.smallest ?? emptyBytes, sequence: Infinity };
  for (let row = 0; row < rows.count; row++) {
    if (rows.offsetOf(row) !== pointer.recordEnd)
      throw new DecodeError("a row does not follow the row before it");
    pointer.load(rows, row);
    decodeRecord(pointer.record());
    const order = pointer.compareKey(last.key) || last.sequence - pointer.sequence;
    if (order <= 0 || !Number.isSafeInteger(pointer.sequence)) throw new DecodeError("a row is out of order");
    last = { key: pointer.key(), sequence: pointer.sequence };
  }
  if (file !== undefined && compareBytes(last.key, file.largest) > 0)
    throw new DecodeError("a key is outside of its file");
  return rows;
}

function unlessCorrupt<Result>(decode: () => Result): Result | undefined {
  try {
    return decode();
  } catch (error) {
    if (error instanceof DecodeError) return undefined;
    throw error;
  }
}
