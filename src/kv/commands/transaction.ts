/** A command that runs one transaction. ../transaction/transaction.ts describes the encoding. */

import type { Bytes } from "../../lib/bytes.ts";
import type { ByteReader, ByteWriter } from "../../lib/codec.ts";
import { CommandHead } from "../command-head.ts";
import { type Execution, type OnChange, stepBytes } from "../execution.ts";
import { Overdue } from "../expiry/overdue.ts";
import { historyLevel, wideLevel } from "../level.ts";
import { plainResult, type Result } from "../result.ts";
import type { Status } from "../result-status.ts";
import { type State, wallMsAt } from "../state.ts";
import { leasesMax, readerLeasesMax } from "../state-limits.ts";
import type { Change } from "../transaction/change-buffer.ts";
import { decodeTransaction, encodeTransaction, type Transaction } from "../transaction/transaction.ts";
import { type Circumstances, TransactionSteps } from "../transaction/transaction-steps.ts";

export class TransactionCommand extends CommandHead {
  readonly type = "transaction";
  readonly transaction: Transaction;

  constructor(reader: ByteReader) {
    super(reader);
    this.transaction = decodeTransaction(reader);
  }
}

export function encodeTransactionCommand(writer: ByteWriter, command: TransactionCommand): void {
  encodeTransaction(writer, command.transaction);
}

/** A transaction that is being applied. */
export class TransactionExecution implements Execution {
  readonly #state: State;
  readonly #transaction: Transaction;
  #circumstances: Circumstances;
  #steps: TransactionSteps;
  #run: Generator<undefined, Status, undefined>;
  #status: Status | undefined;

  constructor(state: State, command: TransactionCommand) {
    const { transaction, timeMs } = command;
    this.#state = state;
    this.#transaction = transaction;
    const isReader =
      state.level >= wideLevel && state.users.meta.isEnabled && !state.users.rightsOf(command).mayWriteAny;
    this.#circumstances = {
      wallMs: wallMsAt(state, timeMs),
      revision: state.revision + 1,
      leasesMax: isReader ? readerLeasesMax : leasesMax,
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
    return this.#steps.readBytes;
  }

  get finishSteps(): number {
    return this.#steps.changedBytes / stepBytes;
  }

  finish(changed: OnChange): Result {
    const state = this.#state;
    const status = this.#status!;
    this.#circumstances.overdue?.end(changed);
    if (status !== "OK") return plainResult(status, state.revision);
    const changes = this.#steps.buffer.write(changed);
    if (changes.length > 0) state.revision++;
    this.#steps.leases.writeGrants(state.clockMs, state.revision);
    noteLifetimes(state, changes);
    this.#steps.leases.writeRevocations(state.revision);
    if (state.level >= historyLevel) noteChanges(state, changes);
    return { status, revision: state.revision, payload: payloadOf(this.#steps) };
  }

  abandon(): void {
    this.#run.return("ErrTooMuch");
  }
}

/** Returns the encoded results of a transaction. Short results are copied, which is faster than creating a view. */
function payloadOf({ payload }: TransactionSteps): Bytes {
  return payload.length < shortBytes ? payload.copy() : payload.take();
}

const shortBytes = 1024;

/** Updates the lease table and the expiry index with the new lease and expiry time of each changed key. */
function noteLifetimes(
  { leases, expiries, revision, clockMs, wallOffsetMs }: State,
  changes: readonly Change[],
): void {
  for (const { userKey, lifetime } of changes) {
    const { lease, expires, isPinned } = lifetime;
    if (lease === undefined) leases.detach(userKey, revision);
    else leases.attach(userKey, lease, revision, isPinned);
    if (expires !== undefined) expiries.add(userKey, expires, expires - (clockMs + wallOffsetMs), revision);
  }
}

/** Appends an event to the history for each key that a transaction has changed, all at the current revision. */
function noteChanges({ events, revision }: State, changes: readonly Change[]): void {
  for (let at = 0; at < changes.length; at++) {
    const { userKey, value } = changes[at]!;
    const kind = value === undefined ? "delete" : "put";
    events.add(revision, kind, userKey, value?.length ?? 0, at === changes.length - 1);
  }
}
