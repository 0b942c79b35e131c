import { sqlitePageBytes, type TableReader } from "../../env/tables/tables.ts";
import { DecodeError } from "../../lib/codec.ts";
import { ColdRead } from "../../lib/cold-read.ts";
import { scrubStepBytes } from "../../lib/file-scrub.ts";
import { corruptRun } from "../corruption.ts";
import { checkBlock, seedOfAppendix } from "../run/block.ts";
import { sectionsOfBlocks, seedOfSection } from "../run/split.ts";
import type { Table } from "../run/table.ts";
import { dataBlocksOf } from "../run/table-footer.ts";
import type { CheckEnv } from "./check-store.ts";

/** Verifies the checksum of every block. It opens the file anew, because an open table has parts of it in memory. */
export function* scrubTable({ disk, tables }: CheckEnv, table: Table): Generator<number | ColdRead, void> {
  disk.forgetCached?.(table.path);
  const opened = tables.open(table.path);
  const checkSome = checkBlocks(table, opened);
  const checkAtOnce = (): number | ColdRead => {
    tables.cold.mayWait = false;
    try {
      return checkSome();
    } catch (error) {
      if (error instanceof ColdRead) return error;
      throw error;
    } finally {
      tables.cold.mayWait = true;
    }
  };
  try {
    for (let step = checkAtOnce(); step !== 0; step = checkAtOnce()) yield step;
  } finally {
    opened.close();
  }
}

/**
 * Returns a function that verifies the next blocks, and returns their size: about `scrubStepBytes`, and 0 at the end. It
 * throws CORRUPTION, or a ColdRead if it could read nothing.
 */
export function checkBlocks(
  { path, file, footer }: Table,
  reader: Pick<TableReader, "blocks">,
): () => number {
  const sections = footer.split === undefined ? [] : sectionsOfBlocks(footer.split);
  const seedAt = (number: number): number =>
    number >= dataBlocksOf(file) + 2 && number < file.blocks - 1
      ? seedOfAppendix(file.number)
      : seedOfSection(file.number, sections[number] ?? "newest");
  let memory = new Uint8Array(0);
  const memoryFor = (bytes: number): Uint8Array => {
    if (memory.length < bytes) memory = new Uint8Array(Math.max(bytes, scrubStepBytes));
    return memory.subarray(0, bytes);
  };
  let number = 0;
  return () => {
    let bytes = 0;
    try {
      while (number < file.blocks && bytes < scrubStepBytes) {
        const most = Math.min(scrubStepBytes / sqlitePageBytes, file.blocks - number);
        for (const block of reader.blocks(number, most, memoryFor)) {
          checkBlock(block, seedAt(number), number++);
          bytes += block.length;
        }
      }
      return bytes;
    } catch (error) {
      if (error instanceof ColdRead && bytes > 0) return bytes;
      throw error instanceof DecodeError ? corruptRun(path, error.message, error) : error;
    }
  };
}
