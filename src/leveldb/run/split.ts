/**
 * A **split** file keeps the rows that a read of the present needs apart from its history. It has three sections of rows,
 * each sorted and with an index of its own:
 *
 * - `newest`: the newest version of each key, unless that is in `deleted`.
 * - `deleted`: in the oldest run, the newest versions that are tombstones. In other runs they must hide older values.
 * - `older`: all other versions.
 *
 * The sections take turns in **extents** of blocks, so that the writer holds none of them in memory. The footer lists these:
 *
 *     split = deletedMax:varint count:varint (section:u8 blocks:varint)[count]
 *
 * Each section has a seed of its own for checksums, so that a repair can tell the blocks apart without the footer.
 */
import type { Bytes } from "../../lib/bytes.ts";
import { type ByteReader, type ByteWriter, DecodeError } from "../../lib/codec.ts";
import { hasRightChecksum } from "./block.ts";

/** The versions of a key descend in this order. A file that is not split has all its rows in the first section. */
export const sectionNames = ["newest", "deleted", "older"] as const;
export type SectionName = (typeof sectionNames)[number];

export interface SectionExtent {
  readonly section: SectionName;
  readonly blocks: number;
}

export interface FileSplit {
  /** The highest sequence number in `deleted`, or 0. Only a read below it needs that section. */
  readonly deletedMax: number;
  readonly extents: readonly SectionExtent[];
}

export function seedOfSection(file: number, section: SectionName): number {
  return file + sectionNames.indexOf(section) * 2 ** 29;
}

/** Returns undefined for a corrupt block. Filter, first index and footer count as `newest`. */
export function sectionByChecksum(block: Bytes, file: number, number: number): SectionName | undefined {
  return sectionNames.find((section) => hasRightChecksum(block, seedOfSection(file, section), number));
}

/** Returns the section of each block of rows. */
export function sectionsOfBlocks({ extents }: FileSplit): SectionName[] {
  return extents.flatMap(({ section, blocks }) => new Array<SectionName>(blocks).fill(section));
}

export function encodeSplit(writer: ByteWriter, { deletedMax, extents }: FileSplit): void {
  writer.varint(deletedMax);
  writer.varint(extents.length);
  for (const { section, blocks } of extents) {
    writer.u8(sectionNames.indexOf(section));
    writer.varint(blocks);
  }
}

export function decodeSplit(reader: ByteReader, dataBlocks: number): FileSplit {
  const deletedMax = reader.varint();
  const extents: SectionExtent[] = [];
  for (let count = reader.varint(); count > 0; count--) {
    const section = sectionNames[reader.u8()];
    if (section === undefined) throw new DecodeError("its footer names an unknown section");
    extents.push({ section, blocks: reader.varint() });
  }
  const sum = extents.reduce((sum, { blocks }) => sum + blocks, 0);
  if (sum !== dataBlocks) throw new DecodeError(`its extents have ${sum} blocks, not ${dataBlocks}`);
  return { deletedMax, extents };
}
