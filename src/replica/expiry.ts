import { expireCommand } from "../kv/command.ts";
import type { Result } from "../kv/result.ts";
import { expireCountMax } from "../kv/state-limits.ts";
import type { StateMachine } from "../kv/state-machine.ts";
import type { ClusterTime } from "./cluster-time.ts";
import type { Driver } from "./driver.ts";

/** A command `expire` looks at this many leases and keys, unless there is a backlog. That takes about a millisecond. */
const usualCount = 256;
/**
 * With a backlog, a command looks at this many leases and keys for each millisecond since the command before. So the speed
 * of expiry does not depend on how long the disks take for a commit.
 */
const backlogCountPerMs = 80;

export interface ExpiryOptions {
  readonly machine: Pick<StateMachine, "leases" | "firstExpiryMs">;
  readonly driver: Pick<Driver, "start" | "schedule">;
  readonly time: Pick<ClusterTime, "prepare" | "nextStampMs" | "preparedMs" | "preparedWallMs">;
}

/**
 * Proposes the command `expire` when a lease or a key is due. Only a leader does this. The command names no lease and no
 * key: the state machine finds them at the command's place in the log. So a late or needless command ends nothing early.
 */
export class Expiry {
  readonly #options: ExpiryOptions;
  /** The log indexes of the commands that this leader has proposed and not yet applied, in order. */
  #pending: number[] = [];
  /** The lease time of the last command, in ms. */
  #proposedMs = 0;
  /** Whether the last applied command has left due leases or keys. Then only one command is under way at a time. */
  #hasBacklog = false;

  constructor(options: ExpiryOptions) {
    this.#options = options;
  }

  /** Called in each turn of the event loop in which the driver runs, so at least once in each of its ticks. */
  turnBegins(): void {
    const { machine, time } = this.#options;
    const isEmpty = machine.leases.size === 0 && machine.firstExpiryMs === Number.POSITIVE_INFINITY;
    if (!isEmpty && this.#pending.length === 0 && time.prepare()) this.proposeIfDue();
  }

  /**
   * Call this after `ClusterTime.prepare` and before a client's command is proposed. Then that command finds no lease and no
   * key whose time is over, unless too many are due at once.
   */
  proposeIfDue(): void {
    const { machine, driver, time } = this.#options;
    const { preparedMs, preparedWallMs } = time;
    const deadlineMs = machine.leases.first?.deadlineMs ?? Number.POSITIVE_INFINITY;
    if (deadlineMs > preparedMs && machine.firstExpiryMs > preparedWallMs) return;
    const passedMs = preparedMs - this.#proposedMs;
    if (passedMs === 0 || (this.#hasBacklog && this.#pending.length > 0)) return;
    const count = this.#hasBacklog ? Math.min(passedMs * backlogCountPerMs, expireCountMax) : usualCount;
    const started = driver.start(expireCommand(time.nextStampMs(), preparedWallMs, count));
    // Also after a refusal, so that the next turn does not try again at once.
    this.#proposedMs = preparedMs;
    if (started.ok) this.#pending.push(started.index);
  }

  /** Called with the result of each applied command. */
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
