import type { Timings } from "../config/config.ts";
import type { Clock, Timer } from "../env/clock.ts";

/** A node begins to rest after this many ticks in which it was not woken. */
const restAfterTicks = 50;
/** A timer that is late by more than this many ticks shows that the process may have been suspended. */
const lateTicksMax = 2;

export interface TickerOptions {
  readonly clock: Clock;
  readonly tickMs: number;
  /** While the node rests, it wakes once for this many ticks. */
  readonly restTicks: number;
  /** Called first at each wake, with the ms by which it is late. */
  readonly woke: (lateMs: number) => void;
  /** Called if the process may have been suspended, with the ticks since the last wake. */
  readonly overslept: (ticks: number) => void;
  readonly tick: () => void;
}

/**
 * A resting node wakes once for each heartbeat. Its ticks then come in groups, so a follower may count some that passed
 * before the last heartbeat. The groups are kept so small that this cannot start an election.
 */
export function restTicksOf({ tickMs, heartbeatMs, electionMinMs }: Timings): number {
  return Math.max(1, Math.floor(Math.min(heartbeatMs, (electionMinMs - heartbeatMs) / 4) / tickMs));
}

/**
 * Makes the ticks of a node. Waking a process costs more than the work of an idle tick, so a node that has nothing to do
 * rests: it wakes less often, and runs several ticks each time.
 */
export class Ticker {
  readonly #options: TickerOptions;
  #timer: Timer | undefined;
  #isStopped = false;
  #tickedAtMs = 0;
  /** How many ticks the next wake runs. */
  #stride = 1;
  #idleTicks = 0;

  constructor(options: TickerOptions) {
    this.#options = options;
    this.#sleep();
  }

  /**
   * The last time at which this process was certainly running (monotonic clock, in ms). Normally returns the current time.
   * If the timer is late, the process may have been suspended. In that case, returns the time of the last tick.
   */
  get workedAtMs(): number {
    const { clock, tickMs } = this.#options;
    const nowMs = clock.monotonicMs();
    return nowMs - this.#tickedAtMs > (this.#stride + lateTicksMax) * tickMs ? this.#tickedAtMs : nowMs;
  }

  get isResting(): boolean {
    return this.#stride > 1;
  }

  /** Ends or delays a rest, because something is under way that needs each tick in time. */
  wake(): void {
    this.#idleTicks = 0;
    if (this.#stride === 1 || this.#isStopped) return;
    // Restart the timer with a shorter delay, unless it is already due: only a late timer reveals that the process was
    // suspended.
    const { clock, tickMs } = this.#options;
    const isDue = clock.monotonicMs() - this.#tickedAtMs >= this.#stride * tickMs;
    if (!isDue) this.#sleep();
  }

  stop(): void {
    this.#isStopped = true;
    this.#timer?.cancel();
  }

  #sleep(): void {
    const { clock, tickMs, restTicks } = this.#options;
    this.#timer?.cancel();
    this.#stride = this.#idleTicks < restAfterTicks ? 1 : restTicks;
    this.#tickedAtMs = clock.monotonicMs();
    this.#timer = clock.after(this.#stride * tickMs, this.#wake);
  }

  /**
   * After a suspension, a heartbeat may be waiting unread in a socket. So a very late tick waits until the event loop has
   * read the sockets. Otherwise it could start a needless election.
   */
  readonly #wake = (): void => {
    const { clock, tickMs, woke, overslept } = this.#options;
    this.#timer = undefined;
    const passedMs = clock.monotonicMs() - this.#tickedAtMs;
    woke(Math.max(0, passedMs - this.#stride * tickMs));
    const passedTicks = Math.floor(passedMs / tickMs);
    if (passedTicks < this.#stride + lateTicksMax) return this.#tick();
    overslept(passedTicks);
    clock.soon(() => clock.soon(() => this.#tick()));
  };

  /** Runs the ticks that were planned, even if more are overdue. */
  #tick(): void {
    if (this.#isStopped) return;
    // Run only one tick if work arrived during the idle sleep, or that work would seem to have taken the whole sleep.
    const count = this.#idleTicks === 0 ? 1 : this.#stride;
    this.#idleTicks += count;
    this.#sleep();
    for (let done = 0; done < count && !this.#isStopped; done++) this.#options.tick();
  }
}
