import { expireCommand } from "../kv/command.ts";
import type { Result } from "../kv/result.ts";
import { expireCountMax } from "../kv/state-limits.ts";
import type { StateMachine } from "../kv/state-machine.ts";
import type { ClusterTime } from "./cluster-time.ts";
import type { Driver } from "./driver.ts";

/** The most leases and keys that one `expire` command processes while expiry keeps up. That takes about a millisecond. */
const usualCount = 256;
/**
 * The rate at which a backlog of expired leases and keys is deleted, per ms. Each `expire` command is sized by the time
 * since the previous one, so slow commits do not lower the rate.
 */
const backlogCountPerMs = 80;
/**
 * Controls how expiry speeds up when keys expire faster than they are deleted. Once deletion has fallen a further 2 *
 * `delayStepMs` behind, `expire` commands get their maximum size. Each additional `delayStepMs` allows one more command in
 * flight, which also slows down the clients' writes.
 */
const delayStepMs = 1_000;
/** The most `expire` commands of maximum size in flight. A client's write queued behind this many waits about 250 ms. */
const urgentCommandsMax = 16;

export interface ExpiryOptions {
  readonly machine: Pick<StateMachine, "leases" | "firstExpiryMs">;
  readonly driver: Pick<Driver, "start" | "schedule">;
  readonly time: Pick<ClusterTime, "prepare" | "nextStampMs" | "preparedMs" | "preparedWallMs">;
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
   * The smallest lag of deletion behind the deadlines, in ms, since the current backlog began. Expiry speeds up only when
   * the lag grows beyond this baseline, so a long but shrinking lag after an outage does not slow clients down.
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
    if (!isEmpty && this.#pending.length === 0 && time.prepare()) this.proposeIfDue();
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
