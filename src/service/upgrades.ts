import { ServiceError } from "../api/service-error.ts";
import type { Replica } from "../replica/replica.ts";
import type { FeatureLevel } from "../wire/feature-level.ts";

type Sources = Pick<Replica, "driver" | "levelRaiser" | "machine" | "scope">;

const pollEveryMs = 10;

/** The finalization of an upgrade by an operator. */
export class Upgrades {
  readonly #replica: Sources;

  constructor(replica: Sources) {
    this.#replica = replica;
  }

  /** Resolves when the cluster has at least this level. Rejects with a ServiceError. */
  async finalize(level: FeatureLevel, timeoutMs: number): Promise<void> {
    const { scope, machine, levelRaiser, driver } = this.#replica;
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
