import { adminCalls } from "../../api/admin-calls.ts";
import type { AskedMember, PasswordUsesOfMember, PasswordUsesRequest } from "../../api/calls/users.ts";
import { ServiceError } from "../../api/service-error.ts";
import type { NodeId } from "../../raft/types.ts";
import type { Replica } from "../../replica/replica.ts";
import { checkedRotationLevel } from "../../wire/feature-level.ts";
import type { PasswordUses } from "./password-uses.ts";

type Sources = Pick<Replica, "addresses" | "identity" | "levelRaiser" | "machine" | "members" | "peers">;
type Password = Extract<PasswordUsesRequest, { type: "member" }>;

const answerMsMax = 1_000;

/** Asks all members who has used the older password of a rotation. Rejects with a ServiceError. */
export async function askForOlderPassword(
  replica: Sources,
  own: PasswordUses,
  name: string,
): Promise<AskedMember[]> {
  const user = replica.machine.users.byName.get(name);
  if (user?.older === undefined)
    throw new ServiceError("ErrBusy", "This member knows no rotation of the user; try again in a moment");
  const password = { type: "member", principal: user.principal, generation: user.older.generation } as const;
  return Promise.all(
    replica.members.inForce.list.map(async (member) => {
      const answer =
        member.nodeId === replica.identity.nodeId
          ? own.report(password.principal, password.generation)
          : await askMember(replica, member.nodeId, password);
      const named = { name: member.name ?? "", address: replica.addresses.clientAddressOf(member) };
      return typeof answer === "string"
        ? { ...named, error: answer }
        : { ...named, sinceMs: answer.sinceMs, uses: answer.uses };
    }),
  );
}

/** Resolves with the answer of a member, or with why it is missing. */
async function askMember(
  { levelRaiser, peers }: Sources,
  nodeId: NodeId,
  password: Password,
): Promise<PasswordUsesOfMember | string> {
  const level = levelRaiser.supportedBy(nodeId);
  if (level === undefined) return "it is not connected";
  // Such a member would close the connection at a call that it does not know.
  if (level < checkedRotationLevel) return `it is older than version ${adminCalls.passwordUses.since}`;
  const reply = await peers.ask(nodeId, adminCalls.passwordUses, password, answerMsMax);
  if (reply.kind === "failure") return reply.lost ? `it does not answer: ${reply.text}` : reply.text;
  const [answer] = reply.payload;
  return answer === undefined || "error" in answer ? "its answer is empty" : answer;
}
