import { type ByteReader, type ByteWriter, DecodeError } from "../lib/codec.ts";
import { decodeChangeMembers, decodeJoin } from "../rpc/member-messages.ts";
import { method } from "../rpc/method.ts";
import type { RequestHead } from "../rpc/request.ts";
import type { JoinAnswer } from "../service/members/joins.ts";
import type { MemberCaller } from "../service/members/member-caller.ts";
import type { MemberService } from "../service/members/member-service.ts";
import type { PermitAnswer } from "../service/members/successions.ts";
import { senderOf } from "./login-requests.ts";
import type { Replies, ReplyTo } from "./replies.ts";

/** Handles a request about members. Returns false for any other request. Throws DecodeError when it is not valid. */
export function dispatchMemberRequest(
  members: MemberService,
  replies: Replies,
  replyTo: ReplyTo,
  reader: ByteReader,
  head: RequestHead,
): boolean {
  const callerOf = <Answer = void>(
    write?: (body: ByteWriter, answer: Answer) => void,
  ): MemberCaller<Answer> => ({
    source: replyTo.connection,
    login: senderOf(replyTo.connection, head),
    remainingMs: head.remainingMs,
    answered: (answer) => replies.answer(replyTo, "OK", write && ((body) => write(body, answer))),
    refused: (status, text, facts) =>
      status === "ErrWrongLeader" && facts === undefined
        ? replies.refuseAsFollower(replyTo, text)
        : replies.refuse(replyTo, status, text, facts),
    unknown: (text) => replies.unknown(replyTo, text),
  });
  switch (replyTo.method) {
    case method.members:
      replies.answer(replyTo, "OK", (body) => body.text(JSON.stringify(members.list())));
      return true;
    case method.changeMembers:
      members.change(callerOf(), decodeChangeMembers(reader));
      return true;
    case method.transferLeader: {
      const to = reader.id();
      reader.end();
      members.transferLeadership(callerOf(), to);
      return true;
    }
    case method.join: {
      const join = decodeJoin(reader);
      const caller = callerOf<JoinAnswer>((body, { nodeId, hasPredecessor }) => {
        body.id(members.clusterId);
        const isClaim = nodeId !== join.nodeId;
        if (isClaim || join.rejoin !== undefined) body.u8(Number(hasPredecessor));
        if (isClaim) body.id(nodeId);
      });
      members.join(caller, join);
      return true;
    }
    case method.permit: {
      const asker = decodeJoin(reader);
      if (asker.rejoin === undefined) throw new DecodeError("it names no data folder");
      const caller = callerOf<PermitAnswer>((body, { wasVoter, allHold }) => {
        body.id(members.clusterId);
        body.u8(Number(wasVoter));
        body.u8(Number(allHold));
      });
      members.permit(caller, asker, asker.rejoin);
      return true;
    }
    default:
      return false;
  }
}
