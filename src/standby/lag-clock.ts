import type { Clock } from "../env/clock.ts";
import type { Replica } from "../replica/replica.ts";

const sampleEveryMs = 500;
/** The number of clock samples to keep. A new leader corrects the wall time long before so many samples are taken. */
const samplesKept = 6;
/** A clock counts as reverted only if it is this far behind, because the clocks of two members may differ a little. */
const setBackMsMin = 5_000;

/**
 * Computes the standby's lag on any member, from the time that the log has recorded. The cluster's clocks pause without a
 * leader, so this class extrapolates the wall time with the monotonic clock. Until the member has heard from a leader for a
 * while, the machine's own wall clock counts too.
 */
export class LagClock {
  readonly #clock: Clock;
  readonly #replica: Pick<Replica, "machine" | "time" | "freshness">;
  /** Recent samples of the wall time minus the monotonic time. */
  #offsets: number[];
  #sampledAtMs = Number.NEGATIVE_INFINITY;

  constructor(clock: Clock, replica: Pick<Replica, "machine" | "time" | "freshness">) {
    this.#clock = clock;
    this.#replica = replica;
    this.#offsets = [clock.wallMs() - clock.monotonicMs()];
  }

  /** The lag by the wall time or by the lease time, whichever is larger, because a wall clock can jump backwards. */
  get lagMs(): number {
    const { machine, time } = this.#replica;
    const { currentLeaseMs, currentWallMs } = machine.progress;
    const wallMs = Math.max(time.wallMs, this.#clock.monotonicMs() + Math.max(...this.#offsets));
    return Math.max(0, time.leaseMs - currentLeaseMs, wallMs - currentWallMs);
  }

  /** Whether this machine's clock is earlier than the recorded time. `lagMs` then omits the time in which no server ran. */
  get isSetBack(): boolean {
    return this.#clock.wallMs() + setBackMsMin < this.#replica.machine.progress.currentWallMs;
  }

  tick(): void {
    const nowMs = this.#clock.monotonicMs();
    if (nowMs - this.#sampledAtMs < sampleEveryMs) return;
    const { freshness, time } = this.#replica;
    if (freshness.ageMs === "unknown" || freshness.ageMs > sampleEveryMs) return;
    this.#sampledAtMs = nowMs;
    this.#offsets = [...this.#offsets, time.wallMs - nowMs].slice(-samplesKept);
  }
}
