import { statusNumber } from "../kv/result-status.ts";
import { encodeGrant } from "../kv/users/user-messages.ts";
import type { Identity } from "../replica/folder/identity.ts";
import type { Profile } from "../replica/members/profile.ts";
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
  identity: Identity,
  profile: Profile,
  {
    statusProblem: problem,
    stage,
  }: { readonly statusProblem: string | undefined; readonly stage: string | undefined },
): void {
  const body = connection.begin(frameKind.reply, frame.method, frame.requestId);
  if (body === undefined) return;
  if (answeredWithStatus.includes(frame.method)) {
    encodeAnswerHead(body, statusNumber("OK"), { term: 0, revision: 0 });
    body.text(
      JSON.stringify({
        ...profile,
        nodeId: identity.nodeId,
        state: identity.state,
        role: "waiting",
        ...(problem !== undefined && { problems: [problem] }),
      }),
    );
  } else if (frame.method === method.login) {
    // Accept the login as anonymous, because no users exist yet. Once this server is in a cluster, it closes the connection,
    // which makes the client log in again.
    encodeAnswerHead(body, statusNumber("OK"), { term: 0, revision: 0 });
    encodeGrant(body, { name: "", token: "", lifeMs: 0 });
  } else {
    // Waiting servers ask each other, so a text that quotes the last refusal would grow without end.
    const text = stage ?? "The cluster is not formed yet: this server waits for the others";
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
