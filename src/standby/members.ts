import { statusOf } from "../kv/result-status.ts";
import {
  decodeStandbyAnswer,
  encodeStandbyRequest,
  type StandbyAnswers,
} from "../kv/standby/standby-messages.ts";
import { ByteReader, type ByteWriter, DecodeError } from "../lib/codec.ts";
import type { NodeId } from "../raft/types.ts";
import type { Replica } from "../replica/replica.ts";
import { method } from "../rpc/method.ts";
import { decodeAnswerHead } from "../rpc/reply.ts";
import { encodeRequestHead } from "../rpc/request.ts";

type Question = "probe" | "start";

export interface MemberAnswer<Type extends Question> {
  readonly nodeId: NodeId;
  readonly address: string;
  readonly isVoter: boolean;
  /** A member of version 0.9.0 does not know the question. */
  readonly answer: StandbyAnswers[Type] | "silent" | "too old";
}

/** Asks each other member of this cluster. No promise rejects. */
export function askMembers<Type extends Question>(
  { members, identity, peers }: Replica,
  type: Type,
  timeoutMs: number,
): Promise<MemberAnswer<Type>>[] {
  const write = (body: ByteWriter): void => {
    encodeRequestHead(body, timeoutMs);
    encodeStandbyRequest(body, { type });
  };
  return members.inForce.list
    .filter(({ nodeId }) => nodeId !== identity.nodeId)
    .map(async ({ nodeId, address, role }) => {
      const result = await peers.call(nodeId, method.standby, write, timeoutMs);
      const answer = result.ok ? decodeAnswer(new ByteReader(result.body), type) : "silent";
      return { nodeId, address, isVoter: role === "voter", answer };
    });
}

function decodeAnswer<Type extends Question>(reader: ByteReader, type: Type): MemberAnswer<Type>["answer"] {
  try {
    const status = statusOf(reader.u8());
    if (status !== "OK") return status === "NoKeyValue" ? "too old" : "silent";
    decodeAnswerHead(reader);
    return decodeStandbyAnswer(reader, type) as StandbyAnswers[Type];
  } catch (error) {
    if (error instanceof DecodeError) return "silent";
    throw error;
  }
}
