import { type Address, formatAddress, parseAddress, placeOf } from "../../address/address.ts";
import type { MemberList, MemberStatus } from "../../client/cluster/member-list.ts";
import { KvraftError } from "../../lib/error.ts";
import { titleOf } from "../../replica/members/profile.ts";

/** What `member sync` was asked for. */
export interface SyncGoal {
  /** The addresses for clients. */
  readonly wanted: readonly Address[];
  /** Whether a member at this `host:port` may be removed. */
  readonly isWithin: (address: string) => boolean;
}

export interface MemberSyncPlan {
  /** Members and reservations. `address` is the one for clients. */
  readonly remove: readonly Pick<MemberStatus, "nodeId" | "address" | "name">[];
  readonly reserve: readonly { readonly address: string; readonly peerAddress: string }[];
  /** The members that stay although they differ from the goal, in words. */
  readonly notes: readonly string[];
}

function isWanted({ wanted }: SyncGoal, address: string): boolean {
  return wanted.some((each) => isSameAddress(formatAddress(each), address));
}

export function isSurplus(goal: SyncGoal, address: string): boolean {
  return !isWanted(goal, address) && goal.isWithin(address);
}

export function isSameAddress(one: string, other: string): boolean {
  const [first, second] = [one, other].map(parseAddress);
  return first !== undefined && second !== undefined && placeOf(first) === placeOf(second);
}

/** Returns the changes that lead from `list` to `goal`. Throws a KvraftError (USAGE) if the two do not fit together. */
export function planMemberSync(
  goal: SyncGoal,
  { clusterId, members, reserved = [] }: MemberList,
): MemberSyncPlan {
  // An outgoing member is as good as removed, so its address needs a new reservation.
  const kept = members.filter(({ address, role }) => role !== "outgoing" && isWanted(goal, address));
  const voters = kept.filter(({ role }) => role !== "learner");
  if (voters.length === 0)
    throw refusal(
      `none of the given addresses is a voter of cluster ${clusterId} (members: ${members.map(titleOf).join(", ")})`,
      "give the address of at least one voter",
    );
  const offset = peerPortOffsetOf(voters);
  // A reservation has only a peer address.
  const unclaimed = reserved.map(({ nodeId, address, role }) => ({
    nodeId,
    role,
    address: shifted(address, -(offset ?? 0)),
  }));
  const present = [...kept, ...unclaimed];
  const missing = goal.wanted
    .map(formatAddress)
    .filter((address) => !present.some((member) => isSameAddress(member.address, address)));
  const reserve = missing.map((address) => ({ address, peerAddress: shifted(address, offset ?? 0) }));
  const unknown = reserve.find(
    ({ peerAddress }) => offset === undefined || parseAddress(peerAddress) === undefined,
  );
  if (unknown !== undefined)
    throw refusal(
      `the voters' peer addresses follow no rule that gives one for ${unknown.address}`,
      'start that server with --join, and run "kvraft member add"',
    );
  const all = [...members, ...unclaimed];
  const learners = present.filter(({ role, address }) => role === "learner" && isWanted(goal, address));
  const outside = all.filter(({ address }) => !isWanted(goal, address) && !goal.isWithin(address));
  return {
    remove: all.filter(({ address }) => isSurplus(goal, address)),
    reserve,
    notes: [
      ...learners.map(
        (each) => `${titleOf(each)} is a learner; if it stays one, run "kvraft member add ${each.nodeId}"`,
      ),
      ...outside.map((each) => `${titleOf(each)} stays, because --within does not match it`),
    ],
  };
}

/** Returns the distance from the port for clients to the peer port, if it is the same for all, and on the same host. */
function peerPortOffsetOf(voters: readonly MemberStatus[]): number | undefined {
  const offsets = voters.map(({ address, peerAddress = address }) => {
    const [client, peer] = [address, peerAddress].map(parseAddress);
    return client !== undefined && client.host === peer?.host ? peer.port - client.port : undefined;
  });
  return new Set(offsets).size === 1 ? offsets[0] : undefined;
}

function shifted(text: string, offset: number): string {
  const address = parseAddress(text);
  return address === undefined ? text : formatAddress({ ...address, port: address.port + offset });
}

export function refusal(problem: string, advice: string): KvraftError {
  return new KvraftError("USAGE", `Cannot sync the members: ${problem}; nothing was changed; ${advice}`);
}
