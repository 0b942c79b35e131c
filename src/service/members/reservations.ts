import { isPeerless } from "../../address/member-url.ts";
import type { PeerUrlChange } from "../../api/calls/members.ts";
import { membershipSettingsOf } from "../../config/defaults.ts";
import type { NodeId } from "../../raft/types.ts";
import { type Member, recordsOf, wasRemoved } from "../../replica/members/members.ts";
import { sharesPeerUrl } from "../../replica/members/profile.ts";
import { reservationOf, staysLearner, withPeerUrls } from "../../replica/members/reservation.ts";
import { membersMax } from "../../replica/replica-limits.ts";
import type { ConfigurationChanges } from "./configuration-changes.ts";
import type { MemberCaller, MemberRefusal } from "./member-caller.ts";
import { progressOfMembers } from "./member-progress.ts";
import { type MembershipContext, silenceMsOf } from "./membership-context.ts";
import type { PendingRequests } from "./pending-requests.ts";

/** The leader's part of reserved members: it reserves ids, and follows the claimed learners that were added as voters. */
export class Reservations {
  readonly #context: MembershipContext;
  readonly #configurations: ConfigurationChanges;
  readonly #pending: PendingRequests;
  /** For each learner that was added as a voter: when this leader has last heard it, or else has first seen its record. */
  #aliveMs = new Map<NodeId, number>();

  constructor(context: MembershipContext, configurations: ConfigurationChanges, pending: PendingRequests) {
    this.#context = context;
    this.#configurations = configurations;
    this.#pending = pending;
  }

  /** Reserves a member or changes its peer URLs, and answers when that is committed. */
  change(caller: MemberCaller, change: PeerUrlChange, deadlineMs: number): void {
    const { members, raft } = this.#context.replica;
    if (this.#configurations.isChanging) return this.#configurations.refuseAsChanging(caller);
    const isListed = recordsOf(members.inForce).some(({ nodeId }) => nodeId === change.nodeId);
    if (change.kind !== "update" && (isListed || wasRemoved(members.inForce, change.nodeId)))
      return caller.answered();
    if (change.kind === "update" && !isListed)
      return caller.refused("ErrMembers", `Cannot update ${change.nodeId}: it is not a member`, {
        reason: "no-member",
      });
    const refusal = this.#whyNot(change);
    if (refusal !== undefined) return caller.refused(refusal.status, refusal.text, refusal);
    if (!this.#configurations.propose(caller, withPeerUrls(members.inForce, change))) return;
    const { index } = raft.getState().last;
    const settle = (): boolean => {
      if (raft.commitIndex < index) return false;
      caller.answered();
      return true;
    };
    const lost = () => caller.unknown("This node lost the leadership before the change was complete");
    this.#pending.add({ caller, deadlineMs, settle, lost });
  }

  /** Returns the learners that were added as voters, and are catching up. One that has fallen silent is left out. */
  comingVoters(): Member[] {
    const { clock, replica } = this.#context;
    const nowMs = clock.monotonicMs();
    const coming = replica.driver.isReady
      ? replica.members.inForce.list.filter(({ role, wantsVote }) => role === "learner" && wantsVote)
      : [];
    const aliveMs = (id: NodeId) =>
      replica.raft.progress.get(id)?.isHeard === true ? nowMs : (this.#aliveMs.get(id) ?? nowMs);
    this.#aliveMs = new Map(coming.map(({ nodeId }) => [nodeId, aliveMs(nodeId)]));
    return coming.filter(({ nodeId }) => nowMs - aliveMs(nodeId) < silenceMsOf(this.#context));
  }

  /** Returns a learner that was added as a voter, and has caught up. */
  dueVoter(): NodeId | undefined {
    const hasCaughtUp = (id: NodeId) =>
      progressOfMembers(this.#context).some(({ nodeId, behind }) => nodeId === id && behind === undefined);
    return this.comingVoters().find(
      ({ nodeId }) => hasCaughtUp(nodeId) && this.#context.replica.peers.isMet(nodeId),
    )?.nodeId;
  }

  #whyNot(change: PeerUrlChange): MemberRefusal | undefined {
    const { config, replica } = this.#context;
    const others = recordsOf(replica.members.inForce).filter(({ nodeId }) => nodeId !== change.nodeId);
    const status = "ErrMembers";
    const owner = others.find((member) => sharesPeerUrl(member, reservationOf(change)));
    if (owner !== undefined)
      return {
        status,
        reason: "url-exists",
        text: `The member ${owner.nodeId} has this peer URL; remove it first`,
      };
    if (change.kind === "update") return undefined;
    if (isPeerless(config.membership))
      return {
        status,
        text: "Cannot add a member: this one's peer URL is a Unix socket; restart it with an http:// or https:// URL",
      };
    const { learnersMax } = membershipSettingsOf(config);
    if (change.kind === "add-learner" && others.filter(staysLearner).length >= learnersMax)
      return {
        status,
        reason: "too-many-learners",
        text: `Cannot add a learner: learnersMax is ${learnersMax}; promote or remove one first`,
      };
    if (others.length < membersMax) return undefined;
    return { status, text: `The cluster has ${others.length} members already; remove those that are gone` };
  }
}
