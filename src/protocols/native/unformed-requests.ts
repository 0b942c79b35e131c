import { adminCallsById } from "../../api/admin-calls.ts";
import { grantCodec } from "../../api/calls/users.ts";
import type { Connection } from "../../rpc/connection.ts";
import { type Frame, frameKind } from "../../rpc/frame.ts";
import { encodeAnswerHead, encodeRefusal } from "../../rpc/reply.ts";
import { statusNumber } from "../../wire/result-status.ts";
import type { ConnectionInfo } from "./connection-info.ts";

/** Answers a request of a client while this server serves no cluster. Without `statusJson`, refuses every request. */
export function answerUnformed(
  connection: Connection<ConnectionInfo>,
  frame: Frame,
  statusJson: (() => string) | undefined,
  refusal: string,
): void {
  const body = connection.begin(frameKind.reply, frame.method, frame.requestId);
  if (body === undefined) return;
  const unformed = statusJson && adminCallsById.get(frame.method)?.unformed;
  if (unformed === "status") {
    encodeAnswerHead(body, statusNumber("OK"), { term: 0, revision: 0 });
    body.text(statusJson!());
  } else if (unformed === "anonymous") {
    // Accept the login as anonymous, because no users exist yet. Once this server is in a cluster, it closes the connection,
    // which makes the client log in again.
    encodeAnswerHead(body, statusNumber("OK"), { term: 0, revision: 0 });
    grantCodec.write(body, { name: "", token: "", lifeMs: 0 });
  } else {
    encodeRefusal(body, statusNumber("ErrWrongLeader"), {
      retryable: true,
      wasProposed: false,
      leader: "",
      text: refusal,
    });
  }
  connection.end();
  connection.flush();
}
