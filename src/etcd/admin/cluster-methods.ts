import type { MemberChange } from "../../client/cluster/member-calls.ts";
import { KVError } from "../../client/kv-error.ts";
import type { Member } from "../../replica/members/members.ts";
import { type GrpcCall, type GrpcMethod, grpcMethod } from "../call.ts";
import { code, errors, ownError } from "../errors.ts";
import type { Draft } from "../wire/messages.ts";
import { awaitApplied, clientOf, permit } from "./access.ts";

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
      await change(call, { remove: [nodeId] });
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
      await change(call, { promote: [nodeId] });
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

export function listedMembers({ host }: GrpcCall): readonly Member[] {
  return host.services.parts.status.members;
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

async function change(call: GrpcCall, wanted: MemberChange): Promise<void> {
  try {
    await clientOf(call).changeMembers(wanted);
    if (!wanted.remove?.includes(call.host.services.member!.nodeId)) await awaitApplied(call);
  } catch (error) {
    if (!(error instanceof KVError)) throw error;
    if (error.code === "ErrBehind") throw errors.learnerNotReady;
    if (error.code !== "ErrMembers") throw error;
    if (error.message.includes("Cannot remove all voters")) throw errors.tooFewStarted;
    throw error.message.includes("can be reached") ? errors.unhealthy : error;
  }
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
