import { networkStallMsOf } from "../../api/conditions.ts";
import { voters } from "../../raft/quorum.ts";
import type { NodeId } from "../../raft/types.ts";
import type { BackgroundJob } from "../background-jobs.ts";
import type { UsedParts } from "../member-parts.ts";
import { Stopwatch } from "../stopwatch.ts";

type Neighbours = UsedParts<"clock" | "config" | "raft" | "members" | "peers" | "accepted" | "boots">;

/**
 * Raft's messages travel on any connection between two members, but a follower forwards requests only on one that it has
 * dialled. So behind a one-way firewall, a follower may hear its leader, and yet serve no write and no linearizable read.
 * This job notices that at both ends.
 */
export class ForwardingCheck implements BackgroundJob {
  readonly #replica: Neighbours;
  readonly #stopwatch: Stopwatch;
  readonly #stallMs: number;
  #leader: NodeId | undefined;
  /** For how long this member has led, or has not reached `#leader`. */
  #unconnectedMs = 0;
  /** For how long nothing has arrived on the connections that the other voters have dialled. */
  #undialledMs = 0;
  #readCount = 0;

  constructor(replica: Neighbours) {
    this.#replica = replica;
    this.#stopwatch = new Stopwatch(replica.clock);
    this.#stallMs = networkStallMsOf(replica.config.timings);
  }

  /** Whether no voter could forward to this member. A new leader first gives the voters the time to probe it. */
  get isUndialled(): boolean {
    const ms = Math.min(this.#undialledMs, this.#replica.raft.isLeader ? this.#unconnectedMs : Infinity);
    return ms >= this.#stallMs;
  }

  /** Why this follower cannot forward, if that has lasted longer than a redial or a restart. */
  get problem(): string | undefined {
    const { raft, peers, members } = this.#replica;
    const { leader } = raft;
    if (this.#unconnectedMs < this.#stallMs || leader === undefined || leader !== this.#leader)
      return undefined;
    if (raft.isLeader) return undefined;
    const address = peers.all.get(leader)?.address ?? (members.addressOf(leader) || `node ${leader}`);
    return peers.all.get(leader)?.hasStalled
      ? `This member's large requests do not reach ${address}, so it can forward only small ones`
      : `This member gets heartbeats from ${address}, but cannot connect to it, so it cannot forward requests`;
  }

  /** Whether the `problem` also stops small requests. */
  get isDisconnected(): boolean {
    const { raft, peers } = this.#replica;
    return (
      this.problem !== undefined && (peers.bulkTo(raft.leader!)?.health.verdict ?? "silent") === "silent"
    );
  }

  /** Whether this member could forward any request to the node. */
  reaches(id: NodeId): boolean {
    const verdict = this.#replica.peers.bulkTo(id)?.health.verdict;
    return verdict === "open" || verdict === "slow";
  }

  tick(): void {
    const { raft, peers } = this.#replica;
    const { leader } = raft;
    peers.probe(leader !== undefined && !raft.isLeader);
    const passedMs = this.#stopwatch.lap();
    const isUnconnected = leader !== undefined && leader === this.#leader && !this.reaches(leader);
    this.#leader = leader;
    this.#unconnectedMs = isUnconnected ? this.#unconnectedMs + passedMs : 0;
    this.#undialledMs = this.#hasRead() ? 0 : this.#undialledMs + passedMs;
  }

  /** An accepted connection stays open long after it has stopped working. A working one carries a ping each second. */
  #hasRead(): boolean {
    const { raft, accepted, boots } = this.#replica;
    const [ids, before] = [voters(raft.configuration), this.#readCount];
    this.#readCount = 0;
    for (const id of ids) {
      const health = accepted.bulkFrom(id, boots.admittedBoot(id) ?? "")?.health;
      if (health !== undefined && health.verdict !== "loses-large-packets")
        this.#readCount += health.readCount;
    }
    return ids.length <= 1 || this.#readCount !== before;
  }
}
