import type { AdminReply } from "../api/call-reply.ts";
import type { StatusOfMember } from "../api/calls/cluster.ts";
import { ServiceError } from "../api/service-error.ts";
import { KvraftError } from "../lib/error.ts";
import type { NodeId } from "../raft/types.ts";
import type { Age } from "../replica/freshness.ts";
import type { Member } from "../replica/members/members.ts";
import type { Replica } from "../replica/replica.ts";
import type { ChangeOrigin } from "../wire/history/origin.ts";

type Sources = Pick<
  Replica,
  | "addresses"
  | "driver"
  | "freshness"
  | "identity"
  | "keyCount"
  | "leaderAddress"
  | "machine"
  | "members"
  | "quota"
  | "raft"
  | "reports"
  | "time"
>;

export interface PeerAnswer {
  readonly member: Member;
  /** The status as JSON. */
  readonly result: AdminReply<string>;
}

/** What a port may know of its replica. No answer here needs a leader. */
export class ReplicaStatus {
  readonly #replica: Sources;

  constructor(replica: Sources) {
    this.#replica = replica;
  }

  get term(): number {
    return this.#replica.raft.term;
  }

  get leader(): NodeId | undefined {
    return this.#replica.raft.leader;
  }

  /** Empty while no leader is known. */
  get leaderAddress(): string {
    return this.#replica.leaderAddress;
  }

  /** Whether this member answers requests as the leader. */
  get isLeading(): boolean {
    return this.#replica.driver.isReady;
  }

  get members(): readonly Member[] {
    return this.#replica.members.inForce.list;
  }

  get indexes(): { readonly commit: number; readonly applied: number } {
    const { raft, driver } = this.#replica;
    return { commit: raft.commitIndex, applied: driver.applied.index };
  }

  get revision(): number {
    return this.#replica.machine.revision;
  }

  get compactRevision(): number {
    return this.#replica.machine.compactRevision;
  }

  get leaseMs(): number {
    return this.#replica.time.leaseMs;
  }

  /** A creation time with which a session can open. An evicted session may have been dated ahead of the lease time. */
  get nextBornMs(): number {
    const [{ leaseMs }, { bornFloorMs }] = [this, this.#replica.machine];
    return bornFloorMs > leaseMs ? bornFloorMs + 1 : leaseMs;
  }

  /** The wall time of the cluster, in ms since 1970. Undefined while no key has a time to live. */
  get wallMs(): number | undefined {
    const { machine, time } = this.#replica;
    return machine.firstExpiryMs === Number.POSITIVE_INFINITY ? undefined : time.wallMs;
  }

  /** How far the state may be out of date. */
  get ageMs(): Age {
    return this.#replica.freshness.ageMs;
  }

  get size(): { readonly dataBytes: number; readonly keys?: number | undefined } {
    const { quota, keyCount } = this.#replica;
    return { dataBytes: quota.usedBytes, keys: keyCount.ask() };
  }

  /** Returns the revision that was current `ageMs` ago, if the history is that long. Throws a ServiceError at corruption. */
  revisionBefore(ageMs: number): number | undefined {
    const { machine, time, driver } = this.#replica;
    // After a downtime, the state has the wall time of the stop until the leader has corrected it.
    const wallMs = time.prepare() ? time.preparedWallMs : time.wallMs;
    try {
      return machine.revisionAtWallTime(wallMs - ageMs);
    } catch (error) {
      if (!(error instanceof KvraftError)) throw error;
      throw new ServiceError(driver.isRetired ? "ErrWrongLeader" : "ErrLevelDB", error.message);
    }
  }

  /** Returns when and by whom a revision was made. It is empty if this node's history lacks it, or cannot be read. */
  originOf(revision: number): ChangeOrigin {
    try {
      return this.#replica.machine.originOf(revision);
    } catch (error) {
      if (error instanceof KvraftError) return {};
      throw error;
    }
  }

  /** Asks the other members for their status; see `PeerReports.ask`. */
  askPeers(isFresh = false): Promise<PeerAnswer[]> {
    const { identity, reports } = this.#replica;
    const others = this.members.filter(({ nodeId }) => nodeId !== identity.nodeId);
    return Promise.all(
      others.map(async (member) => ({ member, result: await reports.ask(member.nodeId, isFresh) })),
    );
  }

  /** Like `askPeers`, for all members. `ownStatus` returns this member's. */
  askMembers(ownStatus: () => string): Promise<StatusOfMember[]> {
    const { identity, reports, addresses } = this.#replica;
    return Promise.all(
      this.members.map(async (member) => {
        const [{ nodeId }, address] = [member, addresses.clientAddressOf(member)];
        if (nodeId === identity.nodeId) return { nodeId, address, status: ownStatus() };
        const reply = await reports.ask(nodeId);
        return { nodeId, address, status: reply.kind === "answer" ? reply.payload : "" };
      }),
    );
  }
}
