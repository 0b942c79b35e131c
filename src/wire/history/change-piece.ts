/**
 * The pages of a range-read of "changes" (range-read.ts): which keys of a range each revision has changed, the newest first.
 *
 *     page   := revision varint, (1, piece)*, 0, wholeFrom varint, hasNext u8 (0 or 1), [next bytes]
 *     piece  := revision varint, origin (origin.ts), puts varint, deletes varint, expired varint,
 *               count varint, (kind u8, key bytes)*
 *
 * A piece is what one row of events has of one revision. So a large revision has several, the last one first, and they may
 * lie in several pages. After a page, the revisions from `wholeFrom` on have no further piece.
 */
import type { Bytes } from "../../lib/bytes.ts";
import { type ByteReader, type ByteWriter, DecodeError } from "../../lib/codec.ts";
import { type EventKind, eventKinds } from "./event.ts";
import { type ChangeOrigin, decodeOrigin, encodeOrigin } from "./origin.ts";

export interface ChangePiece extends ChangeOrigin {
  readonly revision: number;
  readonly counts: Record<EventKind, number>;
  /** The first `ChangesCursor.keysMax` keys. */
  readonly keys: { readonly kind: EventKind; readonly key: Bytes }[];
}

export function encodePiece(writer: ByteWriter, piece: ChangePiece): void {
  writer.varint(piece.revision);
  encodeOrigin(writer, piece);
  for (const kind of eventKinds) writer.varint(piece.counts[kind]);
  writer.varint(piece.keys.length);
  for (const { kind, key } of piece.keys) {
    writer.u8(eventKinds.indexOf(kind));
    writer.bytes(key);
  }
}

/** The keys are copies. Throws DecodeError. */
export function decodePiece(reader: ByteReader): ChangePiece {
  const [revision, origin] = [reader.varint(), decodeOrigin(reader)];
  const counts = { put: reader.varint(), delete: reader.varint(), expired: reader.varint() };
  const keys: ChangePiece["keys"] = [];
  for (let left = reader.varint(); left > 0; left--) {
    const kind = eventKinds[reader.u8()];
    if (kind === undefined) throw new DecodeError("a change has an unknown kind");
    keys.push({ kind, key: new Uint8Array(reader.bytes()) });
  }
  return { revision, ...origin, counts, keys };
}
