import type { Result } from "../kv/result.ts";
import { expireCommand } from "../wire/command.ts";
import { expireCountMax } from "../wire/state-limits.ts";
import type { ClusterTime } from "./cluster-time.ts";
import type { UsedParts } from "./member-parts.ts";

/**
 * One `expire` command normally deletes at most this many expired leases and keys, which takes about 1 ms. If more have
 * expired, the following commands may be larger, until the leader has caught up.
 */
const usualCount = 256;
/**
 * The target number of expired leases and keys that the leader deletes per ms while it has a backlog of them. For example,
 * if the last `expire` command was proposed 10 ms ago, the next one may delete 400. The rate must stay well below what the
 * nodes can apply. Otherwise each command takes longer than the last, and the next one is larger still.
 */
const backlogCountPerMs = 40;
/**
 * Clients' commands wait behind `expire` commands in the log. So for this many ms after a client's command, the leader keeps
 * `expire` commands at `usualCount` keys, unless the backlog of expired keys grows.
 */
const sharedMs = 1_000;
/**
 * Controls how the leader speeds up when clients keep adding keys that expire faster than it deletes them. It watches the
 * delay between a key's expiry and its deletion. If that delay has grown by 2 steps of this many ms, the leader keeps one
 * `expire` command of maximum size in flight. Each further step adds one more command. These commands slow down the clients'
 * writes.
 */
const delayStepMs = 1_000;
/**
 * When the leader is behind with deleting expired keys, it proposes up to this many `expire` commands without waiting for
 * their results. Applying that many commands of the maximum size takes about 250 ms.
 */
const urgentCommandsMax = 16;
/** While commands take longer than this to be applied, the leader proposes an `expire` command this often. */
const slowApplyMs = 1_000;

interface Neighbours extends UsedParts<"machine" | "driver"> {
  readonly time: ClusterTime;
}

/**
 * On the leader, proposes an `expire` command when a lease or a key has reached its deadline. The command names no leases
 * or keys: the state machine finds the expired ones when it applies the command. So a late or redundant command removes
 * nothing early.
 */
export class Expiry {
  readonly #replica: Neighbours;
  /** The log indexes of the `expire` commands that this leader has proposed and not yet applied, in order. */
  #pending: number[] = [];
  /** When this leader last proposed an `expire` command, in ms on the cluster's lease clock. */
  #proposedMs = 0;
  /** Whether the last `expire` command left expired leases or keys behind. */
  #hasBacklog = false;
  /**
   * The shortest delay, in ms, between the expiry of a key or lease and its deletion, since the current backlog began. The
   * leader speeds up the deletion only when the delay grows well above this value, because faster deletion slows down
   * clients.
   */
  #leastDelayMs = 0;
  /** The machine's `expiringCount` and `freedCount` when the current backlog began. */
  #countsBefore = { added: 0, freed: 0 };
  /** The index of the last applied `expire` command. */
  #appliedIndex = 0;
  /** The last time, on the lease clock, at which other commands were applied between two `expire` commands of a backlog. */
  #sharedAtMs = Number.NEGATIVE_INFINITY;
  /**
   * The lease time of the last client command (`#lastCommandMs`), and of the last one that was proposed with all earlier
   * ones already applied (`#busySinceMs`).
   */
  #lastCommandMs = 0;
  #busySinceMs = 0;

  constructor(replica: Neighbours) {
    this.#replica = replica;
  }

  /**
   * If a lease or key has expired, proposes an `expire` command, unless one is already pending. Called each time the Raft
   * driver runs.
   */
  iterationBegins(): void {
    const { machine, time } = this.#replica;
    const isEmpty = machine.leases.size === 0 && machine.firstExpiryMs === Number.POSITIVE_INFINITY;
    // Check `time.isRunning` before calling `time.prepare()`, to avoid an endless loop. While the clock that expires leases
    // is paused, each `prepare` proposes a time correction, and each proposal makes the Raft driver call this method again.
    if (!isEmpty && this.#pending.length === 0 && time.isRunning && time.prepare()) this.proposeIfDue();
  }

  /**
   * Proposes an `expire` command every `slowApplyMs` while applying is slow, in case something has expired. The leader
   * learns deadlines only by applying commands, which can take seconds on slow disks.
   */
  tick(): void {
    const { machine, time } = this.#replica;
    const isUnsure =
      machine.clockMs < this.#lastCommandMs || (this.#pending.length > 0 && this.#delayMs >= 0);
    if (!isUnsure || this.#hasBacklog) return;
    if (machine.role.role !== "primary") return;
    const sinceMs = Math.max(machine.clockMs, this.#busySinceMs, this.#proposedMs);
    if (time.preparedMs - sinceMs >= slowApplyMs && time.isRunning && time.prepare())
      this.#propose(usualCount);
  }

  /** Called when a client's command has been proposed. */
  commandProposed(): void {
    const { machine, time } = this.#replica;
    if (machine.clockMs >= this.#lastCommandMs) this.#busySinceMs = time.preparedMs;
    this.#lastCommandMs = time.preparedMs;
  }

  /**
   * Proposes an `expire` command if a lease or key has expired. Call this after `ClusterTime.prepare`, and before proposing
   * a client's command. `expire` then comes first in the log, so the client's command seldom meets anything overdue.
   */
  proposeIfDue(): void {
    const delayMs = this.#delayMs;
    const passedMs = this.#replica.time.preparedMs - this.#proposedMs;
    if (delayMs < 0 || passedMs === 0) return;
    this.#leastDelayMs = this.#hasBacklog ? Math.min(this.#leastDelayMs, delayMs) : delayMs;
    const { expiringCount, freedCount } = this.#replica.machine;
    if (!this.#hasBacklog) {
      this.#countsBefore = { added: expiringCount, freed: freedCount };
      return this.#propose(usualCount);
    }
    // Speed up only if new expiring keys keep arriving. Otherwise the backlog drains at any pace, however late its keys are.
    const isFed = 2 * (expiringCount - this.#countsBefore.added) > freedCount - this.#countsBefore.freed;
    const steps = isFed ? Math.floor((delayMs - this.#leastDelayMs) / delayStepMs) : 0;
    const urgent = Math.min(steps - 1, urgentCommandsMax);
    for (let sent = this.#pending.length; sent < urgent; sent++) this.#propose(expireCountMax);
    const isShared = this.#replica.time.preparedMs - this.#sharedAtMs < sharedMs;
    const countMax = isShared && !isFed ? usualCount : expireCountMax;
    if (this.#pending.length === 0) this.#propose(Math.min(passedMs * backlogCountPerMs, countMax));
  }

  /** Whether a lease or key expires within this many ms. Call it on a leader, after `iterationBegins`. */
  isDueWithin(ms: number): boolean {
    return this.#delayMs > -ms;
  }

  /** For how long the first lease or key has been expired. Negative if it has time left. */
  get #delayMs(): number {
    const { machine, time } = this.#replica;
    if (machine.role.role !== "primary") return Number.NEGATIVE_INFINITY;
    const deadlineMs = machine.leases.first?.deadlineMs ?? Number.POSITIVE_INFINITY;
    return Math.max(time.preparedMs - deadlineMs, time.preparedWallMs - machine.firstExpiryMs);
  }

  #propose(count: number): void {
    const { driver, time } = this.#replica;
    const started = driver.propose(expireCommand(time.nextStampMs(), time.preparedWallMs, count));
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
    if (this.#hasBacklog && index > this.#appliedIndex + 1) this.#sharedAtMs = this.#replica.time.preparedMs;
    this.#appliedIndex = index;
    this.#hasBacklog = result.payload[0] === 1;
    if (this.#hasBacklog) this.#replica.driver.schedule();
  }

  lostLeadership(): void {
    this.#pending = [];
    this.#proposedMs = 0;
    this.#lastCommandMs = 0;
    this.#busySinceMs = 0;
    this.#hasBacklog = false;
  }
}
