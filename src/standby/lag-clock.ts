import type { Clock } from "../env/clock.ts";
import type { Replica } from "../replica/replica.ts";

const sampleEveryMs = 500;
/** A new leader has corrected the wall time long before so many samples are taken. */
const samplesKept = 6;
/** The clocks of two members may differ by less. */
const setBackMsMin = 5_000;

/**
 * Tells the lag that the log has noted, on any member. The cluster's clocks stand still without a leader, so it carries the
 * wall time on by the monotonic clock. Until it has heard a leader for a while, it counts this machine's wall clock too.
 */
export class LagClock {
  readonly #clock: Clock;
  readonly #replica: Pick<Replica, "machine" | "time" | "freshness">;
  /** The wall time minus the monotonic time. */
  #offsets: number[];
  #sampledAtMs = Number.NEGATIVE_INFINITY;

  constructor(clock: Clock, replica: Pick<Replica, "machine" | "time" | "freshness">) {
    this.#clock = clock;
    this.#replica = replica;
    this.#offsets = [clock.wallMs() - clock.monotonicMs()];
  }

  /** The lease clock counts too, because the wall time can be set back. */
  get lagMs(): number {
    const { machine, time } = this.#replica;
    const { currentLeaseMs, currentWallMs } = machine.progress;
    const wallMs = Math.max(time.wallMs, this.#clock.monotonicMs() + Math.max(...this.#offsets));
    return Math.max(0, time.leaseMs - currentLeaseMs, wallMs - currentWallMs);
  }

  /** Whether this machine's clock is before the noted moment. Then `lagMs` lacks the time in which no server ran. */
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
