import { isServerUrl, parseAddress, parseFindableAddress } from "../../address/address.ts";
import { isMemberName } from "../../address/server-name.ts";
import type { Join, JoinAnswer } from "../../api/calls/members.ts";
import { membershipSettingsOf } from "../../config/defaults.ts";
import { advice, worded } from "../../lib/advice.ts";
import { DecodeError } from "../../lib/codec.ts";
import type { NodeId } from "../../raft/types.ts";
import { type Members, wasRemoved } from "../../replica/members/members.ts";
import { withLearner, withProfile } from "../../replica/members/membership.ts";
import {
  isSameProfile,
  type Profile,
  peerAddressIn,
  profileIn,
  sharesPeerUrl,
} from "../../replica/members/profile.ts";
import { reservationFor, withClaim } from "../../replica/members/reservation.ts";
import { membersMax } from "../../replica/replica-limits.ts";
import { minSupportedLevel, minSupportedRelease } from "../../wire/feature-level.ts";
import type { ConfigurationChanges } from "./configuration-changes.ts";
import type { MemberCaller, MemberRefusal } from "./member-caller.ts";
import { type MemberProgress, progressOfMembers } from "./member-progress.ts";
import type { MembershipContext } from "./membership-context.ts";
import type { PendingRequests } from "./pending-requests.ts";
import type { Successions } from "./successions.ts";

/** Handles join requests. A new server sends one to become a learner; a member sends one to update its address or name. */
export class Joins {
  readonly #context: MembershipContext;
  readonly #configurations: ConfigurationChanges;
  readonly #pending: PendingRequests;
  readonly #successions: Successions;

  constructor(
    context: MembershipContext,
    configurations: ConfigurationChanges,
    pending: PendingRequests,
    successions: Successions,
  ) {
    this.#successions = successions;
    this.#context = context;
    this.#configurations = configurations;
    this.#pending = pending;
  }

  /**
   * Handles a join request. A new node becomes a learner, under the reserved id if its peer URL has one. If the node is
   * already a member, the leader updates its profile. Answers once the list of members is committed.
   */
  join(caller: MemberCaller<JoinAnswer>, request: Join, deadlineMs: number): void {
    const { members, raft, identity } = this.#context.replica;
    const profile = profileIn(request);
    const askerId = request.nodeId as NodeId;
    const own = members.inForce.list.find(
      ({ nodeId, claimant }) => nodeId === askerId || claimant === askerId,
    );
    const reservation = own === undefined ? reservationFor(members.inForce, profile) : undefined;
    const nodeId = (own ?? reservation)?.nodeId ?? askerId;
    const found = () => members.inForce.list.find((member) => member.nodeId === nodeId);
    const isKnown = () => {
      const member = found();
      return member !== undefined && isSameProfile(member, profile);
    };
    const refusal = this.#whyNotLetIn(own?.nodeId ?? askerId, profile);
    if (refusal !== undefined) return caller.refused(refusal.status, refusal.text, refusal);
    const wanted =
      own !== undefined
        ? withProfile(members.inForce, nodeId, profile)
        : reservation !== undefined
          ? withClaim(members.inForce, reservation, askerId, profile)
          : this.#withUnreserved(nodeId, profile, request);
    if ("status" in wanted) return caller.refused(wanted.status, wanted.text);
    if (!isKnown() && !this.#configurations.propose(caller, wanted)) return;
    const settle = () => {
      if (!raft.isSettled || !isKnown()) return false;
      const claimedId = nodeId === askerId ? undefined : nodeId;
      const hasPredecessor =
        (claimedId ?? request.rejoin) === undefined ? undefined : found()!.rejoins !== undefined;
      caller.answered({ clusterId: identity.clusterId, hasPredecessor, claimedId });
      return true;
    };
    const lost = () => caller.unknown("This node lost the leadership before the change was complete");
    this.#pending.add({ caller, deadlineMs, settle, lost });
  }

  #withUnreserved(
    nodeId: NodeId,
    profile: Profile,
    { rejoin, needsReservation }: Join,
  ): Members | MemberRefusal {
    const { config, replica } = this.#context;
    const members = replica.members.inForce;
    const mayBeNew = !membershipSettingsOf(config).reservedOnly && (rejoin?.mayBeNew ?? !needsReservation);
    if (rejoin !== undefined) return this.#successions.withNewcomer(nodeId, profile, { ...rejoin, mayBeNew });
    if (mayBeNew) return withLearner(members, nodeId, profile);
    const url = profile.peerUrls?.join(",") ?? `http://${peerAddressIn(profile)}`;
    const add = `"etcdctl member add ${profile.name ?? "NAME"} --peer-urls ${url}"`;
    const lost = members.list.find((member) => sharesPeerUrl(member, profile));
    const text =
      lost === undefined
        ? `no member is reserved for ${url}; run ${add} first`
        : `member ${lost.nodeId} at ${url} has already been bootstrapped, and this data directory is empty; put its ` +
          `directory back, or run "etcdctl member remove ${lost.nodeId}" and ${add}`;
    return { status: this.#configurations.isChanging ? "ErrBusy" : "ErrMembers", text };
  }

  /**
   * Returns why a join request is refused, or undefined if it is allowed.
   *
   * A new server is refused if it has the address or name of an active member, because it probably runs with a copy of that
   * member's configuration file. An existing member, however, may move to another member's address, because the two still
   * have different node ids.
   */
  #whyNotLetIn(nodeId: NodeId, profile: Profile): MemberRefusal | undefined {
    const [{ members, raft }, { dialect }] = [this.#context.replica, this.#context.config];
    if (wasRemoved(members.inForce, nodeId)) {
      const text = `Node ${nodeId} was removed from the cluster; ${worded(advice.startEmpty, dialect)}`;
      return { status: raft.isSettled ? "ErrMembers" : "ErrBusy", text, reason: "removed" };
    }
    const [level, supported] = [this.#context.replica.levelRaiser.inLog, profile.level ?? 1];
    if (supported < level) {
      const text = `the cluster has level ${level}, and this server supports levels up to ${supported}; upgrade this server`;
      return { status: "ErrLevel", text };
    }
    // The members would refuse this server's hellos, so it would stay a learner that never catches up.
    if (supported < minSupportedLevel)
      return {
        status: "ErrLevel",
        text: `this server is too old; upgrade it to ${minSupportedRelease} or later`,
      };
    const progress = progressOfMembers(this.#context);
    const member = progress.find((each) => each.nodeId === nodeId);
    if (member !== undefined) return this.#whyNotMoved(member, profile);
    if (progress.length >= membersMax) {
      const text = `The cluster has ${progress.length} members already; ${worded(advice.removeGone, dialect)}`;
      return { status: "ErrMembers", text };
    }
    const taken = progress.flatMap((member) => (member.active ? (inCommon(member, profile) ?? []) : []))[0];
    if (taken === undefined) return undefined;
    const text =
      `The member ${taken.owner} ${taken.verb} ${taken.value} and was active recently; give this server another ` +
      `${taken.what}, or wait until that one is gone`;
    return { status: "ErrBusy", text };
  }

  /**
   * Checks a request to change the address of `member` to the one in `profile`. Returns a refusal if the member is connected
   * and has announced an address other than the requested one. Otherwise returns undefined. This prevents a server that runs
   * on a copy of the member's data directory from replacing the real member.
   */
  #whyNotMoved(member: MemberProgress, profile: Profile): MemberRefusal | undefined {
    // Find the member's current address. Normally that is the address that the member announced when it connected. But an
    // active member has no announced address if it is the leader itself, or if it is reconnecting. In that case, use its
    // address from the list of members.
    const announced =
      this.#context.replica.addresses.announcedBy(member.nodeId) ??
      (member.active ? peerAddressIn(member) : undefined);
    const address = peerAddressIn(profile);
    if (isSameProfile(member, profile) || announced === undefined || announced === address) return undefined;
    const text =
      `The admitted process of node ${member.nodeId} announces the address ${announced}, not ${address}; if the data ` +
      `directory of this server is a copy, ${worded(advice.moveCopy, this.#context.config.dialect)}`;
    return { status: "ErrBusy", text };
  }
}

/**
 * Validates a joining server's addresses and name. Returns an error message for a wildcard address such as 0.0.0.0,
 * otherwise undefined. Throws DecodeError if an address or the name is malformed.
 */
export function problemOfProfile({
  address,
  peerAddress = address,
  name,
  etcdUrl,
}: Profile): string | undefined {
  for (const each of [address, peerAddress]) {
    if (parseAddress(each) === undefined) throw new DecodeError("it names no address");
    if (parseFindableAddress(each) === undefined)
      return `Other nodes cannot find a server at ${each}, because this means all addresses of a machine; set its ip`;
  }
  if (name !== undefined && !isMemberName(name)) throw new DecodeError("its name is none");
  if (etcdUrl !== undefined && !isServerUrl(etcdUrl)) throw new DecodeError("its etcd URL is none");
  return undefined;
}

/**
 * A conflict: a joining server wants an address or a name that a member already has. The fields fill in the error message
 * "The member <owner> <verb> <value> ...; give this server another <what>".
 */
interface Taken {
  readonly owner: NodeId;
  readonly verb: string;
  readonly value: string;
  readonly what: string;
}

/** Returns an address or the name that a new server has in common with this member. Undefined when there is none. */
function inCommon(member: MemberProgress, profile: Profile): Taken | undefined {
  const owner = member.nodeId;
  const addresses = [member.address, peerAddressIn(member)];
  const value = [profile.address, peerAddressIn(profile)].find((address) => addresses.includes(address));
  if (value !== undefined) return { owner, verb: "is at", value, what: "address" };
  if (profile.name === undefined || profile.name !== member.name) return undefined;
  return { owner, verb: "has the name", value: profile.name, what: "name" };
}
