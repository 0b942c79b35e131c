/**
 * The calls with which a lagging member or a backup downloads a snapshot, piece by piece, from any node.
 *
 * A snapshot is the state after the log entry (index, term). It does not change while it is read. By default, the node sends
 * the state that is already on its disk. For a fresh one, it first waits until that state includes every entry that it had
 * applied when the request arrived. `bytes` is the snapshot's approximate size. `token` identifies the snapshot in
 * ReadSnapshot.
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

import type { Bytes } from "../../lib/bytes.ts";
import { DecodeError } from "../../lib/codec.ts";
import { method } from "../../rpc/method.ts";
import { declareCall } from "../call.ts";
import { type Codec, codec } from "../codec.ts";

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

/** A node closes an open snapshot when nobody has read from it for this many ms. */
export const snapshotIdleMsMax = 30_000;

const { struct, checked, trailing, varint, u8 } = codec;

const headFields = struct<SnapshotHead>({
  token: varint,
  index: varint,
  term: varint,
  revision: varint,
  bytes: varint,
  level: varint,
  historyFloor: trailing(varint),
});

const head: Codec<SnapshotHead> = {
  write(body, head) {
    body.u8(version);
    headFields.write(body, head);
  },
  read(reader) {
    const found = reader.u8();
    if (found !== version)
      throw new DecodeError(`a snapshot has version ${found}, but this kvraft reads ${version}`);
    const head = headFields.read(reader);
    if (Math.max(head.index, head.term, head.revision) > placeMax)
      throw new DecodeError(`a snapshot's index, term or revision is larger than ${placeMax}`);
    if (head.historyFloor !== undefined && head.historyFloor > head.revision)
      throw new DecodeError("the history of a snapshot begins after its revision");
    return head;
  },
};

const piece: Codec<SnapshotPiece> = {
  write(body, { rows, end }) {
    body.u8(Number(end !== undefined));
    body.bytes(rows);
    if (end === undefined) return;
    body.varint(end.rowCount);
    body.u32(end.crc);
  },
  read(reader) {
    const [isLast, rows] = [reader.u8() !== 0, reader.bytes()];
    return { rows, end: isLast ? { rowCount: reader.varint(), crc: reader.u32() } : undefined };
  },
};

const scale = checked(
  u8,
  (times) =>
    (times < 1 || times > pieceScaleMax) && `the scale of a piece is ${times}, wanted 1 to ${pieceScaleMax}`,
);
const rules = { permission: "snapshot", route: "local", servers: ["member"], needsUsers: true } as const;

export const snapshotCalls = {
  /** The request says whether the snapshot must be fresh. Its byte has room for further flags. */
  openSnapshot: declareCall<boolean, SnapshotHead>({
    ...rules,
    id: method.openSnapshot,
    request: { write: codec.flag.write, read: (reader) => (reader.u8() & 1) !== 0 },
    response: head,
    audit: () => ({}),
  }),
  readSnapshot: declareCall({
    ...rules,
    id: method.readSnapshot,
    request: struct({ token: varint, number: varint, scale: trailing(scale) }),
    response: piece,
  }),
};
