import type { ChangeMembers } from "../../api/calls/members.ts";
import type { NodeId } from "../../raft/types.ts";
import { planChange } from "../../replica/members/change-plan.ts";
import { afterJoint, type VoterChange, withVoters } from "../../replica/members/membership.ts";
import { titleOf } from "../../replica/members/profile.ts";
import type { ConfigurationChanges } from "./configuration-changes.ts";
import { type MemberCaller, refuseAsFollower } from "./member-caller.ts";
import { progressOfMembers } from "./member-progress.ts";
import type { MembershipContext } from "./membership-context.ts";
import type { PendingRequests } from "./pending-requests.ts";
import type { Reservations } from "./reservations.ts";

/** Before a membership change, the leader waits at most this many ms to hear from the voters of the new configuration. */
const answerMsMax = 1_000;
/** For voters that answer but lag, it waits this long, or half the request's time, so that the refusal arrives. */
const catchUpMsMax = 10_000;
const reportEveryMs = 200;

/** Tests whether a member is alive: it must have replied to this leader recently, and after the change was requested. */
export type IsHeard = (nodeId: NodeId) => boolean;

export interface ChangeRequest {
  readonly caller: MemberCaller;
  readonly change: ChangeMembers;
  readonly isHeard: IsHeard;
  /** Returns whether the user may still make the change. If not, this function also sends the refusal to the client. */
  readonly permit: () => boolean;
  readonly deadlineMs: number;
}

/**
 * Handles an operator's requests to promote learners or to remove members.
 *
 * 1. `start` waits up to `answerMsMax` for heartbeat responses, to check that the future voters are alive.
 * 2. `#change` checks the request against the current members and those responses, and proposes the joint configuration.
 * 3. ConfigurationChanges proposes the final configuration. The request is answered when that is committed.
 */
export class VoterChanges {
  readonly #context: MembershipContext;
  readonly #configurations: ConfigurationChanges;
  readonly #pending: PendingRequests;
  readonly #reservations: Reservations;

  constructor(
    context: MembershipContext,
    configurations: ConfigurationChanges,
    pending: PendingRequests,
    reservations: Reservations,
  ) {
    this.#reservations = reservations;
    this.#context = context;
    this.#configurations = configurations;
    this.#pending = pending;
  }

  /**
   * Returns a function that tests whether a member is alive. A member counts as alive if both are true:
   * - It has replied within the last two election timeouts (Raft's `isHeard`).
   * - It has replied since `heardSinceNow` was called.
   *
   * Without the second rule, a member that has just crashed would count as alive. A membership change could then leave the
   * cluster without a live majority.
   */
  heardSinceNow(): IsHeard {
    const { raft } = this.#context.replica;
    const { nodeId } = this.#context.replica.identity;
    const before = new Map([...raft.progress].map(([id, { confirmedContext }]) => [id, confirmedContext]));
    return (id) => {
      if (id === nodeId) return true;
      const progress = raft.progress.get(id);
      // Check that the member has answered a newer heartbeat. Heartbeats are numbered, and `confirmedContext` is the highest
      // number that the member has answered. Use `>` and not `!==`, because the leader resets the number to 0 when the
      // member's process exits.
      return progress?.isHeard === true && progress.confirmedContext > (before.get(id) ?? 0);
    };
  }

  /**
   * Starts a membership change. To make sure that the change can commit, the leader first waits until both conditions hold:
   * - A majority of the voters of the new configuration has replied to the leader.
   * - Every learner that will become a voter has replied to the leader.
   *
   * Refuses the change if the needed members seem to be down, or do not reply within `answerMsMax`.
   */
  start(request: ChangeRequest): void {
    const { caller, change, isHeard, permit, deadlineMs } = request;
    const { clock } = this.#context;
    const beganMs = clock.monotonicMs();
    const catchUpMs = Math.min(catchUpMsMax, (deadlineMs - beganMs) / 2);
    const keepsUp = this.#keepingUpSinceNow(request, catchUpMs / 2);
    const settle = () => {
      const plan = planChange(this.#context.replica.members.inForce, change);
      if (plan.kind === "change" && !this.#hasEnough(plan, keepsUp) && this.#mayGetEnough(plan)) {
        const waitMs = this.#hasEnough(plan, isHeard) ? catchUpMs : answerMsMax;
        if (clock.monotonicMs() < Math.min(deadlineMs, beganMs + waitMs)) return false;
      }
      if (permit()) this.#change(request, keepsUp);
      return true;
    };
    this.#pending.add({ caller, deadlineMs, settle, lost: () => refuseAsFollower(caller) });
  }

  /**
   * A voter with a full or hung disk still answers heartbeats, but a joint configuration that needs it stops all writes.
   * So before voters are removed, each remaining one must store a new entry, and must not report that it is left behind.
   * The report must be newer than the request, because the voter may just have found corruption (see `#begin`). A report
   * that takes longer than `reportMs` is not awaited. Learners have their own check.
   */
  #keepingUpSinceNow({ change, isHeard }: ChangeRequest, reportMs: number): IsHeard {
    const { clock, raft, identity, members, reports, time } = this.#context.replica;
    const [plan, { incoming }] = [planChange(members.inForce, change), members.inForce];
    if (plan.kind !== "change" || !plan.remove.some((id) => incoming.includes(id))) return isHeard;
    time.probe();
    const [{ index }, beganMs] = [raft.getState().last, clock.monotonicMs()];
    const keepsUp = (id: NodeId): boolean => {
      if (id === identity.nodeId) return raft.getState().durable >= index;
      const nowMs = clock.monotonicMs();
      const { atMs = -Infinity, disk } = reports.all.get(id)?.report ?? {};
      const isOutdated = atMs < beganMs;
      reports.refresh(id, isOutdated ? 0 : reportEveryMs, nowMs);
      const isAsking = isOutdated && nowMs < beganMs + reportMs;
      return !isAsking && !disk?.isLeftBehind && (raft.progress.get(id)?.match ?? 0) >= index;
    };
    return (id) => (!incoming.includes(id) || keepsUp(id)) && isHeard(id);
  }

  /**
   * True if both conditions hold:
   * - Every learner that `change` promotes has replied to this leader.
   * - A majority of the voters of the new configuration has replied.
   */
  #hasEnough(change: VoterChange, isHeard: IsHeard): boolean {
    const after = afterJoint(withVoters(this.#context.replica.members.inForce, change)).incoming;
    return change.promote.every(isHeard) && after.filter(isHeard).length > after.length / 2;
  }

  /**
   * Predicts whether enough members will reply to this leader to allow `change` (see `#hasEnough`). Assumes that each member
   * that has replied recently will reply again.
   */
  #mayGetEnough(change: VoterChange): boolean {
    const { raft } = this.#context.replica;
    const { nodeId } = this.#context.replica.identity;
    return this.#hasEnough(change, (id) => id === nodeId || raft.progress.get(id)?.isHeard === true);
  }

  #change({ caller, change, isHeard, deadlineMs }: ChangeRequest, keepsUp: IsHeard): void {
    const { members } = this.#context.replica;
    const plan = planChange(members.inForce, change);
    if (plan.kind !== "done") {
      // While another membership change is in progress, the member list is not final, so this request cannot be validated
      // yet. Reply with ErrBusy, which lets the client retry.
      if (this.#configurations.isChanging) return this.#configurations.refuseAsChanging(caller);
      if (plan.kind === "refused") return caller.refused("ErrMembers", plan.text);
      if (this.#mustWait(caller, plan) || !this.#begin(caller, plan, isHeard, keepsUp)) return;
    }
    const settle = () => {
      if (this.#configurations.isChanging || planChange(members.inForce, change).kind !== "done")
        return false;
      caller.answered();
      return true;
    };
    const lost = () => caller.unknown("This node lost the leadership before the change was complete");
    this.#pending.add({ caller, deadlineMs, settle, lost });
  }

  /** Refuses a change that comes too early for a reserved member, and returns whether it did. */
  #mustWait(caller: MemberCaller, { promote, remove }: VoterChange): boolean {
    const { reserved, incoming } = this.#context.replica.members.inForce;
    const unclaimed = reserved.find(({ nodeId }) => promote.includes(nodeId));
    // Find a learner that was added as a voter and is still catching up. The operator already counts it as a voter.
    const coming = this.#reservations
      .comingVoters()
      .find(({ nodeId }) => ![...promote, ...remove].includes(nodeId));
    if (unclaimed !== undefined)
      caller.refused(
        "ErrBehind",
        `Cannot promote ${unclaimed.nodeId}: it was added, but has not joined yet; start its server at ${unclaimed.address}`,
      );
    else if (coming !== undefined && remove.some((id) => incoming.includes(id)))
      caller.refused("ErrBusy", `Cannot remove a voter yet: ${titleOf(coming)} is catching up to become one`);
    else return false;
    return true;
  }

  /**
   * Proposes the joint configuration for `change` if it is safe. Otherwise sends a refusal to `caller` and returns false.
   */
  #begin(caller: MemberCaller, change: VoterChange, isHeard: IsHeard, keepsUp: IsHeard): boolean {
    const { members, reports } = this.#context.replica;
    const wanted = withVoters(members.inForce, change);
    const after = afterJoint(wanted).incoming;
    const progress = progressOfMembers(this.#context);
    const behind = progress.find(
      ({ nodeId, behind: why }) => why !== undefined && change.promote.includes(nodeId),
    );
    const active = after.filter(isHeard).length;
    const silent = progress.find(({ nodeId }) => change.promote.includes(nodeId) && !isHeard(nodeId));
    // A retired member votes and stores entries, but cannot serve.
    const isRetired = (id: NodeId): boolean =>
      reports.all.get(id)?.report?.faults.includes("retired") === true;
    if (after.length === 0)
      caller.refused(
        "ErrMembers",
        "Cannot remove all voters: the cluster could decide nothing any more; keep at least one",
        { reason: "no-voter-left" },
      );
    else if (behind !== undefined)
      caller.refused(
        "ErrBehind",
        `Cannot make a voter of ${titleOf(behind)} (${behind.nodeId}) yet: ${behind.behind}; wait until it has caught up`,
      );
    else if (silent !== undefined)
      caller.refused(
        "ErrBehind",
        `Cannot make a voter of ${titleOf(silent)} (${silent.nodeId}) yet: it does not answer now; check that it runs`,
      );
    else if (active <= after.length / 2)
      caller.refused(
        "ErrMembers",
        `Cannot change the members: only ${active} of the ${after.length} voters after the change can be reached, so the ` +
          "cluster could decide nothing; start the others first",
        { reason: "no-quorum" },
      );
    else if (!this.#hasEnough(change, keepsUp)) {
      const lagging = progress.filter(({ nodeId }) => after.includes(nodeId) && !keepsUp(nodeId));
      caller.refused(
        "ErrMembers",
        `Cannot change the members: the quorum after the change needs ${lagging.map(titleOf).join(" or ")}, which ` +
          'does not keep up with the log; "kvraft health" shows whether its disk is full or slow',
        { reason: "no-quorum" },
      );
    } else if (after.filter(keepsUp).every(isRetired))
      caller.refused(
        "ErrMembers",
        "Cannot change the members: only corrupt voters would stay reachable; keep an intact one until they are repaired",
        { reason: "no-quorum" },
      );
    else return this.#configurations.propose(caller, wanted);
    return false;
  }
}
