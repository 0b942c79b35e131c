import { adminCalls } from "../api/admin-calls.ts";
import type { StandbyAnswers } from "../api/calls/standby.ts";
import type { NodeId } from "../raft/types.ts";
import type { Replica } from "../replica/replica.ts";

type Question = "probe" | "start";

export interface MemberAnswer<Type extends Question> {
  readonly nodeId: NodeId;
  readonly address: string;
  readonly isVoter: boolean;
  readonly answer: StandbyAnswers[Type] | "silent";
}

/** Sends the question to each other member of this cluster. The returned promises never reject. */
export function askMembers<Type extends Question>(
  { members, identity, peers }: Replica,
  type: Type,
  timeoutMs: number,
): Promise<MemberAnswer<Type>>[] {
  return members.inForce.list
    .filter(({ nodeId }) => nodeId !== identity.nodeId)
    .map(async ({ nodeId, address, role }): Promise<MemberAnswer<Type>> => {
      const reply = await peers.ask(nodeId, adminCalls.standby, { type }, timeoutMs);
      const member = { nodeId, address, isVoter: role === "voter" };
      if (reply.kind === "answer") return { ...member, answer: reply.payload as StandbyAnswers[Type] };
      return { ...member, answer: "silent" };
    });
}
