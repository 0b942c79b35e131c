import { statusNumber } from "../kv/result-status.ts";
import { encodeGrant } from "../kv/users/user-messages.ts";
import type { Connection } from "../rpc/connection.ts";
import { type Frame, frameKind } from "../rpc/frame.ts";
import { method } from "../rpc/method.ts";
import { encodeAnswerHead, encodeRefusal } from "../rpc/reply.ts";
import type { ConnectionInfo } from "./connection-info.ts";

const answeredWithStatus: readonly number[] = [method.status, method.formCluster, method.scrub];

/** Answers a request of a client while this server serves no cluster. Only these and Login succeed. */
export function answerUnformed(
  connection: Connection<ConnectionInfo>,
  frame: Frame,
  statusJson: () => string,
  refusal: string,
): void {
  const body = connection.begin(frameKind.reply, frame.method, frame.requestId);
  if (body === undefined) return;
  if (answeredWithStatus.includes(frame.method)) {
    encodeAnswerHead(body, statusNumber("OK"), { term: 0, revision: 0 });
    body.text(statusJson());
  } else if (frame.method === method.login) {
    // Accept the login as anonymous, because no users exist yet. Once this server is in a cluster, it closes the connection,
    // which makes the client log in again.
    encodeAnswerHead(body, statusNumber("OK"), { term: 0, revision: 0 });
    encodeGrant(body, { name: "", token: "", lifeMs: 0 });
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
