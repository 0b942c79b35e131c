import type { ByteReader } from "../lib/codec.ts";
import { KvraftError } from "../lib/error.ts";
import type { Replica } from "../replica/replica.ts";
import { method } from "../rpc/method.ts";
import type { Replies, ReplyTo } from "./replies.ts";

/**
 * Answers from this node's own history which revision was current some time ago. Returns false for any other request.
 *
 *     RevisionBefore := head, ageMs varint       answer: revision varint
 */
export function answerRevisionBefore(
  { machine, time, driver }: Replica,
  replies: Replies,
  replyTo: ReplyTo,
  reader: ByteReader,
): boolean {
  if (replyTo.method !== method.revisionBefore) return false;
  const ageMs = reader.varint();
  reader.end();
  // After a downtime, the state has the wall time of the stop until the leader has corrected it.
  const wallMs = time.prepare() ? time.preparedWallMs : time.wallMs;
  let revision: number | undefined;
  try {
    revision = machine.revisionAtWallTime(wallMs - ageMs);
  } catch (error) {
    if (!(error instanceof KvraftError)) throw error;
    replies.refuse(replyTo, driver.isRetired ? "ErrWrongLeader" : "ErrLevelDB", error.message);
    return true;
  }
  const oldestRevision = machine.compactRevision;
  if (revision !== undefined) replies.answer(replyTo, "OK", (body) => body.varint(revision));
  else
    replies.refuse(
      replyTo,
      "ErrCompacted",
      `The history is not that long; its oldest revision is ${oldestRevision}`,
      {
        oldestRevision,
      },
    );
  return true;
}
