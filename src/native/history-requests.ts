import type { ByteReader } from "../lib/codec.ts";
import { method } from "../rpc/method.ts";
import type { ReplicaStatus } from "../service/replica-status.ts";
import { ServiceError } from "../service/service-error.ts";
import type { Replies, ReplyTo } from "./replies.ts";

/**
 * Answers from this node's own history which revision was current some time ago. Returns false for any other request.
 *
 *     RevisionBefore := head, ageMs varint       answer: revision varint
 */
export function answerRevisionBefore(
  status: ReplicaStatus,
  replies: Replies,
  replyTo: ReplyTo,
  reader: ByteReader,
): boolean {
  if (replyTo.method !== method.revisionBefore) return false;
  const ageMs = reader.varint();
  reader.end();
  let revision: number | undefined;
  try {
    revision = status.revisionBefore(ageMs);
  } catch (error) {
    if (!(error instanceof ServiceError)) throw error;
    replies.refuse(replyTo, error.status, error.message);
    return true;
  }
  const oldestRevision = status.compactRevision;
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
