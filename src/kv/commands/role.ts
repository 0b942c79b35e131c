import { emptyBytes } from "../../lib/bytes.ts";
import type { RoleCommand } from "../../wire/commands/role.ts";
import type { RoleRecord } from "../../wire/standby/role-record.ts";
import { type Execution, type Steps, writtenAtOnceMax } from "../execution.ts";
import { revisionsAhead } from "../history/restored-revision.ts";
import { partKey } from "../keys.ts";
import { noDeadlineMs } from "../lease/lease-rows.ts";
import type { Result } from "../result.ts";
import { dropParts } from "../standby/follow-execution.ts";
import { noProgress } from "../standby/progress.ts";
import type { State } from "../state.ts";
import { raiseCompactRevision } from "./compact.ts";

export class RoleExecution implements Execution {
  readonly readBytes = 0;
  readonly finishSteps = 0;
  readonly isLarge: boolean;
  readonly #state: State;
  readonly #command: RoleCommand;
  readonly #isNext: boolean;
  /** The leases that get their full time to live. */
  readonly #restarted: "all" | "inherited" | "none";

  constructor(state: State, command: RoleCommand) {
    this.#state = state;
    this.#command = command;
    this.#isNext = command.record.version === state.role.version + 1;
    this.#restarted = this.#isNext ? restartedLeases(state.role, command.record) : "none";
    // Treat a forced promotion as a large command, so that watchers read the store and notice the jump of the revision.
    this.isLarge = command.isForced || (this.#restarted !== "none" && state.leases.size > writtenAtOnceMax);
  }

  step(): boolean {
    return true;
  }

  *finish(): Steps<Result> {
    const state = this.#state;
    const { record, isForced } = this.#command;
    if (!this.#isNext) return { status: "OK", revision: state.revision, payload: emptyBytes };
    if (this.#restarted !== "none")
      for (const { id, deadlineMs } of state.leases.all()) {
        if (this.#restarted === "all" || deadlineMs === noDeadlineMs)
          state.leases.renew(id, state.clockMs, state.revision);
        yield;
      }
    if (record.epoch !== state.role.epoch) dropParts(state);
    // When a primary is fenced, record that its data is up to date as of now.
    if (record.role === "fenced" && state.role.role === "primary")
      state.progress = {
        ...noProgress,
        currentLeaseMs: state.clockMs,
        currentWallMs: Math.max(0, state.clockMs + state.wallOffsetMs),
      };
    if (isForced) {
      state.revision += revisionsAhead;
      // A dummy delete, because the store adopts the new revision only with a write.
      state.store.delete(partKey(0), state.revision);
      raiseCompactRevision(state, state.revision);
    }
    state.role = record;
    return { status: "OK", revision: state.revision, payload: Uint8Array.of(1) };
  }

  abandon(): void {}
}

/**
 * Returns which leases get their full TTL again at a change of role. Nobody could renew them while the cluster was not the
 * primary. But a fenced etcd still renews its clients' leases, so these restart only when etcd is detached.
 */
function restartedLeases(before: RoleRecord, after: RoleRecord): "all" | "inherited" | "none" {
  if (after.role !== "primary" || after.other?.kind === "etcd") return "none";
  if (before.role !== "primary") return "all";
  return before.other?.kind === "etcd" ? "inherited" : "none";
}
