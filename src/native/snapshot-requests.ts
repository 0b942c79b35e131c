import { type ByteReader, type ByteWriter, DecodeError } from "../lib/codec.ts";
import { method } from "../rpc/method.ts";
import {
  encodeSnapshotHead,
  encodeSnapshotPiece,
  freshSnapshot,
  pieceScaleMax,
} from "../rpc/snapshot-messages.ts";
import type { SnapshotCaller, Snapshots } from "../service/snapshots.ts";
import type { Replies, ReplyTo } from "./replies.ts";

/** Handles a request for a snapshot. Returns false for any other request. Throws DecodeError. */
export function answerSnapshot(
  snapshots: Snapshots,
  replies: Replies,
  replyTo: ReplyTo,
  reader: ByteReader,
  remainingMs: number,
): boolean {
  if (replyTo.method === method.openSnapshot) {
    const isFresh = (reader.u8() & freshSnapshot) !== 0;
    reader.end();
    snapshots.open(callerOf(replies, replyTo, encodeSnapshotHead), isFresh, remainingMs);
  } else if (replyTo.method === method.readSnapshot) {
    const [token, number] = [reader.varint(), reader.varint()];
    const scale = reader.remaining > 0 ? reader.u8() : 1;
    if (scale < 1 || scale > pieceScaleMax)
      throw new DecodeError(`the scale of a piece is ${scale}, wanted 1 to ${pieceScaleMax}`);
    reader.end();
    snapshots.read(callerOf(replies, replyTo, encodeSnapshotPiece), token, number, scale);
  } else return false;
  return true;
}

function callerOf<Answer>(
  replies: Replies,
  replyTo: ReplyTo,
  encode: (body: ByteWriter, answer: Answer) => void,
): SnapshotCaller<Answer> {
  return {
    source: replyTo.connection,
    peer: replyTo.connection.context?.peer,
    level: replyTo.connection.context?.level ?? 1,
    answered: (answer) => replies.answer(replyTo, "OK", (body) => encode(body, answer)),
    refused: (status, text) => replies.refuse(replyTo, status, text),
  };
}
