/**
 * The requests with which a lagging member or a backup downloads a snapshot, piece by piece, from any node. They have this
 * format (`head` is the request header of request.ts):
 *
 *     OpenSnapshot   = head, flags u8 (fresh 1)           answer: version u8 (1), token, index, term, revision, bytes,
 *                                                          level, [historyFloor] (all varints)
 *     ReadSnapshot   = head, token varint, number varint, answer: isLast u8, rows bytes, [rowCount varint, crc u32]
 *                      [scale u8]
 *
 * A snapshot is the state after the log entry (index, term). It does not change while it is read. By default, the node sends
 * the state that is already on its disk. With the flag `fresh`, it first waits until that state includes every entry that it
 * had applied when the request arrived. `bytes` is the snapshot's approximate size. `token` identifies the snapshot in
 * ReadSnapshot. See `SnapshotHead` for `level` and `historyFloor`.
 *
 * Pieces are read in order, from number 0 on. The most recently read piece may be requested again, in case its answer was
 * lost. Together, the pieces hold the whole replicated state, sorted by key. `rows` has the format of the store
 * (leveldb/FORMAT.md). Only the last piece has `rowCount` and `crc`: the total number of rows, and the CRC-32 over the rows
 * of all pieces in order.
 *
 * From level 6 on, a member may ask for four pieces at a time, and for any of the last four again. For a number past the
 * end it gets the last piece. From level 8 on, `scale` asks for a piece of so many times the usual size.
 *
 * The node closes a snapshot that is not read for a while. The next read gets ErrSnapshot, and the reader has to open a new
 * snapshot.
 */
import type { Bytes } from "../lib/bytes.ts";
import { type ByteReader, type ByteWriter, DecodeError } from "../lib/codec.ts";

/** A piece of this scale takes its sender about 8 ms, in which it answers nobody else. */
export const pieceScaleMax = 8;

/**
 * The largest index, term or revision that a snapshot may have. JavaScript integers are exact only up to 2^53. The limit is
 * half of that, so that these counters can still grow after the snapshot is installed.
 */
const placeMax = 2 ** 52;
/** The version of the wire format of snapshots. */
const version = 1;

/** The answer to OpenSnapshot. */
export interface SnapshotHead {
  readonly token: number;
  readonly index: number;
  readonly term: number;
  readonly revision: number;
  readonly bytes: number;
  /** The current feature level of the node that sends the snapshot (kv/DESIGN.md). The snapshot's own level may be lower. */
  readonly level: number;
  /**
   * The oldest readable revision in the snapshot. Sent only to members, from feature level 2 on. If it is absent, the
   * snapshot has no old revisions.
   */
  readonly historyFloor?: number | undefined;
}

export interface SnapshotPiece {
  readonly rows: Bytes;
  /** Only in the last piece: the row count and the CRC-32 of the whole snapshot. */
  readonly end: { readonly rowCount: number; readonly crc: number } | undefined;
}

/** A flag of OpenSnapshot: the snapshot must include every entry that the node had applied when the request arrived. */
export const freshSnapshot = 1;

/** A node closes an open snapshot when nobody has read from it for this many ms. */
export const snapshotIdleMsMax = 30_000;

export function encodeSnapshotHead(body: ByteWriter, head: SnapshotHead): void {
  body.u8(version);
  body.varint(head.token);
  body.varint(head.index);
  body.varint(head.term);
  body.varint(head.revision);
  body.varint(head.bytes);
  body.varint(head.level);
  if (head.historyFloor !== undefined) body.varint(head.historyFloor);
}

/** Decodes the answer to OpenSnapshot. Throws DecodeError when it is not valid, or has another version of the format. */
export function decodeSnapshotHead(reader: ByteReader): SnapshotHead {
  const found = reader.u8();
  if (found !== version) throw new DecodeError(`a snapshot has version ${found}, ${version} is known`);
  const head = {
    token: reader.varint(),
    index: reader.varint(),
    term: reader.varint(),
    revision: reader.varint(),
    bytes: reader.varint(),
    level: reader.varint(),
    ...(reader.remaining > 0 && { historyFloor: reader.varint() }),
  };
  // Reject an index, term or revision above `placeMax`. These counters keep growing after the snapshot is installed, and
  // they must stay below 2^53, where JavaScript integers become inexact.
  if (Math.max(head.index, head.term, head.revision) > placeMax)
    throw new DecodeError(`a snapshot's index, term or revision is larger than ${placeMax}`);
  if (head.historyFloor !== undefined && head.historyFloor > head.revision)
    throw new DecodeError("the history of a snapshot begins after its revision");
  return head;
}

export function encodeSnapshotPiece(body: ByteWriter, { rows, end }: SnapshotPiece): void {
  body.u8(Number(end !== undefined));
  body.bytes(rows);
  if (end === undefined) return;
  body.varint(end.rowCount);
  body.u32(end.crc);
}

export function decodeSnapshotPiece(reader: ByteReader): SnapshotPiece {
  const isLast = reader.u8() !== 0;
  const rows = reader.bytes();
  return { rows, end: isLast ? { rowCount: reader.varint(), crc: reader.u32() } : undefined };
}
