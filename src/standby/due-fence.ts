import { singleFlight } from "../env/tasks/single-flight.ts";
import type { ClusterStart } from "./cluster-start.ts";
import type { StandbyHost } from "./host.ts";
import { judgePrimary } from "./primary-verdict.ts";
import { SourceError, type SourceState, type StandbySource, stateOrFailureOf } from "./source.ts";

const probeEveryMs = 2_000;

/**
 * A primary on full disks serves reads and watches, but cannot commit its own fence after a failover. So each of its members
 * asks the other site itself, and acts as fenced from then on. As the leader, it
 * commits that fence when it can (`Probing`).
 */
export class DueFence {
  readonly #host: StandbyHost;
  readonly #source: StandbySource;
  readonly #start: ClusterStart;
  readonly #becameDue: () => void;
  /** The answer that has made the fence due. Only a newer answer or role record takes the fence back, never silence. */
  #found: SourceState | undefined;
  #probedAtMs = Number.NEGATIVE_INFINITY;

  constructor(host: StandbyHost, source: StandbySource, start: ClusterStart, becameDue: () => void) {
    this.#start = start;
    this.#becameDue = becameDue;
    this.#host = host;
    this.#source = source;
  }

  tick(): void {
    this.judge();
    if (this.#mustAsk && this.#host.env.clock.monotonicMs() - this.#probedAtMs >= probeEveryMs)
      void this.#probe();
  }

  /** Sets `Replica.dueFence`. Call this after each change of the role record. */
  judge(): void {
    const found = this.#found;
    if (found === undefined) return;
    const { replica, config, log } = this.#host;
    const [record, { clusterId }, settings] = [replica.machine.role, replica.identity, config.standby!];
    const { fields } = judgePrimary({
      clusterId,
      record,
      settings,
      found,
      isStarting: true,
    });
    const wasDue = replica.dueFence !== undefined;
    replica.setDueFence(
      record.role === "primary" && fields.role === "fenced" ? { ...record, ...fields } : undefined,
    );
    if (replica.dueFence === undefined) this.#found = undefined;
    if (replica.dueFence === undefined || wasDue) return;
    log(
      "warn",
      `${settings.of} has replaced this cluster, which cannot commit; this member ends its reads and watches`,
    );
    replica.driver.schedule();
    this.#becameDue();
  }

  /** A member without a leader may just be cut off from a cluster that commits. */
  get #mustAsk(): boolean {
    const { machine, raft, time } = this.#host.replica;
    if (this.#found !== undefined) return true;
    return machine.role.role === "primary" && raft.leader !== undefined && time.isStalled;
  }

  readonly #probe = singleFlight(async (): Promise<void> => {
    const found = await stateOrFailureOf(this.#source);
    this.#probedAtMs = this.#host.env.clock.monotonicMs();
    if (found instanceof SourceError || this.#host.scope.isClosed) return;
    // A member that was paused sees a stall too. As for any fence, no other member may have kept serving.
    if (this.#found === undefined && !(await this.#start.isWholeCluster())) return;
    if (this.#host.scope.isClosed) return;
    this.#found = found;
    this.judge();
  });
}
