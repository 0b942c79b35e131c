import type { Timer } from "../../env/clock.ts";
import { backoffMs } from "../../env/tasks/backoff.ts";
import { emptyBytes, fromUtf8 } from "../../lib/bytes.ts";
import type { ByteReader } from "../../lib/codec.ts";
import type { AnswerHead } from "../../rpc/reply.ts";
import { changedBytesMax, readBytesMax, visitedKeysMax } from "../../wire/state-limits.ts";
import type { TxnComparison } from "../../wire/transaction/comparison.ts";
import { shown } from "../arguments/given-options.ts";
import { abandonable, type TimedOptions, timeoutOf, type WriteOptions } from "../call-options.ts";
import type { ClientCore } from "../client-core.ts";
import { conflictPauseMsMax, firstHoldMs, lastMomentMs } from "../client-limits.ts";
import { traced } from "../diagnostics.ts";
import { hasCode, KVError, unchanged, withKey } from "../kv-error.ts";
import { checkListener, notify } from "../notify.ts";
import { changeOf } from "../writes/change.ts";
import { transactionOf } from "../writes/compound-writes.ts";
import type { Jitter } from "../writes/jitter.ts";
import { ActiveTransaction } from "./active-transaction.ts";
import type { CommitQueues, Ticket } from "./commit-queues.ts";
import { ConflictReport } from "./conflict-report.ts";
import { TransactAttempt } from "./transact-attempt.ts";
import { TransactionKeys } from "./transaction-keys.ts";

/** The options of `transact`. The time limit and the signal cover all attempts together. */
export interface TransactOptions extends WriteOptions {
  /**
   * Called once with the revision of the commit, before the call resolves. If the function has only read, that is the
   * revision of its reads. If it has used no key, there is no revision and no call. An error that `onCommit` throws is an
   * uncaught exception.
   */
  readonly onCommit?: (revision: number) => void;
}

/** The function of `transact`. It may run several times. */
export type TransactFunction<Result> = (tx: ActiveTransaction) => Result | PromiseLike<Result>;

/** What the calls of one client share. */
export interface TransactContext {
  readonly core: ClientCore;
  readonly queues: CommitQueues;
  readonly jitter: Jitter;
}

/** A call of this age tries again without a pause. */
const starvingMs = 3500;

/** Node.js may fire a timer this much too early. */
const earlyTimerMs = 3;

const name = "run the transaction";

/** Ends an attempt after which the function runs again. Only the diagnostics channel shows it. */
class Repeat extends KVError {}

/** One call of `transact`: runs the function until an attempt commits. */
export class TransactCall<Result> {
  readonly #context: TransactContext;
  readonly #work: TransactFunction<Result>;
  readonly #options: TransactOptions;
  readonly #timeoutMs: number;
  readonly #startMs: number;
  readonly #deadlineMs: number;
  readonly #conflicts = new ConflictReport();
  #ticket: Ticket | undefined;
  #holdMs = firstHoldMs;
  #holdTimer: Timer | undefined;
  /** The number of attempts that had to be repeated. */
  #repeats = 0;
  /** The number of commits that the servers have refused for a false condition. */
  #lostCommits = 0;
  /** How long the last of these took, if no pause has followed it yet. */
  #lostCommitMs: number | undefined;

  constructor(context: TransactContext, work: TransactFunction<Result>, options: TransactOptions) {
    checkListener("the function of transact", work);
    if (options.onCommit !== undefined) checkListener("onCommit", options.onCommit);
    this.#context = context;
    this.#work = work;
    this.#options = options;
    this.#timeoutMs = timeoutOf(options, context.core.timeoutMs);
    this.#startMs = this.#nowMs;
    this.#deadlineMs = this.#startMs + this.#timeoutMs;
  }

  async run(): Promise<Result> {
    try {
      for (; ; this.#repeats++) {
        try {
          return await traced("transact.attempt", undefined, () => this.#attempt());
        } catch (error) {
          if (!(error instanceof Repeat)) throw error;
          if (error.code === "ErrCompacted") this.#conflicts.compacted();
        }
      }
    } finally {
      this.#leaveQueues();
    }
  }

  get #nowMs(): number {
    return this.#context.core.env.clock.monotonicMs();
  }

  async #attempt(): Promise<Result> {
    const { core } = this.#context;
    if (this.#lostCommitMs !== undefined) await this.#pause(this.#lostCommitMs);
    const attempt = new TransactAttempt(core, this.#deadlineMs);
    this.#conflicts.began(attempt.readSet);
    try {
      const result = await this.#resultOf(attempt);
      const revision = await this.#commit(attempt);
      const { onCommit } = this.#options;
      if (onCommit !== undefined && revision > 0) notify(core.env.clock, onCommit, revision);
      return result;
    } catch (error) {
      attempt.discard();
      throw error;
    }
  }

  async #resultOf(attempt: TransactAttempt): Promise<Result> {
    const rest = this.#rest();
    this.#limitHold();
    const running = new Promise<Result>((resolve, reject) => {
      attempt.failure.catch((error: unknown) => reject(hasCode(error, "ErrCompacted") ? compacted() : error));
      this.#runFunction(attempt).then(resolve, reject);
    });
    try {
      const late = "the time was up before its function had returned";
      return await abandonable(this.#context.core.scope, name, running, rest, late);
    } catch (error) {
      attempt.discard();
      if (!hasCode(error, "Deadline") || this.#nowMs < this.#deadlineMs - earlyTimerMs) throw error;
      // A read has the same deadline, and its error says what is wrong with the servers. A compaction is no such fault.
      const failure = await Promise.race([attempt.failure, Promise.allSettled(attempt.reads)]).then(
        () => error,
        (reason: unknown) => (hasCode(reason, "ErrCompacted") ? error : reason),
      );
      throw this.#withConflicts(failure);
    }
  }

  async #runFunction(attempt: TransactAttempt): Promise<Result> {
    const result = await this.#work(new ActiveTransaction(new TransactionKeys(attempt, emptyBytes)));
    attempt.end();
    // The code that waits for a forgotten read may belong to the transaction, which must not commit without it.
    if (attempt.reads.length > 0) {
      await Promise.allSettled(attempt.reads);
      await this.#context.core.scope.sleep(0);
    }
    return result;
  }

  /** Returns the revision of the transaction. Throws `Repeat` if what the attempt has read is outdated. */
  async #commit(attempt: TransactAttempt): Promise<number> {
    const { readSet, buffer, revision } = attempt;
    if (buffer.isEmpty && this.#options.whileHeld === undefined) {
      attempt.seal();
      // A read at a revision still shows a key whose time is up, until the servers have deleted it.
      const conditions = readSet.expiryConditions();
      if (conditions.length > 0) await this.#send(attempt, conditions);
      return revision;
    }
    if (this.#ticket === undefined) await this.#joinQueues(attempt);
    attempt.seal();
    const startMs = this.#nowMs;
    const committed = await this.#send(attempt, readSet.conditions(revision));
    this.#context.queues.committed(attempt, committed);
    this.#yieldIfDue(startMs);
    return committed;
  }

  /** Keeps the client's next transaction waiting for a moment. This call does not wait. */
  #yieldIfDue(commitStartMs: number): void {
    const [{ core, queues }, ticket, nowMs] = [this.#context, this.#ticket, this.#nowMs];
    if (ticket === undefined || !queues.shouldYield(ticket, nowMs)) return;
    this.#ticket = undefined;
    core.scope.after(Math.min(3 * (nowMs - commitStartMs), conflictPauseMsMax), () => queues.leave(ticket));
  }

  async #send(attempt: TransactAttempt, conditions: readonly TxnComparison[]): Promise<number> {
    const operations = attempt.buffer.operations();
    if (conditions.length + operations.length > visitedKeysMax) throw tooMuch();
    const [rest, startMs] = [this.#rest(), this.#nowMs];
    // A commit that is cut off by the deadline has an unknown outcome, which is worse than none.
    if (this.#repeats > 0 && rest.timeoutMs < Math.min(lastMomentMs, this.#timeoutMs / 10))
      throw this.#late();
    const change = changeOf(transactionOf(conditions, operations));
    const revision = await this.#context.core.send(name, change, readCommit, rest).catch((error: unknown) => {
      // The servers never see a commit that fits in no request.
      if (hasCode(error, "ErrTooLarge") && attempt.buffer.byteCount > changedBytesMax) throw tooMuch();
      throw hasCode(error, "ErrTooMuch") ? tooMuch() : this.#withConflicts(error);
    });
    if (revision !== undefined) return revision;
    this.#lostCommitMs = this.#nowMs - startMs;
    if (this.#ticket !== undefined) this.#context.queues.lost(this.#ticket, this.#nowMs);
    this.#conflicts.lost(attempt.readSet, attempt.buffer.isEmpty && this.#options.whileHeld === undefined);
    throw conflict();
  }

  /** Waits for the earlier transactions of this client that use the same keys. The call keeps its position until it ends. */
  async #joinQueues(attempt: TransactAttempt): Promise<void> {
    const { core, queues } = this.#context;
    const ticket = queues.join(attempt, this.#nowMs);
    this.#ticket = ticket;
    if (ticket.admitted !== undefined) {
      const late = "earlier transactions of this client with the same keys have used up the time";
      await abandonable(core.scope, name, ticket.admitted.promise, this.#rest(), late).catch(
        (error: unknown) => {
          const { lastFailure } = core.search;
          if (!hasCode(error, "Deadline")) throw error;
          const key = queues.awaitedKey(ticket);
          const where = key === undefined ? "" : ` at ${shown(fromUtf8(key))}`;
          const why = lastFailure === undefined ? "" : `: ${lastFailure}`;
          throw withKey(unchanged("not-done", "Deadline", name, late + where + why), key);
        },
      );
    }
    if (!queues.isOutdated(ticket, attempt.revision)) return;
    this.#conflicts.lost(attempt.readSet, false);
    throw conflict();
  }

  /**
   * Lets the others pass if this attempt takes long, because its function may be waiting for one of them. The limit doubles,
   * so that a function that is only slow gets through.
   */
  #limitHold(): void {
    this.#holdTimer?.cancel();
    if (this.#ticket === undefined) return;
    this.#holdTimer = this.#context.core.scope.after(this.#holdMs, () => {
      this.#holdMs *= 2;
      this.#leaveQueues();
    });
  }

  #leaveQueues(): void {
    this.#holdTimer?.cancel();
    if (this.#ticket !== undefined) this.#context.queues.leave(this.#ticket);
    this.#ticket = undefined;
  }

  /** Keeps the clients that conflict on a key from all trying again at the same moment. */
  async #pause(commitMs: number): Promise<void> {
    const { core, jitter } = this.#context;
    this.#lostCommitMs = undefined;
    const mostMs = backoffMs(commitMs, conflictPauseMsMax, Math.min(this.#lostCommits++, 2));
    const rest = this.#rest();
    // An older call pauses less, so that it wins the next race before its time is up.
    const youth = Math.max(0, 1 - (this.#nowMs - this.#startMs) / starvingMs);
    const pause = core.scope.sleep(Math.min(mostMs * jitter.next() * youth, rest.timeoutMs));
    // The next step reports the deadline, together with the conflicts.
    await abandonable(core.scope, name, pause, { ...rest, timeoutMs: Number.POSITIVE_INFINITY }, "");
  }

  /** Returns the options of the next step, with the call's remaining time. Throws if the call is over. */
  #rest(): TimedOptions & WriteOptions {
    const { signal, whileHeld } = this.#options;
    if (this.#context.core.scope.isClosed)
      throw unchanged("not-done", "Closed", name, "the client is closed");
    if (signal?.aborted) throw unchanged("not-done", "Aborted", name, "the call was aborted");
    const timeoutMs = this.#deadlineMs - this.#nowMs;
    if (timeoutMs <= 0) throw this.#late();
    return { timeoutMs, whileHeld, ...(signal !== undefined && { signal }) };
  }

  #late(): unknown {
    return this.#withConflicts(unchanged("not-done", "Deadline", name, "the time was up"));
  }

  #withConflicts(error: unknown): unknown {
    if (this.#repeats === 0 || !(error instanceof KVError) || error.code !== "Deadline") return error;
    return this.#conflicts.explain(error, this.#repeats);
  }
}

/** Needs only the branch, which the servers still know when they have dropped the rest of the result. */
function readCommit(payload: ByteReader, { revision }: AnswerHead): number | undefined {
  return payload.u8() === 1 ? revision : undefined;
}

function compacted(): Repeat {
  return new Repeat("not-done", "ErrCompacted", "The servers no longer keep the revision of this attempt");
}

function conflict(): Repeat {
  return new Repeat("not-done", "Conflict", "Another write has changed a key that this attempt has read");
}

function tooMuch(): KVError {
  const why =
    `it is too large. A commit can write ${changedBytesMax / 1024 / 1024} MiB and visit ${visitedKeysMax} keys. ` +
    "A get, a write or a key of a deleted range is one visit, and each key of a scan or a count is two. " +
    "So a transaction can get and write " +
    `${visitedKeysMax / 2} keys, scan about ${visitedKeysMax / 2} keys, or scan and write about ` +
    `${Math.floor(visitedKeysMax / 300) * 100}. One that only reads can see ${visitedKeysMax} keys with a TTL or a lease. ` +
    `The stored values of the keys that it deletes, or whose TTL it keeps, may have ${readBytesMax / 1024 / 1024} MiB ` +
    "together; below feature level 9, each visit of a key that it has read counts towards that limit, too; " +
    "divide the work into several transactions";
  return unchanged("refused", "ErrTooMuch", name, why);
}
