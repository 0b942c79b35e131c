/** Where the sections of a file lie. FORMAT.md has the order of the blocks. */
import type { TableFile } from "../manifest.ts";
import { seedOfAppendix } from "./block.ts";
import { type FileSplit, type SectionName, seedOfSection } from "./split.ts";
import { dataBlocksOf } from "./table-footer.ts";

export interface IndexPlace {
  readonly number: number;
  readonly seed: number;
}

export interface SectionPlace {
  /** The numbers of its blocks in the file. */
  readonly numbers: Uint32Array;
  readonly seed: number;
  readonly index: IndexPlace;
  readonly hasHeads: boolean;
}

export function placeOfRows(
  file: TableFile,
  split: FileSplit | undefined,
  section: SectionName,
): SectionPlace {
  const numbers: number[] = [];
  let first = 0;
  for (const extent of split?.extents ?? [{ section: "newest", blocks: dataBlocksOf(file) }]) {
    if (extent.section === section) for (let at = 0; at < extent.blocks; at++) numbers.push(first + at);
    first += extent.blocks;
  }
  const seed = seedOfSection(file.number, section);
  return { numbers: new Uint32Array(numbers), seed, index: placeOfIndex(file, section), hasHeads: false };
}

export function placeOfIndex(file: TableFile, section: SectionName): IndexPlace {
  if (section === "newest") return { number: dataBlocksOf(file) + 1, seed: file.number };
  return { number: file.blocks - (section === "deleted" ? 3 : 2), seed: seedOfAppendix(file.number) };
}

/** Returns undefined if the section has no heads. */
export function placeOfHeads(file: TableFile, section: "newest" | "older"): SectionPlace | undefined {
  const { blocks, headBlocks = 0, splitBlocks = 0 } = file;
  const [first, count] =
    section === "newest" ? [dataBlocksOf(file) + 2, headBlocks] : [blocks - 1 - splitBlocks, splitBlocks - 3];
  if (count <= 0) return undefined;
  const seed = seedOfAppendix(file.number);
  const numbers = new Uint32Array(count).map((_, at) => first + at);
  return { numbers, seed, index: { number: first + count, seed }, hasHeads: true };
}
