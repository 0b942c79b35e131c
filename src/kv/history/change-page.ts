/** Writes the pages of change-piece.ts. The history has no index by key, so this reads all rows of events backwards. */
import { type Bytes, emptyBytes, equalBytes } from "../../lib/bytes.ts";
import type { ByteWriter } from "../../lib/codec.ts";
import { type ChangePiece, encodePiece } from "../../wire/history/change-piece.ts";
import { originFrom } from "../../wire/history/origin.ts";
import { isInRange, type KeyRange, rangeOfPrefix } from "../../wire/key-range.ts";
import { pageEnd, type RangeRead, rangeReadBytes, recordRow } from "../../wire/range-read.ts";
import { endsSlice, type SliceLimits } from "../scan.ts";
import type { State } from "../state.ts";
import { asMissing, type EventRow, eventsIn, rowHeadOf, rowsBefore } from "./event-reader.ts";

/** A page ends after this many bytes of rows, even if time stands still, as in the simulator. */
const readBytesMax = 4 * 1024 * 1024;

/** `read.revision` must not be 0. Revisions up to `oldest` are left out: their rows may be gone on some members. */
export function writeChangePage(
  output: ByteWriter,
  state: State,
  read: RangeRead,
  oldest: number,
  limits: SliceLimits,
): void {
  const cursor = read.changes!;
  const after = Math.max(cursor.after, oldest);
  let before = cursor.before ?? { revision: read.revision + 1, part: 0 };
  const wholeFrom = (): number => before.revision + Number(before.part > 0);
  const start = output.length;
  const shared = sharedStartOf(read.keys as KeyRange);
  let [readBytes, pieces] = [0, 0];
  output.varint(read.revision);
  try {
    if (wholeFrom() > after + 1)
      for (const row of rowsBefore(state.store, state.events.copyOpenRow(), before)) {
        // A search for bytes is far quicker than decoding the events.
        if (Buffer.from(row.row.buffer, row.row.byteOffset, row.row.length).includes(shared))
          pieces += writePieces(output, state, row, read, after);
        before = row.place;
        readBytes += row.row.length;
        const isFull = output.length - start >= limits.bytesMax || (read.limit > 0 && pieces >= read.limit);
        if (wholeFrom() <= after + 1 || isFull || readBytes >= readBytesMax || !limits.hasTime()) break;
      }
  } catch (error) {
    endsSlice(asMissing(error), readBytes > 0);
  }
  const isLast = wholeFrom() <= after + 1;
  output.u8(pageEnd);
  output.varint(isLast ? 0 : wholeFrom());
  output.u8(isLast ? 0 : 1);
  if (!isLast) output.bytes(rangeReadBytes({ ...read, changes: { ...cursor, before } }));
}

/** Returns bytes with which every key of the range begins. */
function sharedStartOf({ start, end = emptyBytes }: KeyRange): Bytes {
  const afterPrefix = rangeOfPrefix(start).end;
  if (afterPrefix !== undefined && equalBytes(afterPrefix, end)) return start;
  const differsAt = start.findIndex((byte, at) => byte !== end[at]);
  return differsAt === -1 ? start : start.subarray(0, differsAt);
}

/** Returns the number of pieces. */
function writePieces(
  output: ByteWriter,
  { users }: State,
  row: EventRow,
  read: RangeRead,
  after: number,
): number {
  const pieces: ChangePiece[] = [];
  for (const event of eventsIn(row)) {
    const { revision, kind, key, principal } = event;
    if (!isInRange(read.keys as KeyRange, key) || revision <= after || revision > read.revision) continue;
    if (pieces.at(-1)?.revision !== revision) {
      const origin = originFrom(users, rowHeadOf(row).wallMs, principal);
      pieces.push({ revision, ...origin, counts: { put: 0, delete: 0, expired: 0 }, keys: [] });
    }
    const { counts, keys } = pieces.at(-1)!;
    counts[kind]++;
    if (keys.length < read.changes!.keysMax) keys.push(event);
  }
  for (const piece of pieces.reverse()) {
    output.u8(recordRow);
    encodePiece(output, piece);
  }
  return pieces.length;
}
