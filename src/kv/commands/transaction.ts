import type { TransactionCommand } from "../../wire/commands/transaction.ts";
import { effortLevel, historyLevel, wideLevel } from "../../wire/feature-level.ts";
import { endless } from "../../wire/key-record.ts";
import type { Status } from "../../wire/result-status.ts";
import {
  effortMax,
  leaseKeyBytesMax,
  leaseKeysMax,
  leasesMax,
  readerLeasesMax,
  wideLeaseKeyBytesMax,
  wideLeaseKeysMax,
} from "../../wire/state-limits.ts";
import type { Transaction } from "../../wire/transaction/transaction.ts";
import { type Execution, isLargeWrite, type OnChange, type Steps, stepBytes } from "../execution.ts";
import { Overdue } from "../expiry/overdue.ts";
import { userKey } from "../keys.ts";
import type { Result } from "../result.ts";
import { type State, wallMsAt } from "../state.ts";
import type { BufferedChange, ChangeBuffer } from "../transaction/change-buffer.ts";
import type { LeaseLimits } from "../transaction/lease-changes.ts";
import { type TransactionContext, TransactionSteps } from "../transaction/transaction-steps.ts";

const firstLimits: LeaseLimits = { leases: leasesMax, keys: leaseKeysMax, keyBytes: leaseKeyBytesMax };
const wideLimits: LeaseLimits = { leases: leasesMax, keys: wideLeaseKeysMax, keyBytes: wideLeaseKeyBytesMax };
const readerLimits: LeaseLimits = { ...wideLimits, leases: readerLeasesMax };

/** A transaction that is being applied. */
export class TransactionExecution implements Execution {
  readonly #state: State;
  readonly #transaction: Transaction;
  #circumstances: TransactionContext & { readonly overdue: Overdue | undefined };
  #steps: TransactionSteps;
  #run: Generator<undefined, Status, undefined>;
  #status: Status | undefined;

  constructor(state: State, command: TransactionCommand) {
    const { transaction, timeMs } = command;
    this.#state = state;
    this.#transaction = transaction;
    const isReader = state.users.meta.isEnabled && !state.users.rightsOf(command).mayWriteAny;
    this.#circumstances = {
      wallMs: wallMsAt(state, timeMs),
      revision: state.revision + 1,
      leaseLimits: state.featureLevel < wideLevel ? firstLimits : isReader ? readerLimits : wideLimits,
      effortMax: state.featureLevel < effortLevel ? Number.POSITIVE_INFINITY : effortMax,
      overdue: Overdue.at(state, timeMs),
    };
    this.#steps = new TransactionSteps(state, this.#circumstances);
    this.#run = this.#steps.run(transaction);
  }

  step(): boolean {
    const { done, value } = this.#run.next();
    const { overdue, revision } = this.#circumstances;
    if (overdue?.isOverBudget === true) {
      this.abandon();
      this.#status = "ErrBusy";
      return true;
    }
    if (done !== true) return false;
    this.#status = value;
    if (overdue?.endsKeys !== true || revision > this.#state.revision + 1) return true;
    // The overdue keys take the next revision. The results may name the transaction's own revision, so it runs once more.
    this.#circumstances = { ...this.#circumstances, revision: revision + 1 };
    this.#steps = new TransactionSteps(this.#state, this.#circumstances);
    this.#run = this.#steps.run(this.#transaction);
    return false;
  }

  get readBytes(): number {
    return this.#steps.workBytes;
  }

  get finishSteps(): number {
    return this.#steps.changedBytes / stepBytes;
  }

  get isLarge(): boolean {
    const { clearances } = this.#steps.buffer;
    const { count = 0, bytes = 0 } = this.#circumstances.overdue ?? {};
    const keys = clearances.reduce((sum, clearance) => sum + clearance.count, count);
    return isLargeWrite(keys, bytes + this.#steps.clearedBytes);
  }

  *finish(changed: OnChange): Steps<Result> {
    const state = this.#state;
    const status = this.#status!;
    const { buffer, leases } = this.#steps;
    const { overdue } = this.#circumstances;
    if (overdue !== undefined) yield* overdue.end(changed);
    if (status !== "OK") return this.#steps.resultOf(status, state.revision);
    const changes = buffer.write(state.store, changed);
    if (changes.length > 0 || buffer.clearances.length > 0) state.revision++;
    leases.writeGrants(state.clockMs, state.revision);
    noteLifetimes(state, changes);
    if (buffer.clearances.length > 0) yield* writeWithClearances(state, buffer, changes, changed);
    else if (state.featureLevel >= historyLevel) noteChanges(state, changes);
    leases.writeRevocations(state.revision);
    return this.#steps.resultOf(status, state.revision);
  }

  abandon(): void {
    this.#run.return("ErrTooMuch");
  }
}

/** Updates the lease table and the expiry index with the new lease and expiry time of each changed key. */
function noteLifetimes(
  { leases, expiries, revision, clockMs, wallOffsetMs }: State,
  changes: readonly BufferedChange[],
): void {
  for (const { userKey, lifetime } of changes) {
    const { lease, expires, isPinned } = lifetime;
    if (lease === undefined) leases.detach(userKey, revision);
    else leases.attach(userKey, lease, revision, isPinned);
    if (expires !== undefined) expiries.add(userKey, expires, expires - (clockMs + wallOffsetMs), revision);
  }
}

/** Appends an event to the history for each key that a transaction has changed, all at the current revision. */
function noteChanges({ events, revision }: State, changes: readonly BufferedChange[]): void {
  for (let at = 0; at < changes.length; at++) {
    const { userKey, value } = changes[at]!;
    const kind = value === undefined ? "delete" : "put";
    events.add(revision, kind, userKey, value?.length ?? 0, at === changes.length - 1);
  }
}

/** Deletes the keys of the clearances, and appends their events and those of `changes` in the order of the operations. */
function* writeWithClearances(
  { store, leases, events, revision }: State,
  buffer: ChangeBuffer,
  changes: readonly BufferedChange[],
  changed: OnChange,
): Steps<void> {
  // Hold each event back until the next one is known, because the last event of a revision gets a flag.
  let last: Pick<BufferedChange, "userKey" | "value"> | undefined;
  const append = (next: typeof last): void => {
    if (last !== undefined)
      events.add(
        revision,
        last.value === undefined ? "delete" : "put",
        last.userKey,
        last.value?.length ?? 0,
        next === undefined,
      );
    last = next;
  };
  for (const part of [...changes, ...buffer.clearances].sort((one, other) => one.order - other.order)) {
    if (!("keys" in part)) {
      append(part);
      continue;
    }
    for (const key of part.keys()) {
      yield;
      if (key === undefined || buffer.changedLifetime(key) !== undefined) continue;
      const stored = userKey(key);
      store.delete(stored, revision);
      leases.detach(key, revision);
      changed(stored, undefined, endless);
      append({ userKey: key, value: undefined });
    }
  }
  append(undefined);
}
