import { sqlitePageBytes } from "../../env/tables/tables.ts";
import { DecodeError } from "../../lib/codec.ts";
import { ColdRead } from "../../lib/cold-read.ts";
import { scrubStepBytes } from "../../lib/file-scrub.ts";
import { damagedRun } from "../corruption.ts";
import { checkBlock, seedOfAppendix } from "../run/block.ts";
import { sectionsOfBlocks, seedOfSection } from "../run/split.ts";
import type { Table } from "../run/table.ts";
import { dataBlocksOf } from "../run/table-footer.ts";
import type { CheckEnv } from "./check-store.ts";

/** Verifies the checksum of every block. It opens the file anew, because an open table has parts of it in memory. */
export function* scrubTable({ disk, tables }: CheckEnv, table: Table): Generator<number | ColdRead, void> {
  const { path, file } = table;
  disk.forgetCached?.(path);
  const opened = tables.open(path);
  const sections = table.footer.split === undefined ? [] : sectionsOfBlocks(table.footer.split);
  const seedAt = (number: number): number =>
    number >= dataBlocksOf(file) + 2 && number < file.blocks - 1
      ? seedOfAppendix(file.number)
      : seedOfSection(file.number, sections[number] ?? "newest");
  let number = 0;
  const checkSome = (): number | ColdRead => {
    tables.cold.mayWait = false;
    let bytes = 0;
    try {
      while (number < file.blocks && bytes < scrubStepBytes)
        for (const block of opened.blocks(
          number,
          Math.min(scrubStepBytes / sqlitePageBytes, file.blocks - number),
        )) {
          checkBlock(block, seedAt(number), number++);
          bytes += block.length;
        }
      return bytes;
    } catch (error) {
      if (error instanceof ColdRead) return bytes > 0 ? bytes : error;
      throw error instanceof DecodeError ? damagedRun(path, error.message, error) : error;
    } finally {
      tables.cold.mayWait = true;
    }
  };
  try {
    while (number < file.blocks) yield checkSome();
  } finally {
    opened.close();
  }
}
