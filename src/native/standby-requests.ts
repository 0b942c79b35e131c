import { decodeStandbyRequest, encodeStandbyAnswer } from "../kv/standby/standby-messages.ts";
import type { ByteReader, ByteWriter } from "../lib/codec.ts";
import { method } from "../rpc/method.ts";
import { decodeFeedRequest, encodeFeedAnswer } from "../standby/feed-messages.ts";
import { StandbyRefusal } from "../standby/host.ts";
import type { Standby } from "../standby/standby.ts";
import type { Replies, ReplyTo } from "./replies.ts";

/** About the memory of a request that waits. */
const waitingBytes = 4096;

/** Answers the requests of standbys and their operators. Returns false for any other request. Throws DecodeError. */
export function answerStandby(
  standby: Standby,
  replies: Replies,
  replyTo: ReplyTo,
  reader: ByteReader,
): boolean {
  if (replyTo.method !== method.standby && replyTo.method !== method.feed) return false;
  const heldBytes = waitingBytes + reader.remaining;
  const request = replyTo.method === method.feed ? decodeFeedRequest(reader) : decodeStandbyRequest(reader);
  reader.end();
  const memory = replyTo.connection.memory.reserve(heldBytes);
  const answered: Promise<(body: ByteWriter) => void> =
    "type" in request
      ? standby.ask(request).then((answer) => (body) => encodeStandbyAnswer(body, answer))
      : standby.feed(request).then((answer) => (body) => encodeFeedAnswer(body, answer));
  void answered
    .finally(() => memory.release())
    .then(
      (write) =>
        replyTo.connection.isBacklogged()
          ? replies.refuseAsBusy(replyTo)
          : replies.answer(replyTo, "OK", write),
      (error: unknown) => {
        if (!(error instanceof StandbyRefusal)) throw error;
        replies.refuse(replyTo, error.status, error.message);
      },
    );
  return true;
}
