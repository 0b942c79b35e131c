/**
 * The disk format of a segment, which is one file of the Raft log: a header, batches (batch.ts), and preallocated zeros.
 * `00*` stands for any number of zero bytes. lib/codec.ts defines the types, such as u53 and id.
 *
 *     segment      = header batch+ 00*
 *     header       = magic format raftGroup clusterId nodeId firstBatch afterBatch link
 *                    firstIndex previousTerm term hasVote vote commit 00* crc             4096 bytes
 *     magic        = 4 bytes D7 6B 67 73
 *     format       = u16, 2. Format 1 has the same layout. The number was raised so that old releases refuse the file,
 *                    because they cannot read a compacted log
 *     raftGroup    = u16, 0
 *     clusterId, nodeId = id
 *     firstBatch   = u53, the number of the first batch in this segment
 *     afterBatch   = u53, the number of the last valid batch before this segment. Later batches in older segments are
 *                    obsolete. 0 if this segment replaces all older ones
 *     link         = u32, the header checksum (headerCrc) of the batch with the number afterBatch; 0 when there is none
 *     firstIndex   = u53, the index of the first entry in this segment, even if that entry is not written yet
 *     previousTerm = u53, the term of the entry before firstIndex
 *     term, hasVote:u8, vote:id, commit = the hard state when this segment began; term and commit are u53
 *     crc          = u32, CRC-32 of the 4092 bytes before it
 *
 * The file name is `<firstIndex>-<firstBatch>.log`, with 20 digits for each number. Segments are ordered by their batch
 * numbers. Within a segment, entry indexes only increase, because a batch that replaces existing entries starts a new
 * segment. The header is padded to a full memory page, so that writing a batch never rewrites the header and cannot corrupt
 * it.
 *
 * A new log starts with batch 1 and entry 1. When a snapshot replaces the log, the next segment has afterBatch 0, and
 * firstIndex is the entry after the snapshot. The batch numbers do not restart.
 *
 * Example: 00000000000000000001-00000000000000000001.log of cluster 00000000000000c1 and node 00000000000000a1 begins with
 *
 *     D7 6B 67 73   02 00   00 00   00 00 00 00 00 00 00 C1   00 00 00 00 00 00 00 A1   magic ... nodeId
 *     01 00 00 00 00 00 00 00   00 00 00 00 00 00 00 00   00 00 00 00                   batch 1 after 0, link 0
 *     01 00 00 00 00 00 00 00   00 00 00 00 00 00 00 00   then zeros                    firstIndex 1, previousTerm 0
 */
import { advice } from "../lib/advice.ts";
import { type Bytes, emptyBytes } from "../lib/bytes.ts";
import { crc32 } from "../lib/checksum.ts";
import { ByteReader, ByteWriter, DecodeError, readU32 } from "../lib/codec.ts";
import type { HardState, Index, NodeId, Term } from "../raft/types.ts";
import { corruptionError, LogError } from "./log-errors.ts";
import type { LogOwner } from "./log-options.ts";

export const segmentHeaderBytes = 4096;
const magicNumber = 0x73_67_6b_d7;
const format = 2;
const formatOldest = 1;
const raftGroup = 0;
const checkedBytes = segmentHeaderBytes - 4;

export interface SegmentHeader {
  readonly firstBatch: number;
  /**
   * The number of the last valid batch before this segment. Example: if it is 5 and `firstBatch` is 8, the log goes from
   * batch 5 to batch 8, and batches 6 and 7 in older files are obsolete. 0 means that the log starts with this segment, and
   * all older files are obsolete.
   */
  readonly afterBatch: number;
  readonly link: number;
  readonly firstIndex: Index;
  readonly previousTerm: Term;
  /**
   * The term, vote and commit index when this segment began. Each segment repeats them, so that they are not lost when older
   * segments are deleted.
   */
  readonly hardState: HardState;
}

const namePattern = /^(\d{20})-(\d{20})\.log$/;

export function segmentName(firstIndex: Index, firstBatch: number): string {
  return `${String(firstIndex).padStart(20, "0")}-${String(firstBatch).padStart(20, "0")}.log`;
}

/** Returns the temporary name under which a segment file is created. The file joins the log only when it is renamed. */
export function unfinishedName(name: string): string {
  return `${name}.tmp`;
}

export function isUnfinishedName(name: string): boolean {
  return name.endsWith(".log.tmp") && namePattern.test(name.slice(0, -".tmp".length));
}

/** Returns whether this segment file begins a new log, which makes all older segments obsolete. */
export function isStartOfLog(header: SegmentHeader): boolean {
  return header.afterBatch === 0;
}

/** Extracts `firstBatch` from a file name `<firstIndex>-<firstBatch>.log`. Returns undefined for any other name. */
export function firstBatchOfName(name: string): number | undefined {
  const parts = namePattern.exec(name);
  return parts === null ? undefined : Number(parts[2]);
}

export function encodeSegmentHeader(header: SegmentHeader, owner: LogOwner): Bytes {
  const writer = new ByteWriter(segmentHeaderBytes);
  writer.u32(magicNumber);
  writer.u16(format);
  writer.u16(raftGroup);
  writer.id(owner.clusterId);
  writer.id(owner.nodeId);
  writer.u53(header.firstBatch);
  writer.u53(header.afterBatch);
  writer.u32(header.link);
  writer.u53(header.firstIndex);
  writer.u53(header.previousTerm);
  writer.u53(header.hardState.term);
  writer.u8(header.hardState.vote === undefined ? 0 : 1);
  writer.id(header.hardState.vote ?? "0000000000000000");
  writer.u53(header.hardState.commit);
  writer.skip(checkedBytes - writer.length);
  writer.u32(crc32(writer.view()));
  return writer.view();
}

/**
 * Decodes the header of a segment. Throws a LogError if the header is corrupt, has an unknown format, or does not
 * belong to this file name and this owner.
 */
export function decodeSegmentHeader(
  bytes: Bytes,
  path: string,
  name: string,
  owner: LogOwner,
): SegmentHeader {
  const whole = bytes.length >= segmentHeaderBytes ? bytes.subarray(0, segmentHeaderBytes) : emptyBytes;
  if (whole.length === 0)
    throw corruptionError(
      path,
      0,
      `a segment header of ${segmentHeaderBytes} bytes`,
      `a file of ${bytes.length} bytes`,
    );
  if (readU32(whole, 0) !== magicNumber)
    throw corruptionError(path, 0, "the first bytes of a segment", "other bytes");
  const reader = new ByteReader(whole, 4);
  checkFormat(path, reader.u16(), reader.u16());
  if (crc32(whole.subarray(0, checkedBytes)) !== readU32(whole, checkedBytes))
    throw corruptionError(path, 0, "a segment header", "one whose checksum is wrong");
  checkOwner(path, "cluster", reader.id(), owner.clusterId);
  checkOwner(path, "node", reader.id(), owner.nodeId);
  try {
    const header = readFields(reader);
    const wanted = segmentName(header.firstIndex, header.firstBatch);
    if (wanted !== name)
      throw corruptionError(path, 0, `the segment of this name`, `the header of "${wanted}"`);
    if (header.afterBatch >= header.firstBatch || header.firstIndex < 1)
      throw corruptionError(
        path,
        0,
        "a segment after an older batch",
        `batch ${header.firstBatch} after ${header.afterBatch}`,
      );
    return header;
  } catch (error) {
    if (error instanceof DecodeError) throw corruptionError(path, 0, "a segment header", error.message);
    throw error;
  }
}

/** Returns the cluster id and node id in a segment header, or undefined if the header is incomplete or corrupt. */
export function ownerOfSegment(bytes: Bytes): LogOwner | undefined {
  if (bytes.length < segmentHeaderBytes || readU32(bytes, 0) !== magicNumber) return undefined;
  if (crc32(bytes.subarray(0, checkedBytes)) !== readU32(bytes, checkedBytes)) return undefined;
  const reader = new ByteReader(bytes, 8);
  return { clusterId: reader.id(), nodeId: reader.id() };
}

function readFields(reader: ByteReader): SegmentHeader {
  const firstBatch = reader.u53();
  const afterBatch = reader.u53();
  const link = reader.u32();
  const firstIndex = reader.u53();
  const previousTerm = reader.u53();
  const term = reader.u53();
  const hasVote = reader.u8() !== 0;
  const vote = reader.id() as NodeId;
  const hardState = { term, vote: hasVote ? vote : undefined, commit: reader.u53() };
  return { firstBatch, afterBatch, link, firstIndex, previousTerm, hardState };
}

function checkFormat(path: string, foundFormat: number, foundGroup: number): void {
  if (foundFormat >= formatOldest && foundFormat <= format && foundGroup === raftGroup) return;
  throw formatError(
    path,
    `format ${foundFormat} of Raft group ${foundGroup}`,
    `formats ${formatOldest} to ${format} of Raft group ${raftGroup}`,
  );
}

export function formatError(path: string, found: string, wanted: string): LogError {
  return new LogError(
    "FORMAT",
    `Cannot read the Raft log: "${path}" is of ${found}, this kvraft reads ${wanted}; nothing was changed; ` +
      `start the kvraft version that wrote it`,
    { path, offset: 0, wanted, found },
  );
}

function checkOwner(path: string, what: string, found: string, wanted: string): void {
  if (found === wanted) return;
  throw new LogError(
    "IDENTITY",
    {
      action: "use the Raft log",
      problem: `"${path}" belongs to ${what} ${found}, this ${what} is ${wanted}; nothing was changed`,
      advice: advice.ownDirectory,
    },
    { path, offset: 0, wanted: `a segment of ${what} ${wanted}`, found: `one of ${what} ${found}` },
  );
}
