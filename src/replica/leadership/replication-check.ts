/**
 * Heartbeats have a connection of their own, so they may reach the followers while entries do not, as with a wrong MTU.
 * `checkQuorum` then keeps a leader that can commit nothing. This job finds that fault, for `LeadershipJob`.
 *
 * It judges only the network, by the pongs on the connection for entries. Those do not wait for a follower's disk, and also
 * arrive in the middle of a large entry. So a slow link or a slow disk unseats no leader, where a timeout for commits would
 * unseat one after the other.
 */
import { networkStallMsOf } from "../../api/conditions.ts";
import { isQuorum, isVoter } from "../../raft/quorum.ts";
import type { Index, NodeId } from "../../raft/types.ts";
import type { BackgroundJob } from "../background-jobs.ts";
import type { UsedParts } from "../member-parts.ts";
import type { BulkConnection } from "../peers/peer.ts";
import { Stopwatch } from "../stopwatch.ts";

/** The leader asks for a pong when a follower has shown no progress for this many ms. */
const pingAfterMs = 500;
/**
 * An entry that has been sent again from its first byte this often is not getting through, although parts of it arrive. A
 * congested link that works causes two restarts: one at TCP's first pause, and one if another follower takes all bandwidth.
 */
const restartsMax = 3;

type Neighbours = UsedParts<"clock" | "config" | "raft" | "peers" | "accepted" | "boots">;

interface Follower {
  match: Index;
  /** For how long entries have been on their way without progress. */
  stalledMs: number;
  connection: BulkConnection | undefined;
  /** How many connections have ended in the middle of a delivery since `match` rose. */
  restarts: number;
}

export class ReplicationCheck implements BackgroundJob {
  /** For how long this leader has had entries to commit, and has committed none. */
  uncommittedMs = 0;
  /** The voters that this leader's entries do not reach, if the others are no quorum. */
  blockedVoters: readonly NodeId[] = [];
  readonly #replica: Neighbours;
  readonly #stopwatch: Stopwatch;
  readonly #stallMs: number;
  readonly #followers = new Map<NodeId, Follower>();
  /** The `progressCount` of each connection when it was last read. */
  readonly #progressCounts = new WeakMap<BulkConnection, number>();
  #commit: Index = 0;
  /** The entry that this node last could not get to a quorum. */
  #blockedIndex: Index = 0;

  constructor(replica: Neighbours) {
    this.#replica = replica;
    this.#stopwatch = new Stopwatch(replica.clock);
    this.#stallMs = networkStallMsOf(replica.config.timings);
  }

  /** A former leader keeps the fault until another one has committed that index, because its longer log would win again. */
  get isBlocked(): boolean {
    return this.#replica.raft.isLeader ? this.blockedVoters.length > 0 : this.#commit < this.#blockedIndex;
  }

  tick(): void {
    const { raft } = this.#replica;
    const passedMs = this.#stopwatch.lap();
    const { commit, last } = raft.getState();
    const isWaiting = raft.isLeader && commit === this.#commit && commit < last.index;
    this.#commit = commit;
    if (!isWaiting) return this.#forget();
    this.uncommittedMs += passedMs;
    for (const [id, { match }] of raft.progress)
      if (isVoter(raft.configuration, id)) this.#follow(id, match, passedMs);
    const isStalled = (id: NodeId): boolean => (this.#followers.get(id)?.stalledMs ?? 0) >= this.#stallMs;
    const isBlocked = !isQuorum(raft.configuration, (id) => !isStalled(id));
    this.blockedVoters = isBlocked ? [...this.#followers.keys()].filter(isStalled) : [];
    if (isBlocked) this.#blockedIndex = commit + 1;
  }

  lostLeadership(): void {
    this.#forget();
  }

  #forget(): void {
    this.uncommittedMs = 0;
    this.blockedVoters = [];
    this.#followers.clear();
  }

  #follow(id: NodeId, match: Index, passedMs: number): void {
    const { peers, accepted, boots } = this.#replica;
    const connection = peers.bulkTo(id) ?? accepted.bulkFrom(id, boots.admittedBoot(id) ?? "");
    const follower = this.#followers.get(id) ?? { match, stalledMs: 0, connection, restarts: 0 };
    this.#followers.set(id, follower);
    if (match !== follower.match) follower.restarts = 0;
    else if (connection !== follower.connection && follower.connection?.health.entries.isPending)
      follower.restarts++;
    const hasPong = connection !== undefined && this.#hasNewPong(connection);
    const isDelivering =
      hasPong && (follower.restarts < restartsMax || connection.health.entries.hasSucceeded);
    const hasProgress = isDelivering || match !== follower.match;
    follower.match = match;
    follower.connection = connection;
    if (hasProgress || match > this.#commit) follower.stalledMs = 0;
    // A new connection carries only empty probes at first. That is neither progress nor a stall.
    else if (connection === undefined || connection.health.entries.isPending) {
      const before = follower.stalledMs;
      follower.stalledMs += passedMs;
      if (Math.floor(follower.stalledMs / pingAfterMs) > Math.floor(before / pingAfterMs)) connection?.ping();
    }
  }

  #hasNewPong(connection: BulkConnection): boolean {
    const [before, count] = [
      this.#progressCounts.get(connection) ?? 0,
      connection.health.entries.progressCount,
    ];
    this.#progressCounts.set(connection, count);
    return count > before;
  }
}
