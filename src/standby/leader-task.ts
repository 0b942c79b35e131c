import { ServiceError } from "../api/service-error.ts";
import { Backoff } from "../env/tasks/backoff.ts";
import { Scope, Task } from "../env/tasks/scope.ts";
import type { Trouble } from "../lib/standby-status.ts";
import type { RoleRecord } from "../wire/standby/role-record.ts";
import { changeRole, notLeading, type StandbyHost } from "./host.ts";
import type { Reachability } from "./reachability.ts";
import { SourceError } from "./source.ts";

/** A source is reported as unreachable only after this time, so that an election or a reconnect raises no alert. */
const unreachableAfterMs = 3_000;
const [pauseMsMin, pauseMsMax] = [20, 2_000];
/**
 * The longest pause between retries after a halt. A halt lasts until a person acts, and each retry costs the source work.
 */
export const haltedPauseMsMax = 5_000;

/** The leader's work concerning the other cluster during one epoch. The task repeats `step` until its scope is closed. */
export abstract class LeaderTask {
  readonly epoch: number;
  /** The scope closes when the leadership or the epoch ends. */
  readonly scope: Scope;
  /** This host refuses all proposals after the scope has closed. */
  protected readonly host: StandbyHost;
  protected readonly reachability: Reachability;
  readonly #backoff = new Backoff(pauseMsMin, pauseMsMax);
  #failingSinceMs: number | undefined;

  constructor(host: StandbyHost, reachability: Reachability) {
    this.scope = new Scope(host.scope);
    const propose: StandbyHost["propose"] = (command) =>
      this.scope.isClosed ? Promise.reject(notLeading()) : host.propose(command);
    this.host = { ...host, propose };
    this.reachability = reachability;
    this.epoch = host.replica.machine.role.epoch;
  }

  /** Warnings for the operator that only the leader knows, because they are not replicated. */
  get warnings(): readonly string[] {
    return [];
  }

  start(): void {
    new Task(this.scope, () => this.#attempt()).run();
  }

  protected get record(): RoleRecord {
    return this.host.replica.machine.role;
  }

  /** Resolves with the pause before the next step, in ms. */
  protected abstract step(): Promise<number>;

  /** Like `changeRole`, but does nothing once this task's epoch or leadership has ended. */
  protected change(change: (record: RoleRecord) => Partial<RoleRecord> | undefined): Promise<void> {
    return changeRole(this.host, (record) =>
      this.scope.isClosed || record.epoch !== this.epoch ? undefined : change(record),
    );
  }

  /** Commits the error to the role record, so that every member reports it. */
  protected report(trouble: Trouble | undefined): Promise<void> {
    return this.change((record) => (isSameTrouble(record.trouble, trouble) ? undefined : { trouble }));
  }

  protected succeeded(): void {
    this.reachability.reached();
    this.#failingSinceMs = undefined;
    this.#backoff.reset();
  }

  /**
   * Transfers the leadership if another voter reaches the other cluster and this member does not. Resolves with true if so.
   */
  protected transferIfCutOff(): Promise<boolean> {
    const { other } = this.record;
    if (other === undefined) return Promise.resolve(false);
    return this.reachability.transferIfCutOff(other.clusterId, this.scope);
  }

  async #attempt(): Promise<number> {
    const beganMs = this.scope.clock.monotonicMs();
    try {
      return await this.step();
    } catch (error) {
      if (error instanceof SourceError) await this.#failed(error.trouble, beganMs).catch(ignoreRefusal);
      else ignoreRefusal(error);
      const isHalted = error instanceof SourceError && error.trouble.kind !== "unreachable";
      return this.#backoff.next(isHalted ? haltedPauseMsMax : pauseMsMax);
    }
  }

  async #failed(trouble: Trouble, beganMs: number): Promise<void> {
    const nowMs = this.host.env.clock.monotonicMs();
    // Do not count from the start of the step alone: a feed may have worked for days before it failed.
    this.#failingSinceMs ??= Math.max(beganMs, nowMs - unreachableAfterMs / 2);
    if (trouble.kind === "unreachable") {
      if (nowMs - this.#failingSinceMs < unreachableAfterMs) return;
      // Do not wait for the other members' probes, because this member's own link may come back first.
      void this.transferIfCutOff();
    }
    // A halt ends a promotion and turns clients away, so a fault of this member alone must not be reported as a halt.
    else if (trouble.kind === "halted" && (await this.transferIfCutOff())) return;
    await this.report(trouble);
  }
}

/** Compares two errors. The text of an unreachable source is ignored, because it varies with the last server tried. */
export function isSameTrouble(one: Trouble | undefined, other: Trouble | undefined): boolean {
  return one?.kind === other?.kind && (one?.kind === "unreachable" || one?.text === other?.text);
}

/** Swallows a ServiceError, which only means that this member has lost its leadership or is busy. */
function ignoreRefusal(error: unknown): void {
  if (!(error instanceof ServiceError)) throw error;
}
