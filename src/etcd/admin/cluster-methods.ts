import type { Member } from "../../replica/members/members.ts";
import type { RefusalReason } from "../../rpc/reply.ts";
import type { Membership } from "../../service/members/membership.ts";
import { ServiceError } from "../../service/service-error.ts";
import { type GrpcCall, type GrpcMethod, grpcMethod } from "../call.ts";
import { code, type EtcdError, errors, ownError } from "../errors.ts";
import type { Draft } from "../wire/messages.ts";
import { awaitApplied, permit } from "./access.ts";

export const clusterMethods: readonly GrpcMethod[] = [
  grpcMethod({
    name: "etcdserverpb.Cluster/MemberList",
    routes: ["cluster/member/list"],
    input: "MemberListRequest",
    output: "MemberListResponse",
    async answer(call, { linearizable }) {
      if (linearizable) await call.db.catchUp(call);
      await permit(call, { type: "members" });
      return listOf(call, listedMembers(call));
    },
  }),
  grpcMethod({
    name: "etcdserverpb.Cluster/MemberRemove",
    routes: ["cluster/member/remove"],
    input: "MemberRemoveRequest",
    output: "MemberRemoveResponse",
    async answer(call, { ID }) {
      const { nodeId } = await memberToChange(call, ID);
      const removal = membershipOf(call).change(call, { remove: [{ nodeId, address: "" }] });
      // A member that removes itself gets nothing more to apply.
      await (nodeId === call.host.services.member!.nodeId ? removal.catch(asEtcd) : changed(call, removal));
      return listOf(
        call,
        listedMembers(call).filter((member) => member.nodeId !== nodeId),
      );
    },
  }),
  grpcMethod({
    name: "etcdserverpb.Cluster/MemberPromote",
    routes: ["cluster/member/promote"],
    input: "MemberPromoteRequest",
    output: "MemberPromoteResponse",
    async answer(call, { ID }) {
      const { nodeId, role } = await memberToChange(call, ID);
      if (role !== "learner") throw errors.notLearner;
      await changed(call, membershipOf(call).change(call, { promote: [{ nodeId, address: "" }] }));
      return listOf(
        call,
        listedMembers(call).map((member) =>
          member.nodeId === nodeId ? { ...member, role: "voter" } : member,
        ),
      );
    },
  }),
  grpcMethod({
    name: "etcdserverpb.Cluster/MemberAdd",
    routes: ["cluster/member/add"],
    input: "MemberAddRequest",
    output: "MemberAddResponse",
    async answer(call) {
      await permit(call, { type: "change-members" });
      const way = 'start it with "kvraft server CONFIG --join HOST:PORT", and then promote it';
      throw ownError(code.unimplemented, `a server adds itself, as a learner; ${way}`);
    },
  }),
  grpcMethod({
    name: "etcdserverpb.Cluster/MemberUpdate",
    routes: ["cluster/member/update"],
    input: "MemberUpdateRequest",
    output: "MemberListResponse",
    async answer(call) {
      await permit(call, { type: "change-members" });
      const way = "change the address in its configuration, and restart it";
      throw ownError(code.unimplemented, `a member tells the others its address itself; ${way}`);
    },
  }),
];

function membershipOf({ host }: GrpcCall): Membership {
  return host.services.parts.membership;
}

export function listedMembers(call: GrpcCall): readonly Member[] {
  return membershipOf(call).list;
}

export function memberIdOf(nodeId: string): bigint {
  return BigInt(`0x${nodeId}`);
}

export function findMember(call: GrpcCall, id: bigint): Member | undefined {
  return listedMembers(call).find(({ nodeId }) => memberIdOf(nodeId) === id);
}

async function memberToChange(call: GrpcCall, id: bigint): Promise<Member> {
  await call.db.catchUp(call);
  await permit(call, { type: "change-members" });
  const member = findMember(call, id);
  if (member === undefined) throw errors.memberNotFound;
  return member;
}

async function changed<Answer>(call: GrpcCall, change: Promise<Answer>): Promise<Answer> {
  const answer = await change.catch(asEtcd);
  await awaitApplied(call);
  return answer;
}

const byReason: Partial<Record<RefusalReason, EtcdError>> = {
  "no-voter-left": errors.tooFewStarted,
  "no-quorum": errors.unhealthy,
};

function asEtcd(error: unknown): never {
  if (!(error instanceof ServiceError)) throw error;
  if (error.status === "ErrBehind") throw errors.learnerNotReady;
  throw (error.reason && byReason[error.reason]) ?? error;
}

function listOf(call: GrpcCall, list: readonly Member[]): Draft<"MemberListResponse"> {
  const { services, address: own } = call.host;
  const members = list
    .toSorted((one, other) => (one.nodeId < other.nodeId ? -1 : 1))
    .map(({ nodeId, role, address, peerAddress = address, name = address, etcdUrl }) => {
      // The URL of a member reaches the list a moment after its start.
      const url = nodeId === services.member!.nodeId ? own.etcdUrl : etcdUrl;
      return {
        ID: memberIdOf(nodeId),
        name,
        peerURLs: [`kvraft://${peerAddress}`],
        clientURLs: url === undefined ? [] : [url],
        isLearner: role === "learner",
      };
    });
  return { header: call.header(0), members };
}
