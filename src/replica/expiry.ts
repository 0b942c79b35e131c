import { expireCommand } from "../kv/command.ts";
import type { Result } from "../kv/result.ts";
import { expireCountMax } from "../kv/state-limits.ts";
import type { StateMachine } from "../kv/state-machine.ts";
import type { ClusterTime } from "./cluster-time.ts";
import type { Driver } from "./driver.ts";

/** Without a backlog, one `expire` command processes at most this many leases and keys. That takes about a millisecond. */
const usualCount = 256;
/**
 * How many expired leases and keys the leader deletes per ms while it has a backlog. The size of an `expire` command grows
 * with the time since the previous one, so slow commits do not lower this rate.
 */
const backlogCountPerMs = 80;
/**
 * The leader deletes expired keys faster when it falls behind. If the delay from expiry to deletion has grown by 2 of these
 * steps, the leader keeps 1 full-size `expire` command in flight; at 3 steps it keeps 2, and so on. These commands also slow
 * down the clients' writes.
 */
const delayStepMs = 1_000;
/** The most `expire` commands in flight during a backlog. Applying this many full-size commands takes about 250 ms. */
const urgentCommandsMax = 16;

export interface ExpiryOptions {
  readonly machine: Pick<StateMachine, "leases" | "firstExpiryMs">;
  readonly driver: Pick<Driver, "start" | "schedule">;
  readonly time: Pick<ClusterTime, "isRunning" | "prepare" | "nextStampMs" | "preparedMs" | "preparedWallMs">;
}

/**
 * On the leader, proposes an `expire` command when a lease or a key has reached its deadline. The command names no leases
 * or keys: the state machine finds the expired ones when it applies the command. So a late or redundant command removes
 * nothing early.
 */
export class Expiry {
  readonly #options: ExpiryOptions;
  /** The log indexes of the `expire` commands that this leader has proposed and not yet applied, in order. */
  #pending: number[] = [];
  /** When this leader last proposed an `expire` command, in ms on the cluster's lease clock. */
  #proposedMs = 0;
  /** Whether the last `expire` command left expired leases or keys behind. */
  #hasBacklog = false;
  /**
   * The smallest delay from expiry to deletion since the current backlog began, in ms. The leader speeds up its deletions
   * only when the delay grows above this baseline. So a large but shrinking backlog does not slow clients down.
   */
  #leastDelayMs = 0;

  constructor(options: ExpiryOptions) {
    this.#options = options;
  }

  /**
   * Proposes an `expire` command if one is due and none is pending. Called on each run of the driver, at least once a
   * tick.
   */
  turnBegins(): void {
    const { machine, time } = this.#options;
    const isEmpty = machine.leases.size === 0 && machine.firstExpiryMs === Number.POSITIVE_INFINITY;
    // While the lease clock is paused, `prepare` would propose a command, which triggers this method again. Check
    // `isRunning` first to avoid that endless loop.
    if (!isEmpty && this.#pending.length === 0 && time.isRunning && time.prepare()) this.proposeIfDue();
  }

  /**
   * Proposes an `expire` command if a deadline has passed. Call after `ClusterTime.prepare` and before proposing a
   * client's command, so that the client sees no expired lease or key (unless there is a backlog).
   */
  proposeIfDue(): void {
    const { machine, time } = this.#options;
    const { preparedMs, preparedWallMs } = time;
    const deadlineMs = machine.leases.first?.deadlineMs ?? Number.POSITIVE_INFINITY;
    const delayMs = Math.max(preparedMs - deadlineMs, preparedWallMs - machine.firstExpiryMs);
    const passedMs = preparedMs - this.#proposedMs;
    if (delayMs < 0 || passedMs === 0) return;
    this.#leastDelayMs = this.#hasBacklog ? Math.min(this.#leastDelayMs, delayMs) : delayMs;
    if (!this.#hasBacklog) return this.#propose(usualCount);
    const urgent = Math.min(Math.floor((delayMs - this.#leastDelayMs) / delayStepMs) - 1, urgentCommandsMax);
    for (let sent = this.#pending.length; sent < urgent; sent++) this.#propose(expireCountMax);
    if (this.#pending.length === 0) this.#propose(Math.min(passedMs * backlogCountPerMs, expireCountMax));
  }

  #propose(count: number): void {
    const { driver, time } = this.#options;
    const started = driver.start(expireCommand(time.nextStampMs(), time.preparedWallMs, count));
    if (!started.ok) return;
    this.#proposedMs = time.preparedMs;
    this.#pending.push(started.index);
  }

  /**
   * Called for each applied command. After an `expire` command of this node, notes whether expired keys or leases remain.
   */
  applied(index: number, result: Result): void {
    if (this.#pending.length === 0 || index < this.#pending[0]!) return;
    this.#pending.shift();
    this.#hasBacklog = result.payload[0] === 1;
    if (this.#hasBacklog) this.#options.driver.schedule();
  }

  lostLeadership(): void {
    this.#pending = [];
    this.#proposedMs = 0;
    this.#hasBacklog = false;
  }
}
