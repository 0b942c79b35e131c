/** The changes of the members by which an id is reserved for a peer URL, and later claimed by a server. */

import { formatAddress } from "../../address/address.ts";
import { parsePeerUrl } from "../../address/member-url.ts";
import type { PeerUrlChange } from "../../api/calls/members.ts";
import type { NodeId } from "../../raft/types.ts";
import { type Member, type Members, withLists } from "./members.ts";
import { type Profile, sharesPeerUrl, updatedProfile } from "./profile.ts";

export function reservationOf({ nodeId, peerUrls, kind }: PeerUrlChange): Member {
  const address = formatAddress(parsePeerUrl(peerUrls[0]!)!);
  return {
    nodeId: nodeId as NodeId,
    address,
    role: "learner",
    peerUrls,
    isUnclaimed: true,
    ...(kind === "add-voter" && { wantsVote: true }),
  };
}

export function withPeerUrls(members: Members, change: PeerUrlChange): Members {
  const reservation = reservationOf(change);
  if (change.kind !== "update") return withLists(members, { reserved: [...members.reserved, reservation] });
  const { nodeId, peerUrls } = change;
  return withLists(members, {
    list: members.list.map((member) => (member.nodeId === nodeId ? { ...member, peerUrls } : member)),
    reserved: members.reserved.map((member) =>
      member.nodeId === nodeId ? { ...member, ...reservation } : member,
    ),
  });
}

/** Returns the reservation that a new server with this profile may claim. */
export function reservationFor({ reserved }: Members, profile: Profile): Member | undefined {
  return reserved.find((member) => sharesPeerUrl(member, profile));
}

export function withClaim(
  members: Members,
  reservation: Member,
  claimant: NodeId,
  profile: Profile,
): Members {
  const { isUnclaimed, ...record } = reservation;
  const learner: Member = { ...record, ...updatedProfile(reservation, profile), claimant };
  return withLists(members, {
    list: [...members.list, learner],
    reserved: members.reserved.filter((member) => member !== reservation),
  });
}

/** Whether the member stays a learner until somebody promotes it. */
export function staysLearner({ role, wantsVote }: Member): boolean {
  return role === "learner" && wantsVote === undefined;
}
