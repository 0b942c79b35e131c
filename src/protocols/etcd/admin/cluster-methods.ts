import { arePeerUrls } from "../../../address/member-url.ts";
import { ServiceError } from "../../../api/service-error.ts";
import { type EtcdError, errors } from "../../../etcd-format/errors.ts";
import type { Draft } from "../../../etcd-format/wire/messages.ts";
import type { Member } from "../../../replica/members/members.ts";
import type { RefusalReason } from "../../../rpc/reply.ts";
import { isListedAsLearner } from "../../../service/members/listed-role.ts";
import type { Membership } from "../../../service/members/membership.ts";
import { type GrpcCall, type GrpcMethod, grpcMethod } from "../call.ts";
import { awaitApplied, permit } from "./access.ts";

export const clusterMethods: readonly GrpcMethod[] = [
  grpcMethod({
    name: "etcdserverpb.Cluster/MemberList",
    routes: ["cluster/member/list"],
    input: "MemberListRequest",
    output: "MemberListResponse",
    async answer(call, { linearizable }) {
      if (linearizable) await call.db.catchUp(call, "own cluster");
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
      if (!membershipOf(call).isSteady(nodeId)) throw errors.unhealthy;
      const removal = membershipOf(call).change(call, { remove: [{ nodeId, address: "" }] });
      // Do not wait to apply the change if this member removes itself, because it may get no more log entries.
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
      const learner = await memberToChange(call, ID);
      const { nodeId } = learner;
      if (!isListedAsLearner(learner)) throw errors.notLearner;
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
    async answer(call, { peerURLs, isLearner }) {
      const peerUrls = peerUrlsOf(peerURLs);
      await permitChange(call);
      if (!membershipOf(call).isSteady()) throw errors.unhealthy;
      const added = await changed(call, membershipOf(call).add(call, peerUrls, isLearner));
      const others = listedMembers(call).filter(({ nodeId }) => nodeId !== added.nodeId);
      return { ...listOf(call, [...others, added]), member: etcdMemberOf(call, added) };
    },
  }),
  grpcMethod({
    name: "etcdserverpb.Cluster/MemberUpdate",
    routes: ["cluster/member/update"],
    input: "MemberUpdateRequest",
    output: "MemberListResponse",
    async answer(call, { ID, peerURLs }) {
      const peerUrls = peerUrlsOf(peerURLs);
      const { nodeId } = await memberToChange(call, ID);
      await changed(call, membershipOf(call).update(call, nodeId, peerUrls));
      return listOf(
        call,
        listedMembers(call).map((member) => (member.nodeId === nodeId ? { ...member, peerUrls } : member)),
      );
    },
  }),
];

function membershipOf({ host }: GrpcCall): Membership {
  return host.services.requireMember().membership;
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

function peerUrlsOf(given: readonly string[]): string[] {
  const urls = given.map((url) => url.trim()).toSorted();
  if (!arePeerUrls(urls)) throw errors.badMemberUrls;
  return urls;
}

async function permitChange(call: GrpcCall): Promise<void> {
  await call.db.catchUp(call, "own cluster");
  await permit(call, { type: "change-members" });
}

async function memberToChange(call: GrpcCall, id: bigint): Promise<Member> {
  await permitChange(call);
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
  "url-exists": errors.peerUrlExists,
  "no-member": errors.memberNotFound,
  "too-many-learners": errors.tooManyLearners,
};

function asEtcd(error: unknown): never {
  if (!(error instanceof ServiceError)) throw error;
  if (error.status === "ErrBehind") throw errors.learnerNotReady;
  throw (error.reason && byReason[error.reason]) ?? error;
}

function listOf(call: GrpcCall, list: readonly Member[]): Draft<"MemberListResponse"> {
  const sorted = list.toSorted((one, other) => (one.nodeId < other.nodeId ? -1 : 1));
  return { header: call.header(0), members: sorted.map((member) => etcdMemberOf(call, member)) };
}

function etcdMemberOf({ host }: GrpcCall, member: Member): Draft<"Member"> {
  const { nodeId, address, peerAddress = address, name = member.isUnclaimed ? "" : address } = member;
  // For this member, take the URLs from its settings: a founding member's URLs reach the list only a moment after its start.
  const { etcdUrl, clientUrls, peerUrls } = nodeId === host.services.member!.nodeId ? host.address : member;
  // A founding member that has not started has reported no URL. Use this member's scheme, which all founding members share.
  const scheme = (member.isUnclaimed && host.address.peerUrls?.[0]?.split(":")[0]) || "kvraft";
  return {
    ID: memberIdOf(nodeId),
    name,
    peerURLs: [...(member.peerUrls ?? peerUrls ?? [`${scheme}://${peerAddress}`])],
    clientURLs: [...(clientUrls ?? (etcdUrl === undefined ? [] : [etcdUrl]))],
    isLearner: isListedAsLearner(member),
  };
}
