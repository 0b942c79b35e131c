import { type ByteReader, DecodeError } from "../../lib/codec.ts";
import type { NodeId } from "../../raft/types.ts";
import { decodeChangeMembers, decodeJoin } from "../../rpc/member-messages.ts";
import { method } from "../../rpc/method.ts";
import type { RequestHead } from "../../rpc/request.ts";
import type { Authorizer } from "../../service/access/authorizer.ts";
import { memberWaitersMax } from "../../service/service-limits.ts";
import { senderOf } from "../../native/login-requests.ts";
import { ConfigurationChanges, type ConfigurationChangesOptions } from "./configuration-changes.ts";
import { Joins, type JoinsOptions, problemOfProfile } from "./joins.ts";
import { transferLeadership } from "./leadership-transfer.ts";
import { progressOfMembers } from "./member-progress.ts";
import { PendingRequests } from "./pending-requests.ts";
import { Successions, type SuccessionsOptions } from "./successions.ts";
import { VoterChanges, type VoterChangesOptions } from "./voter-changes.ts";
import type { ReplyTo } from "../../native/replies.ts";

export interface MemberRequestsOptions
  extends ConfigurationChangesOptions,
    VoterChangesOptions,
    SuccessionsOptions,
    JoinsOptions {
  /** `host:port` of the leader. Empty when this node knows no leader. */
  readonly leaderAddress: () => string;
  readonly authorizer: Pick<Authorizer, "refusalOf">;
}

/** A request that waits until a quorum has confirmed the leadership of this node. */
interface ConfirmingRequest {
  readonly replyTo: ReplyTo;
  readonly run: () => void;
}

/**
 * Handles the requests to list the members, change the members, join the cluster, and transfer the leadership. Any node can
 * list the members. The remaining requests need the leader.
 *
 *     a request --> dispatch --> #asLeader --> VoterChanges, Joins, Successions, transferLeadership
 *                                              --> ConfigurationChanges (proposes), PendingRequests (waits for the result)
 */
export class MemberRequests {
  readonly #options: MemberRequestsOptions;
  readonly #pending: PendingRequests;
  readonly #configurations: ConfigurationChanges;
  readonly #voterChanges: VoterChanges;
  readonly #joins: Joins;
  readonly #successions: Successions;
  /** Requests that wait until a quorum confirms this node's leadership, keyed by the id passed to `driver.readIndex`. */
  readonly #confirming = new Map<number, ConfirmingRequest>();
  /**
   * The id that this class passed to its last `driver.readIndex` call. The ids are negative, so that they cannot collide
   * with the positive ids of `RequestProcessor`.
   */
  #context = 0;

  constructor(options: MemberRequestsOptions) {
    this.#options = options;
    this.#pending = new PendingRequests(options);
    this.#configurations = new ConfigurationChanges(options);
    this.#voterChanges = new VoterChanges(options, this.#configurations, this.#pending);
    this.#successions = new Successions(options, this.#configurations, this.#pending);
    this.#joins = new Joins(options, this.#configurations, this.#pending, this.#successions);
  }

  /**
   * Handles a request about members. Returns false for any other request. Throws DecodeError when the request is not valid.
   */
  dispatch(replyTo: ReplyTo, reader: ByteReader, head: RequestHead): boolean {
    const { clock, replies } = this.#options;
    const deadlineMs = clock.monotonicMs() + head.remainingMs;
    switch (replyTo.method) {
      case method.members:
        replies.answer(replyTo, "OK", (body) => body.text(this.#membersJson()));
        return true;
      case method.changeMembers: {
        const change = decodeChangeMembers(reader);
        const isHeard = this.#voterChanges.heardSinceNow();
        const permit = () => this.#permitAgain(replyTo, head, "change-members");
        this.#asLeader(replyTo, () =>
          this.#voterChanges.start({ replyTo, change, isHeard, permit, deadlineMs }),
        );
        return true;
      }
      case method.transferLeader: {
        const to = reader.id();
        reader.end();
        this.#asLeader(replyTo, () => {
          if (this.#permitAgain(replyTo, head, "transfer-leader"))
            transferLeadership(this.#options, this.#pending, replyTo, to, deadlineMs);
        });
        return true;
      }
      case method.join: {
        const { nodeId, rejoin, ...profile } = decodeJoin(reader);
        const text = problemOfProfile(profile);
        if (text !== undefined) replies.refuse(replyTo, "ErrMembers", text);
        else
          this.#asLeader(replyTo, () =>
            this.#joins.join(replyTo, nodeId as NodeId, profile, rejoin, deadlineMs),
          );
        return true;
      }
      case method.permit: {
        const { nodeId, rejoin, ...profile } = decodeJoin(reader);
        if (rejoin === undefined) throw new DecodeError("it names no data folder");
        this.#asLeader(replyTo, () =>
          this.#successions.permit(replyTo, nodeId as NodeId, profile, rejoin, deadlineMs),
        );
        return true;
      }
      default:
        return false;
    }
  }

  /**
   * Advances any membership change in progress, and answers the requests whose outcome is known. Called at the end of a
   * turn of the event loop.
   */
  turn(): void {
    this.#configurations.leaveJoint();
    this.#configurations.updateOwnProfile();
    this.#pending.settle();
  }

  expire(): void {
    this.#pending.expire();
    this.#successions.check();
  }

  /**
   * Call this when the ReadIndex round with the id `context` has confirmed that this node is still the leader. Runs the
   * request that waited for this confirmation. Returns false if there is none.
   */
  readable(context: number): boolean {
    const request = this.#confirming.get(context);
    if (request === undefined) return false;
    this.#confirming.delete(context);
    request.run();
    return true;
  }

  lostLeadership(): void {
    for (const { replyTo } of this.#confirming.values()) this.#options.replies.refuseAsFollower(replyTo);
    this.#confirming.clear();
    this.#pending.lostLeadership();
  }

  /** Returns every member except this node, with its replication progress, for `kvraft status`. */
  followers(): Record<string, unknown>[] {
    const { raft, nodeId } = this.#options;
    return progressOfMembers(this.#options)
      .filter((member) => member.nodeId !== nodeId)
      .map((member) => ({ ...member, state: raft.progress.get(member.nodeId)?.state }));
  }

  #membersJson(): string {
    const { clusterId, leaderAddress, members, raft } = this.#options;
    const leader = { leader: leaderAddress(), leaderId: raft.leader };
    const removed = members().removed.map(({ nodeId, address, name }) => ({ nodeId, address, name }));
    return JSON.stringify({ clusterId, ...leader, members: progressOfMembers(this.#options), removed });
  }

  /**
   * Checks the user's permission again, because it may have changed since the request arrived. If the user no longer has it,
   * refuses the request and returns false.
   */
  #permitAgain(replyTo: ReplyTo, head: RequestHead, type: "change-members" | "transfer-leader"): boolean {
    const { authorizer, replies } = this.#options;
    const { connection } = replyTo;
    const problem = authorizer.refusalOf({ source: connection, login: senderOf(connection, head) }, { type });
    if (problem !== undefined) replies.refuse(replyTo, problem.status, problem.text);
    return problem === undefined;
  }

  /**
   * Calls `run` when a quorum has confirmed that this node leads. Without this check, a deposed leader could refuse a valid
   * request based on an outdated member list, and the client would take that refusal as final.
   */
  #asLeader(replyTo: ReplyTo, run: () => void): void {
    const { driver, replies } = this.#options;
    if (this.#confirming.size + this.#pending.count >= memberWaitersMax) return replies.refuseAsBusy(replyTo);
    const context = --this.#context;
    if (!driver.isReady || !driver.readIndex(context)) return replies.refuseAsFollower(replyTo);
    this.#confirming.set(context, { replyTo, run });
    driver.schedule();
  }
}
