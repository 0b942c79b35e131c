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
 * If keys expire faster than the leader deletes them, the delay between expiry and deletion grows. Once the delay has grown
 * by twice this many ms, the leader proposes `expire` commands of the maximum size. Each further step of this many ms
 * allows one more such command in flight, which also slows down the clients' writes.
 */
const delayStepMs = 1_000;
/** At most this many full-size `expire` commands are in flight. Together they delay a client's write by about 250 ms. */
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
   * The smallest delay since the current backlog began, in ms. The delay says how long the oldest expired lease or key has
   * waited for its deletion. The leader deletes faster only when the delay grows beyond this value, so a long but shrinking
   * delay after an outage does not slow clients down.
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
    // Skip a paused lease clock: `prepare` would propose a command, which would run the driver again, without end.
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
   * Called for each applied command. If it is an `expire` command that this node has proposed, its result says whether more
   * is left to expire.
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
