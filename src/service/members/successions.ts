import type { ApprovalAnswer, Rejoin } from "../../api/calls/members.ts";
import { advice, worded } from "../../lib/advice.ts";
import type { NodeId } from "../../raft/types.ts";
import { encodeMembers, type Member, type Members } from "../../replica/members/members.ts";
import { withLearner } from "../../replica/members/membership.ts";
import type { Profile } from "../../replica/members/profile.ts";
import {
  nameOf,
  placesOf,
  predecessorOf,
  rejoinsOf,
  successorsOf,
  withApproval,
  withoutSuccessors,
  withSuccession,
  withSuccessor,
} from "../../replica/members/succession.ts";
import type { ConfigurationChanges } from "./configuration-changes.ts";
import { type MemberCaller, type MemberRefusal, refuseAsFollower } from "./member-caller.ts";
import { progressOfMembers } from "./member-progress.ts";
import { type MembershipContext, silenceMsOf } from "./membership-context.ts";
import type { PendingRequests } from "./pending-requests.ts";

/**
 * A member that is approved to rejoin, but keeps running, loses the approval after this many ms, so that another can have
 * it.
 */
const unusedApprovalMs = 5_000;

/**
 * The leader's part of a rejoin, in which a server that has lost its data replaces its former member. The leader approves
 * the rejoin, adds the server as a learner, and lets that learner take over the former member's role.
 */
export class Successions {
  readonly #context: MembershipContext;
  readonly #configurations: ConfigurationChanges;
  readonly #pending: PendingRequests;
  /** For each learner that will replace a member: since when that member has been silent, and the log index at that time. */
  readonly #silences = new Map<NodeId, { readonly sinceMs: number; readonly index: number }>();
  /** Since when the member that is approved to rejoin has kept answering the leader. */
  #holderHeardMs: number | undefined;

  constructor(context: MembershipContext, configurations: ConfigurationChanges, pending: PendingRequests) {
    this.#context = context;
    this.#configurations = configurations;
    this.#pending = pending;
  }

  /** Returns the members with the rejoining server as a learner, or why that is not possible. */
  withNewcomer(nodeId: NodeId, profile: Profile, rejoin: Rejoin): Members | MemberRefusal {
    const { clock } = this.#context;
    const { members } = this.#context.replica;
    if (rejoin.mayBeNew && placesOf(members.inForce, rejoin.oldId, profile).length === 0)
      return withLearner(members.inForce, nodeId, profile);
    const place = this.#placeOf(nodeId, profile, rejoin);
    return "status" in place ? place : withSuccessor(members.inForce, place, nodeId, profile, clock.wallMs());
  }

  /**
   * Approves that a server sets its corrupt data directory aside. Answers once the other voters hold every entry that the
   * server has acknowledged so far, and know of the approval. A member that still votes asks with its own id as `nodeId`.
   */
  approve(
    caller: MemberCaller<ApprovalAnswer>,
    nodeId: NodeId,
    profile: Profile,
    rejoin: Rejoin,
    deadlineMs: number,
  ): void {
    const { members, raft } = this.#context.replica;
    const place = this.#placeOf(nodeId, profile, rejoin);
    if ("status" in place) return caller.refused(place.status, place.text);
    const { clusterId } = this.#context.replica.identity;
    const grant = (wasVoter: boolean, allHold: boolean): void =>
      caller.answered({ clusterId, wasVoter, allHold });
    // Approve a learner at once: no commit depends on its votes or acknowledgements.
    if (place.role === "learner" || members.inForce.learners.includes(rejoin.oldId as NodeId))
      return grant(false, true);
    const text = this.#whyNoApproval(place);
    if (text !== undefined) return caller.refused("ErrBusy", text);
    if (place.mayLeave === undefined) {
      if (!this.#configurations.propose(caller, withApproval(members.inForce, place))) return;
      this.#context.log(
        "warn",
        `${nameOf(place)} has a corrupt or outdated data directory, and may set it aside`,
      );
    }
    const { index } = raft.getState().last;
    const settle = (): boolean => {
      const { list, incoming } = members.inForce;
      // A voter that needs a snapshot by now does not count: if its store is corrupt too, it can never install one.
      const indexMin = Math.max(index, raft.getState().firstIndex - 1);
      const holders = this.#othersThan(place, (id) => this.#heldIndexOf(id) >= indexMin);
      const isStill = list.some(({ nodeId, mayLeave }) => nodeId === place.nodeId && mayLeave);
      if (isStill && (this.#configurations.isChanging || holders <= incoming.length / 2)) return false;
      if (isStill) grant(true, holders === incoming.length - 1);
      else this.#configurations.refuseAsChanging(caller);
      return true;
    };
    this.#pending.add({ caller, deadlineMs, settle, lost: () => refuseAsFollower(caller) });
  }

  /** Called several times a second. */
  check(): void {
    const { clock } = this.#context;
    const { driver, members } = this.#context.replica;
    const holder = members.inForce.list.find(({ mayLeave }) => mayLeave);
    const isHolderHeard = driver.isReady && holder !== undefined && this.#isHeard(holder.nodeId);
    this.#holderHeardMs = isHolderHeard ? (this.#holderHeardMs ?? clock.monotonicMs()) : undefined;
    if (!driver.isReady) return this.#silences.clear();
    for (const learner of members.inForce.list) {
      const place = predecessorOf(members.inForce, learner);
      if (place === undefined || this.#isHeard(place.nodeId)) this.#silences.delete(learner.nodeId);
      else if (this.#mayReplace(place, learner)) this.#replace(place, learner);
      // Remove the learner if its server runs on the former member's data directory again, as when the old volume is mounted
      // again.
      if (place !== undefined && this.#isAbandoned(place, learner))
        this.#propose(withoutSuccessors(members.inForce, place));
    }
    if (clock.monotonicMs() - (this.#holderHeardMs ?? Number.POSITIVE_INFINITY) >= unusedApprovalMs)
      this.#propose(withApproval(members.inForce, undefined));
  }

  #isAbandoned(place: Member, learner: Member): boolean {
    const isBack =
      place.nodeId === this.#context.replica.identity.nodeId ||
      this.#context.replica.peers.isMet(place.nodeId);
    return isBack && this.#isHeard(place.nodeId) && !this.#isHeard(learner.nodeId);
  }

  #mayReplace(place: Member, learner: Member): boolean {
    const { clock } = this.#context;
    const { raft, members, peers } = this.#context.replica;
    const { nodeId } = learner;
    const silence = this.#silences.get(nodeId) ?? {
      sinceMs: clock.monotonicMs(),
      index: raft.lastIndex,
    };
    this.#silences.set(nodeId, silence);
    if (clock.monotonicMs() - silence.sinceMs < silenceMsOf(this.#context)) return false;
    const { behind } = progressOfMembers(this.#context).find((member) => member.nodeId === nodeId)!;
    const hasCaughtUp = behind === undefined && this.#heldIndexOf(nodeId) >= silence.index;
    const hasMajority =
      this.#othersThan(place, (id) => this.#isHeard(id)) > members.inForce.incoming.length / 2;
    return hasCaughtUp && hasMajority && peers.isMet(nodeId);
  }

  #replace(place: Member, learner: Member): void {
    if (this.#propose(withSuccession(this.#context.replica.members.inForce, place, learner)))
      this.#context.log(
        "warn",
        `${nameOf(learner)} has rejoined and caught up, and replaces the silent member ${place.nodeId}`,
      );
  }

  #propose(wanted: Members): boolean {
    return (
      !this.#configurations.isChanging &&
      this.#context.replica.driver.changeConfiguration(encodeMembers(wanted)).ok
    );
  }

  /** Returns the member that the rejoining server wants to replace, or why it cannot replace one now. */
  #placeOf(nodeId: NodeId, profile: Profile, { oldId, perDay }: Rejoin): Member | MemberRefusal {
    const [{ clock }, { dialect }] = [this.#context, this.#context.config];
    const { members } = this.#context.replica;
    if (this.#configurations.isChanging) return busy("another change of the members is under way");
    if (members.inForce.removed.some((gone) => gone.nodeId === oldId && gone.wasReplaced === undefined))
      return final(
        `node ${oldId} was removed from the cluster by a command; to use this server again, ` +
          worded(advice.joinAnew, dialect),
      );
    const places = placesOf(members.inForce, oldId, profile);
    const place = places[0];
    if (place === undefined) return busy(this.#noPlaceText());
    if (places.length > 1)
      return busy(
        `this server could be ${places.map(nameOf).join(" or ")}; ${worded(advice.removeGone, dialect)}`,
      );
    const living = [place, ...successorsOf(members.inForce, place)].find(
      (member) => member.nodeId !== nodeId && this.#isHeard(member.nodeId),
    );
    if (living !== undefined)
      return busy(`the member ${nameOf(living)} answers, so this server cannot replace it`);
    const count = rejoinsOf(members.inForce, place, clock.wallMs()).length;
    if (count < perDay) return place;
    return final(
      `this server has lost its data directory ${count + 1} times within 24 hours, and rejoinsPerDay is ${perDay}; check ` +
        "its disk and its volume, then raise rejoinsPerDay and start it again",
    );
  }

  #noPlaceText(): string {
    const { replica, config } = this.#context;
    const silent = replica.members.inForce.list.filter(({ nodeId }) => !this.#isHeard(nodeId));
    const replace = advice.joinInPlaceOf(silent.length === 1 ? silent[0]!.nodeId : "OLD");
    const moved = `if it is ${silent.map(nameOf).join(" or ")} at a new address, ${worded(replace, config.dialect)}; `;
    return (
      `no member has the name or the address of this server; ${silent.length > 0 ? moved : ""}to add it, ` +
      worded(advice.joinNew, config.dialect)
    );
  }

  #whyNoApproval(place: Member): string | undefined {
    const { members } = this.#context.replica;
    const holder = members.inForce.list.find(({ mayLeave }) => mayLeave);
    if (holder !== undefined && holder !== place)
      return `${nameOf(holder)} is being repaired, and only one member is at a time`;
    const [count, voters] = [
      this.#othersThan(place, (id) => this.#isHeard(id)),
      members.inForce.incoming.length,
    ];
    return count > voters / 2
      ? undefined
      : `only ${count} other of the ${voters} voters can be reached, and a majority must go on without this one`;
  }

  #othersThan(place: Member, counts: (nodeId: NodeId) => boolean): number {
    return this.#context.replica.members.inForce.incoming.filter((id) => id !== place.nodeId && counts(id))
      .length;
  }

  #isHeard(id: NodeId): boolean {
    return (
      id === this.#context.replica.identity.nodeId ||
      this.#context.replica.raft.progress.get(id)?.isHeard === true
    );
  }

  #heldIndexOf(id: NodeId): number {
    const { raft } = this.#context.replica;
    const { nodeId } = this.#context.replica.identity;
    return id === nodeId ? raft.getState().durable : (raft.progress.get(id)?.match ?? 0);
  }
}

function busy(text: string): MemberRefusal {
  return { status: "ErrBusy", text };
}

function final(text: string): MemberRefusal {
  return { status: "ErrMembers", text };
}
