import { singleFlight } from "../env/tasks/single-flight.ts";
import type { StandbyHost } from "./host.ts";
import { judgePrimary } from "./primary-verdict.ts";
import { type StandbySource, stateOrFailureOf } from "./source.ts";

const probeEveryMs = 2_000;

/**
 * A primary on full disks serves reads and watches, but cannot commit its own fence after a failover. So each of its members
 * asks the other site itself, and acts as fenced until the cluster commits again. Then `Probing` decides.
 */
export class DueFence {
  readonly #host: StandbyHost;
  readonly #source: StandbySource;
  readonly #becameDue: () => void;
  #probedAtMs = Number.NEGATIVE_INFINITY;

  constructor(host: StandbyHost, source: StandbySource, becameDue: () => void) {
    this.#becameDue = becameDue;
    this.#host = host;
    this.#source = source;
  }

  tick(): void {
    const { replica, env } = this.#host;
    if (!this.#isStalledPrimary) replica.dueFence = undefined;
    else if (!replica.dueFence && env.clock.monotonicMs() - this.#probedAtMs >= probeEveryMs)
      void this.#probe();
  }

  /** A member without a leader may just be cut off from a cluster that commits. */
  get #isStalledPrimary(): boolean {
    const { machine, raft, time } = this.#host.replica;
    return machine.role.role === "primary" && raft.leader !== undefined && time.isStalled;
  }

  readonly #probe = singleFlight(async (): Promise<void> => {
    const { replica, env, config, log, scope } = this.#host;
    const found = await stateOrFailureOf(this.#source);
    this.#probedAtMs = env.clock.monotonicMs();
    if (scope.isClosed || !this.#isStalledPrimary) return;
    const [record, { clusterId }, settings] = [replica.machine.role, replica.identity, config.standby!];
    const { fields } = judgePrimary({
      clusterId,
      record,
      settings,
      found,
      isStarting: true,
      isFollowed: false,
    });
    if (fields.role !== "fenced") return;
    replica.dueFence = { ...record, ...fields };
    replica.driver.schedule();
    this.#becameDue();
    log(
      "warn",
      `${settings.of} has replaced this cluster, which cannot commit; this member ends its reads and watches`,
    );
  });
}
