import type { Timings } from "../config/config.ts";
import type { Clock, Timer } from "../env/clock.ts";
import { coalescedMs } from "../env/tasks/coalescing.ts";

/** A node begins to rest after this many ticks in which it was not woken. */
const restAfterTicks = 50;
/** A timer that is late by more than this many ticks shows that the process may have been suspended. */
const lateTicksMax = 2;
/** A resting follower runs its ticks at the first message after this part of `restTicks`. */
const earliestPart = 0.75;

export interface TickerOptions {
  readonly clock: Clock;
  readonly tickMs: number;
  /** While the node rests, it wakes once for this many ticks. */
  readonly restTicks: number;
  /** Whether a write or a read is under way. Its time is measured in ticks, so it must not get those that passed before. */
  readonly isBusy: () => boolean;
  /** Whether a leader's heartbeat arrives once in `restTicks`. */
  readonly expectsHeartbeats: () => boolean;
  /** Called first at each wake, with the ms by which it is late. */
  readonly woke: (lateMs: number) => void;
  /** Called if the process may have been suspended, with the ticks since the last wake. */
  readonly overslept: (ticks: number) => void;
  readonly tick: (count: number) => void;
}

/**
 * A resting node wakes once for each heartbeat. Its ticks then come in groups, so a follower may count some that passed
 * before the last heartbeat. The groups are kept so small that this cannot start an election.
 */
export function restTicksOf({ tickMs, heartbeatMs, electionMinMs }: Timings): number {
  return Math.max(1, Math.floor(Math.min(heartbeatMs, (electionMinMs - heartbeatMs) / 4) / tickMs));
}

/**
 * Makes the ticks of a node. Waking a process costs more than the work of an idle tick, so a node with little to do
 * rests: it wakes less often, and runs several ticks each time. Requests that end between two wakes do not end the rest.
 *
 * A resting follower is woken by heartbeats anyway, and runs its ticks then. Its timer fires only if a heartbeat is
 * missing, and ends the rest, so that an election is timed by single ticks.
 */
export class Ticker {
  readonly #options: TickerOptions;
  #timer: Timer | undefined;
  #isStopped = false;
  #tickedAtMs = 0;
  #heardAtMs = 0;
  /** After how many ticks the timer fires. */
  #stride = 1;
  #idleTicks = 0;
  /** The delay of the timers during the leader's silence that has not become a tick yet. */
  #lateMs = 0;
  /** If the last wake found the node busy: the ticks that it has postponed for that. */
  #postponedTicks: number | undefined;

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

  /** Call this before Raft gets a message of the leader. */
  heardLeader(): void {
    const { clock, tickMs, restTicks, isBusy, woke, tick } = this.#options;
    this.#heardAtMs = clock.monotonicMs();
    if (!this.#awaitsHeartbeat) return;
    const passedTicks = (this.#heardAtMs - this.#tickedAtMs) / tickMs;
    if (passedTicks < earliestPart * restTicks || passedTicks >= this.#stride || isBusy()) return;
    woke(0);
    this.#sleep();
    tick(Math.floor(passedTicks));
  }

  stop(): void {
    this.#isStopped = true;
    this.#timer?.cancel();
  }

  get #awaitsHeartbeat(): boolean {
    return this.#stride > this.#options.restTicks;
  }

  #sleep(): void {
    const { clock, tickMs, restTicks, expectsHeartbeats } = this.#options;
    this.#timer?.cancel();
    if (this.#idleTicks < restAfterTicks || this.#postponedTicks !== undefined) this.#stride = 1;
    else this.#stride = restTicks > 1 && expectsHeartbeats() ? 2 * restTicks : restTicks;
    this.#tickedAtMs = clock.monotonicMs();
    const sleepMs = this.#stride * tickMs;
    const isPeriodic = this.isResting && !this.#awaitsHeartbeat;
    this.#timer = clock.after(isPeriodic ? coalescedMs(clock, sleepMs) : sleepMs, this.#wake);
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
    const { clock, tickMs, restTicks, expectsHeartbeats, tick } = this.#options;
    const silentTicks = Math.floor((clock.monotonicMs() - this.#heardAtMs) / tickMs);
    const isSilence = silentTicks > restTicks + lateTicksMax && expectsHeartbeats();
    // A follower's work has come with the leader's messages, so it is as old as the silence, and gets all its ticks.
    const isBusy = !isSilence && this.#options.isBusy();
    if (isBusy && this.#postponedTicks !== undefined) this.#idleTicks = 0;
    // Run only one tick if work arrived during the sleep, or that work would seem to have taken the whole sleep.
    let dueTicks = this.#idleTicks === 0 ? 1 : this.#stride + (this.#postponedTicks ?? 0);
    if (this.#awaitsHeartbeat) dueTicks = Math.max(1, Math.min(dueTicks, silentTicks));
    if (isSilence && this.#stride === 1) dueTicks += this.#takeLateTicks();
    const count = isBusy ? 1 : dueTicks;
    this.#postponedTicks = isBusy ? dueTicks - count : undefined;
    this.#idleTicks += count;
    if (isSilence) this.#idleTicks = 0;
    this.#sleep();
    tick(count);
  }

  /** On a busy machine each timer is late, which would add up to a later election. A suspension counts as one group. */
  #takeLateTicks(): number {
    const { clock, tickMs, restTicks } = this.#options;
    const lateMs = this.#lateMs + Math.max(0, clock.monotonicMs() - this.#tickedAtMs - tickMs);
    this.#lateMs = lateMs % tickMs;
    return Math.min(restTicks - 1, Math.floor(lateMs / tickMs));
  }
}
