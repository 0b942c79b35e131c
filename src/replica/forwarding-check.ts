import { networkStallMsOf } from "../api/conditions.ts";
import { Backoff } from "../env/tasks/backoff.ts";
import { isQuorum, isVoter } from "../raft/quorum.ts";
import type { NodeId } from "../raft/types.ts";
import type { BackgroundJob } from "./background-jobs.ts";
import type { MemberParts } from "./member-parts.ts";
import { Stopwatch } from "./stopwatch.ts";

/** A transfer that fails interrupts the writes, so the wait before the next one doubles up to this many ms. */
const patienceMsMax = 300_000;

/**
 * Raft's messages travel on any connection between two members, but a follower forwards requests only on one that it has
 * dialled. So behind a one-way firewall, a follower may hear its leader, and yet serve no write and no linearizable read.
 * This job notices that on a follower. On a leader that no follower can dial, it transfers the leadership.
 */
export class ForwardingCheck implements BackgroundJob {
  readonly #replica: MemberParts;
  readonly #stopwatch: Stopwatch;
  readonly #stallMs: number;
  readonly #backoff: Backoff;
  #leader: NodeId | undefined;
  /** For how long this follower has had no connection to `#leader`, or this leader has heard on none of a voter. */
  #unconnectedMs = 0;
  #readCount = 0;
  #transferAtMs = 0;

  constructor(replica: MemberParts) {
    this.#replica = replica;
    this.#stopwatch = new Stopwatch(replica.clock);
    this.#stallMs = networkStallMsOf(replica.config.timings);
    this.#backoff = new Backoff(this.#stallMs, Math.max(this.#stallMs, patienceMsMax));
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
    return this.problem !== undefined && peers.bulkTo(raft.leader!)?.isSilent !== false;
  }

  tick(): void {
    const { raft, peers } = this.#replica;
    peers.probe(raft.leader);
    const passedMs = this.#stopwatch.lap();
    const isUnconnected = raft.leader !== undefined && raft.leader === this.#leader && !this.#isConnected();
    this.#leader = raft.leader;
    if (isUnconnected) this.#unconnectedMs += passedMs;
    else {
      this.#unconnectedMs = 0;
      this.#backoff.reset();
      this.#transferAtMs = this.#backoff.next();
    }
    if (raft.isLeader && this.#unconnectedMs >= this.#transferAtMs) this.#transfer();
  }

  #isConnected(): boolean {
    const { raft, accepted, boots } = this.#replica;
    if (!raft.isLeader) return this.#reaches(raft.leader!);
    // An accepted connection stays open long after it has stopped working. A working one carries a ping each second.
    const [voters, before] = [this.#otherVoters, this.#readCount];
    const readCountOf = (id: NodeId): number => {
      const connection = accepted.bulkFrom(id, boots.admittedBoot(id) ?? "");
      return connection?.hello?.hasStalled && !connection.passesLargePackets
        ? 0
        : (connection?.readCount ?? 0);
    };
    this.#readCount = voters.reduce((sum, id) => sum + readCountOf(id), 0);
    return voters.length === 0 || this.#readCount !== before;
  }

  #reaches(id: NodeId): boolean {
    const { peers } = this.#replica;
    return peers.bulkTo(id)?.isSilent === false && !peers.all.get(id)!.hasStalled;
  }

  get #otherVoters(): NodeId[] {
    const { progress, configuration } = this.#replica.raft;
    return [...progress.keys()].filter((id) => isVoter(configuration, id));
  }

  /** The successor must be one that this node can dial, so the leadership does not return for the same reason. */
  #transfer(): void {
    const { raft, peers, driver, log } = this.#replica;
    // With a single follower, the fault may as well be that follower's.
    if (!isQuorum(raft.configuration, (id) => raft.progress.get(id)?.isHeard === true)) return;
    this.#transferAtMs = this.#unconnectedMs + this.#backoff.next();
    const [successor] = this.#otherVoters
      .filter((id) => this.#reaches(id))
      .sort((a, b) => raft.progress.get(b)!.match - raft.progress.get(a)!.match);
    if (successor === undefined || raft.isTransferring || !driver.transferLeadership(successor)) return;
    const { address } = peers.all.get(successor)!;
    log(
      "warn",
      `No voter can connect to this node, so it hands the leadership to ${address}; check the firewall and the MTU`,
    );
  }
}
