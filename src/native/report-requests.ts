import { decodeUsageRequest, encodeUsagePage } from "../kv/reports/usage-page.ts";
import type { ByteReader, ByteWriter } from "../lib/codec.ts";
import { method } from "../rpc/method.ts";
import type { RequestHead } from "../rpc/request.ts";
import { ServiceError } from "../service/service-error.ts";
import type { MemberServices } from "../service/services.ts";
import { senderOf } from "./login-requests.ts";
import type { Replies, ReplyTo } from "./replies.ts";

/** Answers the requests for the load and for the space (kv/reports). Returns false for any other request. */
export function answerReport(
  services: MemberServices,
  replies: Replies,
  replyTo: ReplyTo,
  reader: ByteReader,
  head: RequestHead,
): boolean {
  const { connection } = replyTo;
  const answer = (write: (body: ByteWriter) => void): void => {
    if (connection.isBacklogged()) replies.refuseAsBusy(replyTo);
    else replies.answer(replyTo, "OK", write);
  };
  if (replyTo.method === method.activity) {
    reader.end();
    void services.activity.json().then((json) => answer((body) => body.text(json)));
    return true;
  }
  if (replyTo.method !== method.usage) return false;
  const heldBytes = reader.remaining;
  const request = decodeUsageRequest(reader);
  const caller = {
    source: connection,
    login: senderOf(connection, head),
    timeoutMs: head.remainingMs,
    get isGone() {
      return !connection.isOpen;
    },
  };
  const memory = connection.memory.reserve(heldBytes);
  void services.usage
    .page(caller, request)
    .finally(() => memory.release())
    .then(
      (page) => answer((body) => encodeUsagePage(body, page)),
      (error: unknown) => {
        if (!(error instanceof ServiceError)) throw error;
        replies.refuse(replyTo, error.status, error.message);
      },
    );
  return true;
}
