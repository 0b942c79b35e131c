import type { ApprovalAnswer, ChangeMembers, Join, JoinAnswer, Rejoin } from "../../api/calls/members.ts";
import type { MemberReport } from "../../api/member-report.ts";
import type { Sent } from "../../api/shape.ts";
import type { FollowerStatus } from "../../api/status.ts";
import type { NodeId } from "../../raft/types.ts";
import { lateVoterProblemOf } from "../../replica/members/late-voters.ts";
import { clusterLogin } from "../../wire/users/login.ts";
import { ownSource } from "../caller.ts";
import { memberWaitersMax } from "../service-limits.ts";
import { ConfigurationChanges } from "./configuration-changes.ts";
import { Joins, problemOfProfile } from "./joins.ts";
import { transferLeadership } from "./leadership-transfer.ts";
import { type MemberCaller, refuseAsBusy, refuseAsFollower } from "./member-caller.ts";
import { progressOfMembers } from "./member-progress.ts";
import type { MembershipContext } from "./membership-context.ts";
import { silenceMsOf } from "./membership-context.ts";
import { PendingRequests } from "./pending-requests.ts";
import { Reservations } from "./reservations.ts";
import { Successions } from "./successions.ts";
import { VoterChanges } from "./voter-changes.ts";

/** A request that waits until a quorum has confirmed the leadership of this node. */
interface ConfirmingRequest {
  readonly caller: MemberCaller<never>;
  readonly run: () => void;
}

/**
 * Handles the requests to list the members, change the members, join the cluster, and transfer the leadership. Any node can
 * list the members. The remaining requests need the leader.
 *
 *     a request --> #asLeader --> VoterChanges, Joins, Successions, Reservations, transferLeadership
 *                                 --> ConfigurationChanges (proposes), PendingRequests (waits for the result)
 */
export class MemberService {
  readonly #context: MembershipContext;
  readonly #pending: PendingRequests;
  readonly #configurations: ConfigurationChanges;
  readonly #voterChanges: VoterChanges;
  readonly #joins: Joins;
  readonly #reservations: Reservations;
  #isPromoting = false;
  readonly #successions: Successions;
  /** Requests that wait until a quorum confirms this node's leadership, keyed by the id passed to `driver.readIndex`. */
  readonly #confirming = new Map<number, ConfirmingRequest>();
  /**
   * The id that this class passed to its last `driver.readIndex` call. The ids are negative, so that they cannot collide
   * with the positive ids of `RequestProcessor`.
   */
  #readId = 0;

  constructor(context: MembershipContext) {
    this.#context = context;
    this.#pending = new PendingRequests(context);
    this.#configurations = new ConfigurationChanges(context);
    this.#reservations = new Reservations(context, this.#configurations, this.#pending);
    this.#voterChanges = new VoterChanges(context, this.#configurations, this.#pending, this.#reservations);
    this.#successions = new Successions(context, this.#configurations, this.#pending);
    this.#joins = new Joins(context, this.#configurations, this.#pending, this.#successions);
  }

  /** Promotes, removes and replaces members in one change, or reserves one, or changes the peer URLs of one. */
  change(caller: MemberCaller, change: ChangeMembers): void {
    const isHeard = this.#voterChanges.heardSinceNow();
    const permit = () => this.#permitAgain(caller, "change-members");
    this.#asLeader(caller, (deadlineMs) => {
      if (change.peer === undefined)
        this.#voterChanges.start({ caller, change, isHeard, permit, deadlineMs });
      else if (permit()) this.#reservations.change(caller, change.peer, deadlineMs);
    });
  }

  /** `to` is a node id, or `noId` for any voter. */
  transferLeadership(caller: MemberCaller, to: string): void {
    this.#asLeader(caller, (deadlineMs) => {
      if (this.#permitAgain(caller, "transfer-leader"))
        transferLeadership(this.#context, this.#pending, caller, to, deadlineMs);
    });
  }

  /** Throws DecodeError if an address or the name is malformed. */
  join(caller: MemberCaller<JoinAnswer>, request: Join): void {
    const { raft, members, addresses } = this.#context.replica;
    const leader = members.inForce.list.find(({ nodeId }) => nodeId === raft.leader);
    const problem = lateVoterProblemOf(this.#context.replica);
    if (problem !== "") return caller.refused("ErrWrongLeader", problem, { leader: "" });
    // Redirect a server with peer URLs to the leader's peer address, because it never dials client addresses.
    if (request.peerUrls !== undefined && !raft.isLeader)
      return caller.refused("ErrWrongLeader", "This node does not lead", {
        leader: leader === undefined ? "" : addresses.addressOf(leader),
      });
    const text = problemOfProfile(request);
    if (text !== undefined) return caller.refused("ErrMembers", text);
    this.#asLeader(caller, (deadlineMs) => this.#joins.join(caller, request, deadlineMs));
  }

  /** Asks whether a server may set its corrupt data directory aside. */
  approve(caller: MemberCaller<ApprovalAnswer>, asker: Join, rejoin: Rejoin): void {
    this.#asLeader(caller, (deadlineMs) =>
      this.#successions.approve(caller, asker.nodeId as NodeId, asker, rejoin, deadlineMs),
    );
  }

  /**
   * Advances any membership change in progress, and answers the requests whose outcome is known. Called at the end of an
   * iteration of the event loop.
   */
  turn(): void {
    this.#configurations.leaveJoint();
    this.#configurations.updateOwnProfile();
    this.#pending.settle();
  }

  tick(): void {
    this.#pending.expire();
    this.#successions.check();
    const nodeId = this.#reservations.dueVoter();
    if (nodeId !== undefined && !this.#isPromoting) this.#promote(nodeId);
  }

  /**
   * Asks for the promotion as an operator would, so that the same checks hold. After a refusal, the next tick asks again.
   */
  #promote(nodeId: NodeId): void {
    const end = (): void => {
      this.#isPromoting = false;
    };
    this.#isPromoting = true;
    this.change(
      {
        source: ownSource,
        login: clusterLogin,
        remainingMs: silenceMsOf(this.#context),
        answered: end,
        refused: end,
        unknown: end,
      },
      { promote: [{ nodeId, address: "" }], remove: [], replace: [] },
    );
  }

  /**
   * Call this when the ReadIndex round with the id `readId` has confirmed that this node is still the leader. Runs the
   * request that waited for this confirmation. Returns false if there is none.
   */
  readable(readId: number): boolean {
    const request = this.#confirming.get(readId);
    if (request === undefined) return false;
    this.#confirming.delete(readId);
    request.run();
    return true;
  }

  lostLeadership(): void {
    for (const { caller } of this.#confirming.values()) refuseAsFollower(caller);
    this.#confirming.clear();
    this.#pending.lostLeadership();
  }

  stop(): void {
    this.lostLeadership();
  }

  /** Returns every member except this node, with its replication progress, for `kvraft status`. */
  followers(): FollowerStatus[] {
    const { raft } = this.#context.replica;
    const { nodeId } = this.#context.replica.identity;
    return progressOfMembers(this.#context)
      .filter((member) => member.nodeId !== nodeId)
      .map((member) => {
        const state = raft.progress.get(member.nodeId)?.state;
        return { ...member, ...(state && { state }) };
      });
  }

  get clusterId(): string {
    return this.#context.replica.identity.clusterId;
  }

  /** The members that no server has claimed. Undefined if there are none. */
  get reserved(): MemberReport["reserved"] {
    const { reserved } = this.#context.replica.members.inForce;
    if (reserved.length === 0) return undefined;
    return reserved.map(({ nodeId, address, wantsVote }) => ({
      nodeId,
      address,
      role: wantsVote ? "voter" : "learner",
    }));
  }

  list(): Sent<MemberReport> {
    const { leaderAddress, members, raft } = this.#context.replica;
    const removed = members.inForce.removed.map(({ nodeId, address, name }) => ({
      nodeId,
      address,
      ...(name !== undefined && { name }),
    }));
    return {
      clusterId: this.clusterId,
      leader: leaderAddress,
      leaderId: raft.leader,
      members: progressOfMembers(this.#context),
      reserved: this.reserved,
      removed,
    };
  }

  /**
   * Checks the user's permission again, because it may have changed since the request arrived. If the user no longer has it,
   * refuses the request and returns false.
   */
  #permitAgain(caller: MemberCaller, type: "change-members" | "transfer-leader"): boolean {
    const problem = this.#context.authorizer.refusalOf(caller, { type });
    if (problem !== undefined) caller.refused(problem.status, problem.text);
    return problem === undefined;
  }

  /**
   * Calls `run` when a quorum has confirmed that this node leads. Without this check, a deposed leader could refuse a valid
   * request based on an outdated member list, and the client would take that refusal as final.
   */
  #asLeader(caller: MemberCaller<never>, run: (deadlineMs: number) => void): void {
    const { driver } = this.#context.replica;
    if (this.#confirming.size + this.#pending.count >= memberWaitersMax) return refuseAsBusy(caller);
    const readId = --this.#readId;
    if (!driver.isReady || !driver.readIndex(readId)) return refuseAsFollower(caller);
    const deadlineMs = this.#context.clock.monotonicMs() + caller.remainingMs;
    this.#confirming.set(readId, { caller, run: () => run(deadlineMs) });
    driver.schedule();
  }
}
