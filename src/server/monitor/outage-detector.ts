import { lateVoterProblemOf } from "../../replica/members/late-voters.ts";
import type { Replica } from "../../replica/replica.ts";

/** Warn if there is no leader, or a member is unreachable, for this many ms. A normal election or restart is shorter. */
const absentMsMax = 5_000;

/** Counts leader changes. Warns once per outage if the cluster stays without a leader or a member stays unreachable. */
export class OutageDetector {
  /** Counts leader changes: it rises by 1 for each term in which this node sees a leader. */
  leaderChanges = 0;
  readonly #replica: Replica;
  #ledTerm = 0;
  /**
   * Maps each current outage to the time when it began, in monotonic ms. The key is the peer that is unreachable, or
   * `#replica` if this node knows no leader. After a warning about the outage, the time becomes Infinity, so that the
   * warning is logged only once.
   */
  readonly #absentSinceMs = new WeakMap<object, number>();

  constructor(replica: Replica) {
    this.#replica = replica;
  }

  /** Updates `leaderChanges`, and warns about a missing leader or unreachable members. Called several times a second. */
  tick(): void {
    const { raft, peers } = this.#replica;
    if (raft.leader !== undefined && raft.term !== this.#ledTerm) {
      this.#ledTerm = raft.term;
      this.leaderChanges++;
    }
    if (this.#isWarningDue(this.#replica, raft.leader === undefined))
      this.#replica.log(
        "warn",
        lateVoterProblemOf(this.#replica) ||
          `This node has known no leader for ${absentMsMax} ms: check that it reaches a majority of the voters. ` +
            "If members have moved, list all new addresses in servers on each of them",
      );
    for (const peer of peers.all.values())
      if (this.#isWarningDue(peer, !peer.isReachable))
        this.#replica.log(
          "warn",
          `The member at ${peer.address} has been out of reach for ${absentMsMax} ms`,
        );
  }

  #isWarningDue(subject: object, isAbsent: boolean): boolean {
    if (!isAbsent) {
      this.#absentSinceMs.delete(subject);
      return false;
    }
    const nowMs = this.#replica.clock.monotonicMs();
    const sinceMs = this.#absentSinceMs.get(subject) ?? nowMs;
    const isDue = nowMs - sinceMs >= absentMsMax;
    this.#absentSinceMs.set(subject, isDue ? Number.POSITIVE_INFINITY : sinceMs);
    return isDue;
  }
}
