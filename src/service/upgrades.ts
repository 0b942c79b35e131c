import { ServiceError } from "../api/service-error.ts";
import type { Replica } from "../replica/replica.ts";
import type { FeatureLevel } from "../wire/feature-level.ts";

type Sources = Pick<Replica, "driver" | "levelRaiser" | "machine" | "raft" | "scope">;

const pollEveryMs = 10;

/** The finalization of an upgrade by an operator. */
export class Upgrades {
  readonly #replica: Sources;

  constructor(replica: Sources) {
    this.#replica = replica;
  }

  /** The highest feature level that the leader's build supports, or 0 if this member does not know that. */
  get leaderLevel(): FeatureLevel {
    const { raft, levelRaiser } = this.#replica;
    return (raft.leader && levelRaiser.supportedBy(raft.leader)) || 0;
  }

  /** Resolves when the cluster has at least this level. Rejects with a ServiceError. */
  async finalize(level: FeatureLevel, timeoutMs: number): Promise<void> {
    const { scope, machine, levelRaiser, driver } = this.#replica;
    const { leaderLevel } = this;
    // Refuse here if the leader's release is too old: the call is not forwarded to it, and the client may be unable to reach
    // it.
    if (leaderLevel > 0 && leaderLevel < level)
      throw new ServiceError(
        "ErrLevel",
        `The cluster cannot rise to level ${level}: its leader supports only level ${leaderLevel}; upgrade all members`,
      );
    const refusal = levelRaiser.finalize(level);
    if (refusal !== undefined) throw new ServiceError(refusal.status, refusal.text);
    const untilMs = scope.clock.monotonicMs() + timeoutMs;
    while (machine.featureLevel < level)
      if (!driver.isReady || scope.clock.monotonicMs() >= untilMs || !(await scope.sleep(pollEveryMs)))
        throw new ServiceError(
          "CommitTimeout",
          `The rise to feature level ${level} is proposed, and not committed yet`,
        );
  }
}
