/**
 * MANIFEST names the files of the store and says what they contain. It is never changed in place: a new MANIFEST replaces
 * it. Its format is:
 *
 *     manifest = magic[8] format:u16 length:u32 checksum:u32 body[length]
 *     magic    = "kvraftMF"
 *     format   = 7 if a file is split; else 6 if a file has heads; else 5 if a file is packed or the store was repaired;
 *                else 4 if a file has aging rows; else 3
 *     checksum = CRC-32 of magic, format, length and body, seeded with 0x6d616e66
 *     body     = nextNumber:varint sequence:varint appliedIndex:varint appliedTerm:varint historyFloor:varint
 *                logStartIndex:varint logStartTerm:varint
 *                runCount:varint run[runCount], newest first
 *                mergeCount:varint merge[mergeCount]
 *                [isRepaired:u8], from format 5 on
 *     run      = id:varint partCount:varint part[partCount], ascending by key
 *     part     = file isCut:u8 [from:bytes]
 *     file     = number:varint rows:varint bytes:varint blocks:varint checksum:u32 smallest:bytes largest:bytes
 *                [agingCount:varint (floor:varint bytes:varint)[agingCount]], from format 4 on
 *                [isPacked:u8], from format 5 on
 *                [headBlocks:varint], from format 6 on
 *                [splitBlocks:varint], from format 7 on
 *     merge    = inputCount:varint id:varint[inputCount] output:varint isBottom:u8
 *
 * `isCut` is 1 if `from` is present, and 0 otherwise. The interfaces in this file document the remaining fields.
 *
 * A packed file has compressed blocks. Aging rows are rows that become garbage when `historyFloor`, the oldest readable
 * sequence number, rises (run/aging.ts). Only a store with history has them.
 *
 * kvraft 0.2.0 reads only format 3, which is enough for a store without history. kvraft 0.3.0 reads formats 3 and 4, and
 * 0.5.0 also format 5, which no server writes. A server writes format 6 only from feature level 5 on, and 7 from level 7 on.
 *
 * Magic, format, length and checksum have the same place in every format. So a program can tell a file of a newer format
 * from a corrupt file. Example: a new store without runs (next number 1, everything else 0):
 *
 *     6B 76 72 61 66 74 4D 46  03 00  09 00 00 00  CB 12 5A 9D  01 00 00 00 00 00 00 00 00
 */
import type { Disk } from "../env/disk/disk.ts";
import { replaceFile } from "../env/disk/replace-file.ts";
import type { Bytes } from "../lib/bytes.ts";
import { crc32 } from "../lib/checksum.ts";
import { ByteReader, ByteWriter, DecodeError } from "../lib/codec.ts";
import { corruptFile } from "../lib/corrupt-file.ts";
import { KvraftError } from "../lib/error.ts";
import { manifestName, manifestPath } from "./directory-names.ts";
import type { AgingBytes } from "./run/aging.ts";

/** The last entry of the Raft log whose effects the store contains; {0, 0} for none. */
export interface Applied {
  readonly index: number;
  readonly term: number;
}

/** MANIFEST's description of one table file (`NNNNNN.run`). Such a file has at least one row. */
export interface TableFile {
  readonly number: number;
  readonly rows: number;
  readonly bytes: number;
  readonly blocks: number;
  /**
   * The checksum of the file's footer. It identifies the whole file, because the footer contains a checksum over the
   * checksums of all other blocks.
   */
  readonly checksum: number;
  readonly smallest: Bytes;
  readonly largest: Bytes;
  /**
   * How many bytes of this file become garbage as `historyFloor` (the oldest readable sequence number) rises. Each item
   * says: once `historyFloor` reaches `floor`, a merge can free about `bytes` more bytes.
   */
  readonly aging: readonly AgingBytes[];
  /**
   * True if the file has compressed blocks (run/packed-block.ts), and otherwise absent. kvraft 0.3.0 cannot read such
   * blocks.
   */
  readonly isPacked?: true;
  /** How many of `blocks` hold heads (run/heads.ts). Absent if the file has none. */
  readonly headBlocks?: number;
  /** How many of `blocks` hold the indexes and heads of its history (run/split.ts). Absent if the file is not split. */
  readonly splitBlocks?: number;
}

/**
 * A file in a run. The run uses the file's keys from `from` on, or all of them if `from` is undefined. A merge sets `from`
 * when it has copied the earlier keys to another run.
 */
export interface RunPart {
  readonly file: TableFile;
  readonly from: Bytes | undefined;
}

/**
 * A sorted run: files in key order, whose key ranges do not overlap. A run can be empty only during a merge. The output run
 * is empty until its first file is written. An input run is empty once all its rows are merged.
 */
export interface RunState {
  readonly id: number;
  readonly parts: readonly RunPart[];
}

/**
 * An unfinished merge. It moves keys in ascending order from the input runs to the output run. In `Manifest.runs`, the
 * output run comes after the input runs.
 */
export interface MergeState {
  /** Ids of the runs that are merged, newest first. They are adjacent in the list of runs. */
  readonly inputs: readonly number[];
  readonly output: number;
  /**
   * Whether the inputs include the store's oldest run. If so, the merge can drop tombstones, because no older run has
   * values for them to hide.
   */
  readonly isBottom: boolean;
}

export interface Manifest {
  /** The number for the next new file or run. No MANIFEST has used this number or a larger one. */
  readonly nextNumber: number;
  readonly sequence: number;
  readonly applied: Applied;
  /** The store can be read at this sequence number and at all later ones. Older versions may be missing. */
  readonly historyFloor: number;
  /**
   * The index and term of the last Raft log entry that the most recently installed snapshot includes; {0, 0} if no snapshot
   * was installed. The Raft log need not contain the entries up to this one.
   */
  readonly logStart: Applied;
  /** All runs, newest first. */
  readonly runs: readonly RunState[];
  readonly merges: readonly MergeState[];
  /** Set permanently once a repair has changed the store. Such a store may have lost writes that were durable. */
  readonly isRepaired?: true;
}

export const emptyManifest: Manifest = {
  nextNumber: 1,
  sequence: 0,
  applied: { index: 0, term: 0 },
  historyFloor: 0,
  logStart: { index: 0, term: 0 },
  runs: [],
  merges: [],
};

const plainFormat = 3;
const agingFormat = 4;
const flagsFormat = 5;
const headsFormat = 6;
const splitFormat = 7;
const checksumSeed = 0x6d616e66;
const magic = new Uint8Array([0x6b, 0x76, 0x72, 0x61, 0x66, 0x74, 0x4d, 0x46]);
const checksumOffset = 14;
const headerBytes = 18;

/**
 * Reads the MANIFEST of a directory. Throws NOT_FOUND if there is none, CORRUPTION if it is corrupt, and FORMAT if it has
 * another format.
 */
export function readManifest(disk: Disk, directory: string): Manifest {
  const path = manifestPath(directory);
  const bytes = disk.read(path);
  if (bytes === undefined)
    throw new KvraftError("NOT_FOUND", { action: `read "${path}"`, problem: "there is no such file" });
  try {
    return decodeManifest(bytes, path);
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error;
    throw corruptFile(`read "${path}"`, error.message, error);
  }
}

/**
 * Replaces the MANIFEST. The new MANIFEST is durable when the call returns. If the call throws, the directory contains
 * either the old or the new MANIFEST.
 */
export function writeManifest(disk: Disk, directory: string, manifest: Manifest): void {
  replaceFile(disk, directory, manifestName, encodeManifest(manifest));
}

export function encodeManifest(manifest: Manifest): Bytes {
  const writer = new ByteWriter(256);
  const format = formatOf(manifest);
  writer.raw(magic);
  writer.u16(format);
  const lengthOffset = writer.skip(4);
  writer.skip(4);
  writer.varint(manifest.nextNumber);
  writer.varint(manifest.sequence);
  writer.varint(manifest.applied.index);
  writer.varint(manifest.applied.term);
  writer.varint(manifest.historyFloor);
  writer.varint(manifest.logStart.index);
  writer.varint(manifest.logStart.term);
  writer.varint(manifest.runs.length);
  for (const run of manifest.runs) encodeRun(writer, run, format);
  writer.varint(manifest.merges.length);
  for (const { inputs, output, isBottom } of manifest.merges) {
    writer.varint(inputs.length);
    for (const id of inputs) writer.varint(id);
    writer.varint(output);
    writer.u8(isBottom ? 1 : 0);
  }
  if (format >= flagsFormat) writer.u8(manifest.isRepaired === true ? 1 : 0);
  writer.setU32(lengthOffset, writer.length - headerBytes);
  writer.setU32(checksumOffset, checksumOf(writer.view()));
  return writer.take();
}

/** Returns the oldest MANIFEST format that can describe the store, so that older releases can open it if possible. */
function formatOf(manifest: Manifest): number {
  const files = filesOf(manifest);
  if (files.some(({ splitBlocks }) => splitBlocks !== undefined)) return splitFormat;
  if (files.some(({ headBlocks }) => headBlocks !== undefined)) return headsFormat;
  if (manifest.isRepaired === true || files.some(({ isPacked }) => isPacked)) return flagsFormat;
  return files.some(({ aging }) => aging.length > 0) ? agingFormat : plainFormat;
}

function encodeRun(writer: ByteWriter, { id, parts }: RunState, format: number): void {
  writer.varint(id);
  writer.varint(parts.length);
  for (const { file, from } of parts) {
    writer.varint(file.number);
    writer.varint(file.rows);
    writer.varint(file.bytes);
    writer.varint(file.blocks);
    writer.u32(file.checksum);
    writer.bytes(file.smallest);
    writer.bytes(file.largest);
    if (format >= agingFormat) encodeAging(writer, file.aging);
    if (format >= flagsFormat) writer.u8(file.isPacked === true ? 1 : 0);
    if (format >= headsFormat) writer.varint(file.headBlocks ?? 0);
    if (format >= splitFormat) writer.varint(file.splitBlocks ?? 0);
    writer.u8(from === undefined ? 0 : 1);
    if (from !== undefined) writer.bytes(from);
  }
}

function encodeAging(writer: ByteWriter, aging: readonly AgingBytes[]): void {
  writer.varint(aging.length);
  for (const { floor, bytes } of aging) {
    writer.varint(floor);
    writer.varint(bytes);
  }
}

/**
 * Decodes a MANIFEST. Throws DecodeError if it is corrupt, and a KvraftError with the code FORMAT if it is a valid file
 * of another format. `path` is only for the error message.
 */
export function decodeManifest(bytes: Bytes, path: string): Manifest {
  const reader = new ByteReader(bytes);
  if (Buffer.compare(reader.raw(magic.length), magic) !== 0)
    throw new DecodeError("its first bytes are not those of a MANIFEST");
  const format = reader.u16();
  const length = reader.u32();
  const checksum = reader.u32();
  if (length !== reader.remaining)
    throw new DecodeError(`${reader.remaining} bytes follow its header, which names ${length}`);
  if (checksum !== checksumOf(bytes)) throw new DecodeError("its checksum does not match");
  if (format < plainFormat || format > splitFormat)
    throw new KvraftError("FORMAT", {
      action: `read "${path}"`,
      problem: `it has format ${format}, this program knows formats ${plainFormat} to ${splitFormat}`,
      advice: "use the version of kvraft that wrote it",
    });
  return decodeBody(reader, format);
}

/** Whether `bytes` starts with MANIFEST's magic number. Also true for a truncated magic number or an empty file. */
export function beginsAsManifest(bytes: Bytes): boolean {
  return bytes.subarray(0, magic.length).every((byte, at) => byte === magic[at]);
}

function decodeBody(reader: ByteReader, format: number): Manifest {
  const nextNumber = reader.varint();
  const sequence = reader.varint();
  const applied = { index: reader.varint(), term: reader.varint() };
  const historyFloor = reader.varint();
  const logStart = { index: reader.varint(), term: reader.varint() };
  const runs: RunState[] = [];
  for (let count = reader.varint(); count > 0; count--) runs.push(decodeRun(reader, format));
  const merges: MergeState[] = [];
  for (let count = reader.varint(); count > 0; count--) merges.push(decodeMerge(reader));
  const isRepaired = format >= flagsFormat && reader.u8() !== 0;
  reader.end();
  return {
    nextNumber,
    sequence,
    applied,
    historyFloor,
    logStart,
    runs,
    merges,
    ...(isRepaired && { isRepaired }),
  };
}

function decodeRun(reader: ByteReader, format: number): RunState {
  const id = reader.varint();
  const parts: RunPart[] = [];
  for (let count = reader.varint(); count > 0; count--) {
    const file: TableFile = {
      number: reader.varint(),
      rows: reader.varint(),
      bytes: reader.varint(),
      blocks: reader.varint(),
      checksum: reader.u32(),
      smallest: reader.bytes(),
      largest: reader.bytes(),
      aging: format >= agingFormat ? decodeAging(reader) : [],
      ...(format >= flagsFormat && reader.u8() !== 0 && { isPacked: true }),
    };
    const headBlocks = format >= headsFormat ? reader.varint() : 0;
    const splitBlocks = format >= splitFormat ? reader.varint() : 0;
    const from = reader.u8() === 0 ? undefined : reader.bytes();
    parts.push({
      file: { ...file, ...(headBlocks > 0 && { headBlocks }), ...(splitBlocks > 0 && { splitBlocks }) },
      from,
    });
  }
  return { id, parts };
}

function decodeAging(reader: ByteReader): AgingBytes[] {
  const aging: AgingBytes[] = [];
  for (let count = reader.varint(); count > 0; count--)
    aging.push({ floor: reader.varint(), bytes: reader.varint() });
  return aging;
}

function decodeMerge(reader: ByteReader): MergeState {
  const inputs: number[] = [];
  for (let count = reader.varint(); count > 0; count--) inputs.push(reader.varint());
  return { inputs, output: reader.varint(), isBottom: reader.u8() !== 0 };
}

function checksumOf(bytes: Bytes): number {
  const header = crc32(bytes.subarray(0, checksumOffset), checksumSeed);
  return crc32(bytes.subarray(headerBytes), header);
}

/** Returns the files that a MANIFEST names, newest run first. */
export function filesOf(manifest: Manifest): TableFile[] {
  return manifest.runs.flatMap((run) => run.parts.map((part) => part.file));
}
