import { statusNumber } from "../kv/result-status.ts";
import { encodeGrant } from "../kv/users/user-messages.ts";
import type { Identity } from "../replica/folder/identity.ts";
import type { Profile } from "../replica/members/profile.ts";
import type { Connection } from "../rpc/connection.ts";
import { type Frame, frameKind } from "../rpc/frame.ts";
import { method } from "../rpc/method.ts";
import { encodeAnswerHead, encodeRefusal } from "../rpc/reply.ts";
import type { ConnectionInfo } from "./connection-info.ts";

/** Answers a request of a client while this server belongs to no cluster. Only Status and Login succeed. */
export function answerUnformed(
  connection: Connection<ConnectionInfo>,
  frame: Frame,
  identity: Identity,
  profile: Profile,
): void {
  const body = connection.begin(frameKind.reply, frame.method, frame.requestId);
  if (body === undefined) return;
  if (frame.method === method.status) {
    encodeAnswerHead(body, statusNumber("OK"), { term: 0, revision: 0 });
    body.text(
      JSON.stringify({ ...profile, nodeId: identity.nodeId, state: identity.state, role: "waiting" }),
    );
  } else if (frame.method === method.login) {
    // Accept the login as anonymous, because no users exist yet. Once this server is in a cluster, it closes the connection,
    // which makes the client log in again.
    encodeAnswerHead(body, statusNumber("OK"), { term: 0, revision: 0 });
    encodeGrant(body, { name: "", token: "", lifeMs: 0 });
  } else {
    const text = "The cluster is not formed yet: this server waits for the others";
    encodeRefusal(body, statusNumber("ErrWrongLeader"), {
      retryable: true,
      wasProposed: false,
      leader: "",
      text,
    });
  }
  connection.end();
  connection.flush();
}
