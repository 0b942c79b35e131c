import { expireCommand } from "../kv/command.ts";
import type { Result } from "../kv/result.ts";
import { expireCountMax } from "../kv/state-limits.ts";
import type { StateMachine } from "../kv/state-machine.ts";
import type { ClusterTime } from "./cluster-time.ts";
import type { Driver } from "./driver.ts";

/** Without a backlog, one `expire` command processes at most this many leases and keys. That takes about a millisecond. */
const usualCount = 256;
/**
 * The rate at which a backlog of expired leases and keys is deleted, per ms. Each `expire` command is sized by the time
 * since the previous one, so slow commits do not lower the rate.
 */
const backlogCountPerMs = 80;
/**
 * Clients can put keys faster than that. So when the delay of expiry has grown by two of these steps (ms), the commands
 * get their largest size. Each further step allows one more command in flight, which slows the clients down.
 */
const delayStepMs = 1_000;
/** At most this many of the largest commands are in flight. A write behind them waits for about a quarter of a second. */
const urgentCommandsMax = 16;

export interface ExpiryOptions {
  readonly machine: Pick<StateMachine, "leases" | "firstExpiryMs">;
  readonly driver: Pick<Driver, "start" | "schedule">;
  readonly time: Pick<ClusterTime, "prepare" | "nextStampMs" | "preparedMs" | "preparedWallMs">;
}

/**
 * On the leader, proposes an `expire` command when a lease or a key has reached its deadline. The command lists neither:
 * the state machine decides what has expired when it applies the command. So a late or redundant one removes nothing
 * early.
 */
export class Expiry {
  readonly #options: ExpiryOptions;
  /** The log indexes of the `expire` commands that this leader has proposed and not yet applied, in order. */
  #pending: number[] = [];
  /** When this leader last proposed an `expire` command, in ms on the cluster's lease clock. */
  #proposedMs = 0;
  /** Whether the last `expire` command left expired leases or keys behind. */
  #hasBacklog = false;
  /** The shortest delay of expiry since the backlog began, in ms. After an outage the delay is long, but it shrinks. */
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
    if (!isEmpty && this.#pending.length === 0 && time.prepare()) this.proposeIfDue();
  }

  /**
   * Proposes an `expire` command if a deadline has passed. Call after `ClusterTime.prepare` and before proposing a
   * client's command, so that this command sees no expired lease or key (unless there is a backlog).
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
   * Called for each applied command. If it is a pending `expire` command, reads from its result whether a backlog
   * remains.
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
