import { expireCommand } from "../kv/command.ts";
import type { Result } from "../kv/result.ts";
import { expireCountMax } from "../kv/state-limits.ts";
import type { StateMachine } from "../kv/state-machine.ts";
import type { ClusterTime } from "./cluster-time.ts";
import type { Driver } from "./driver.ts";

/**
 * One `expire` command normally processes at most this many leases and keys, which takes about a millisecond. This limit
 * does not apply if the previous command left expired ones behind.
 */
const usualCount = 256;
/**
 * When expired leases and keys pile up, the leader deletes this many per ms. If commits are slow, it keeps this rate by
 * deleting more with each `expire` command.
 */
const backlogCountPerMs = 80;
/**
 * When the leader falls behind with deleting expired keys, the delay from expiry to deletion grows. The leader then keeps
 * more full-size `expire` commands in flight: 1 if the delay has grown by `2 * delayStepMs`, 2 at `3 * delayStepMs`, and so
 * on. These commands also slow down the clients' writes.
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
   * When many keys expire at once, the leader deletes them late. This is the smallest delay since it fell behind, in ms. The
   * leader deletes faster only if the delay grows above this value. So a shrinking backlog does not slow clients down.
   */
  #leastDelayMs = 0;

  constructor(options: ExpiryOptions) {
    this.#options = options;
  }

  /**
   * If a lease or key has expired, proposes an `expire` command, unless one is already pending. Called each time the Raft
   * driver runs, at least once per tick.
   */
  turnBegins(): void {
    const { machine, time } = this.#options;
    const isEmpty = machine.leases.size === 0 && machine.firstExpiryMs === Number.POSITIVE_INFINITY;
    // Check `isRunning` before `prepare`, to avoid an endless loop. While the cluster's lease clock is paused, `prepare`
    // would propose a command. That proposal would make the driver call this method again.
    if (!isEmpty && this.#pending.length === 0 && time.isRunning && time.prepare()) this.proposeIfDue();
  }

  /**
   * Proposes an `expire` command if a lease or key has expired. Call after `ClusterTime.prepare` and before proposing a
   * client's command. That command then sees no expired lease or key, unless the cluster is behind with removing them.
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
