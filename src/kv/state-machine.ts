/**
 * The replicated state machine: a deterministic function of the log. Replicas that have applied the same entries hold the
 * same keys, revision, clock and sessions, and gave the same results, which a rolling hash lets them compare. No local
 * clock is read: each command carries its time. This file applies entries, and state-reader.ts answers queries.
 *
 * A command first passes the session table, which answers a retry with the first result, and then the checks of the
 * cluster's role and the user's permissions. A short command runs at once. A long one, such as a transaction, has two
 * phases, each of which may span many event loop iterations:
 *
 *     running   reads the store and collects changes. The state is unchanged, so it may be read and saved.
 *     writing   puts the changes into the store. Readers still get the revision before, and nothing may be saved.
 *
 * Keys go to the store when they are applied. Sessions, the revision and the clock live in memory, and `save` adds them
 * right before a flush. So the disk always holds a complete state, as of one log index.
 *
 * The invariants, which this file asserts:
 *
 * 1. Entries are applied in order, each once, and none begins before the previous one has ended.
 * 2. No command lowers the revision.
 * 3. No command runs while the leases or the idempotency keys are still being loaded.
 * 4. A state is saved only between two revisions.
 */

import { advice } from "../lib/advice.ts";
import { assert, unreachable } from "../lib/assert.ts";
import { type Bytes, toUtf8 } from "../lib/bytes.ts";
import { crc32 } from "../lib/checksum.ts";
import { DecodeError } from "../lib/codec.ts";
import { KvraftError, messageOf } from "../lib/error.ts";
import { decodeBoots } from "../wire/admitted-boots.ts";
import { decodeCommand } from "../wire/command.ts";
import { needsPrimary } from "../wire/command-facts.ts";
import type { SessionStamp } from "../wire/command-head.ts";
import type { DeleteCommand } from "../wire/commands/delete.ts";
import type { PutCommand } from "../wire/commands/put.ts";
import { historyLevel, leaseLevel, supportedLevel, usersLevel } from "../wire/feature-level.ts";
import type { LogCommand } from "../wire/log-command.ts";
import { isDecided, statusNumber } from "../wire/result-status.ts";
import { plainPrimary } from "../wire/standby/role-record.ts";
import { clusterLogin } from "../wire/users/login.ts";
import { branchesOf } from "./branches.ts";
import { AfterOverdue } from "./commands/after-overdue.ts";
import { executeBackups } from "./commands/backups.ts";
import { executeBoots } from "./commands/boots.ts";
import { executeClock } from "./commands/clock.ts";
import { executeCompact } from "./commands/compact.ts";
import { executeDelete } from "./commands/delete.ts";
import { EraseResults } from "./commands/erase-results.ts";
import { allowFilesOf, executeFeatureLevel } from "./commands/feature-level.ts";
import { executePurge } from "./commands/purge.ts";
import { executePut } from "./commands/put.ts";
import { RenewExecution } from "./commands/renew.ts";
import { RoleExecution } from "./commands/role.ts";
import { executeSweep } from "./commands/sweep.ts";
import { executeTest } from "./commands/test.ts";
import { TransactionExecution } from "./commands/transaction.ts";
import { executeUsers } from "./commands/users.ts";
import type { DiskWaits } from "./disk-waits.ts";
import { type Execution, type OnChange, type Steps, stepBytes } from "./execution.ts";
import { ExpireExecution } from "./expiry/expire-execution.ts";
import { Overdue } from "./expiry/overdue.ts";
import { IdempotencyTable } from "./idempotency-table.ts";
import {
  bootsKey,
  configurationKey,
  metaKey,
  sessionKey,
  sessionNameOf,
  sessionPrefix,
  userKey,
} from "./keys.ts";
import { encodeMeta, readMeta } from "./meta.ts";
import { plainResult, type Result } from "./result.ts";
import { loadGaps, saveGaps } from "./saved-gaps.ts";
import { type SessionRecords, SessionTable, type SessionVerdict } from "./session-table.ts";
import { FollowExecution } from "./standby/follow-execution.ts";
import { noProgress } from "./standby/progress.ts";
import { roleRefusalOf } from "./standby/refusal.ts";
import { emptyState, type State } from "./state.ts";
import { StateReader, type Writing } from "./state-reader.ts";
import type { StateStore } from "./state-store.ts";
import { noBackupRecord } from "./stored-backup-record.ts";
import { isStillPermitted, principalsLosingRights, resultForRetry } from "./users/apply-check.ts";

/** The commands that can do enough work to block the event loop. They are applied in steps, through an `Execution`. */
type LongCommand = Extract<
  LogCommand,
  { readonly type: "transaction" | "renew" | "expire" | "role" | "follow" }
>;

/** A command that is being applied in steps, possibly over several iterations of the event loop. */
interface Running {
  readonly index: number;
  readonly data: Bytes;
  readonly command: LogCommand;
  readonly execution: Execution;
}

/**
 * `applyCommand` pauses a long command, such as a transaction, after this many steps, so that the caller can yield to the
 * event loop. A step visits one key of the store. This many steps take less than a millisecond.
 */
const sliceSteps = 256;
/** One slice of the loading of leases and idempotency keys reads this many, which takes a few ms. */
const loadedRowsMax = 2048;

export class StateMachine extends StateReader {
  #sessions!: SessionTable;
  #idempotency!: IdempotencyTable;
  #applied = 0;
  /** The revision before the entry `#applied`. */
  #revisionBefore = 0;
  #hash = 0;
  /**
   * The long command, such as a transaction, that is partly applied. It has paused so that it does not block the event loop.
   * No other entry is applied until it ends.
   */
  #running: Running | undefined;
  /**
   * How many more keys a long-running command may visit before it must pause and let the event loop run. See `sliceSteps`.
   */
  #stepsLeft = sliceSteps;
  /** The entry of a short command that waits for the disk. It has not begun. */
  #unbegun: Pick<Running, "index" | "data"> | undefined;
  /** How many rows of an unbegun `sweep` were read ahead. */
  #rowsAhead = 0;
  readonly #sessionRecords: SessionRecords = {
    read: (name) => this.state.store.get(sessionKey(name))!,
    write: ({ name, record }) => {
      const { store, revision } = this.state;
      if (record === undefined) store.delete(sessionKey(name), revision);
      else store.put(sessionKey(name), record, revision);
    },
  };

  /**
   * Reads the state from the store. `applied` is the index of the last log entry that was applied to this state. Throws a
   * KvraftError: LEVEL if the state's feature level is above `supported`, CORRUPTION or FORMAT if the state is corrupt.
   */
  constructor(store: StateStore, applied: number, supported = supportedLevel) {
    super(emptyState(store, supported));
    this.reload(applied);
  }

  /**
   * Reads the state from the store again, after a snapshot has replaced the store's content. `applied` is the index of the
   * last log entry that was applied to the new state. Throws the same errors as the constructor. Many leases or
   * idempotency keys are read later: see `isLoading`.
   */
  reload(applied: number): void {
    const state = this.state;
    const { store } = state;
    const oldRevision = this.revision;
    this.#running?.execution.abandon();
    this.writing?.steps.return(plainResult("OK", 0));
    state.events.listener ??= this.writing?.listener;
    this.writing = undefined;
    this.#running = undefined;
    this.#unbegun = undefined;
    this.loading?.return();
    this.#applied = applied;
    try {
      const meta = readMeta(store, state.supportedLevel);
      state.featureLevel = meta.level;
      allowFilesOf(meta.level, store);
      loadGaps(store, meta.revision);
      state.revision = meta.revision;
      state.clockMs = meta.clockMs;
      state.wallOffsetMs = meta.wallMs - meta.clockMs;
      state.compactRevision = meta.compactRevision;
      state.purgeIndex = meta.purgeIndex ?? 0;
      state.incarnation = meta.incarnation;
      state.backups = meta.backups ?? noBackupRecord;
      state.role = meta.standby?.role ?? plainPrimary;
      state.progress = meta.standby?.progress ?? noProgress;
      state.events.load(meta.historyBytes);
      state.expiries.walkFrom = meta.walkFrom;
      this.#idempotency = new IdempotencyTable(state);
      this.loading = this.#load();
      this.continueLoading();
      if (meta.level >= usersLevel) state.users.load();
      store.raiseHistoryFloor(meta.compactRevision);
      this.#hash = meta.hash;
      this.#sessions = new SessionTable(this.#sessionRecords, meta.bornFloorMs);
      this.#sessions.load(readSessions(store));
      const boots = store.get(bootsKey);
      state.boots = boots === undefined ? new Map() : decodeBoots(boots);
      state.bootsChanges++;
      state.events.listener?.replaced(oldRevision);
    } catch (error) {
      throw asCorruption(error);
    }
  }

  *#load(): Steps<void> {
    if (this.state.featureLevel >= leaseLevel) yield* this.state.leases.load();
    yield* this.#idempotency.load();
  }

  continueLoading(): void {
    try {
      for (let rows = 0; rows < loadedRowsMax && this.loading !== undefined; rows++)
        if (this.loading.next().done === true) this.loading = undefined;
    } catch (error) {
      throw asCorruption(error);
    }
  }

  /**
   * A rolling hash of 32 bits over all applied entries, their results, and the keys and values that transactions have
   * changed. If the hashes of two replicas differ after the same entry, the replicas have applied different entries, or have
   * applied them differently.
   */
  get hash(): number {
    return this.#hash;
  }

  get idempotencyKeys(): Pick<IdempotencyTable, "bytes" | "bytesOf" | "answerTo" | "hasExpired"> {
    return this.#idempotency;
  }

  get sessionCount(): number {
    return this.#sessions.size;
  }

  /** No session opens that was created at or before this lease time. */
  get bornFloorMs(): number {
    return this.#sessions.bornFloorMs;
  }

  /**
   * Applies the command of entry `index`, and returns its result. Returns undefined if a long command has paused, with the
   * state still unchanged. In that case, call `continueCommand` until it returns a result, before applying anything else.
   *
   * Throws FORMAT, which stops the node, if the command cannot be decoded. Skipping the command would make this replica
   * diverge from newer builds that can apply it.
   */
  applyCommand(index: number, data: Bytes): Result | undefined {
    this.#checkNext(index);
    while (this.isLoading) this.continueLoading();
    const state = this.state;
    const command = decodeOrStop(index, data);
    const clockMs = Math.max(state.clockMs, command.timeMs);
    if (this.#reads(command, clockMs) && !this.#readAhead(command)) {
      this.#unbegun = { index, data };
      return undefined;
    }
    const { session, principal } = command;
    if (session !== undefined) {
      const verdict = this.#sessions.admit(session, principal, clockMs);
      if (verdict.kind !== "apply") {
        this.#advance(index);
        state.clockMs = clockMs;
        const isDuplicate = verdict.kind === "duplicate";
        const answer = isDuplicate
          ? resultForRetry(verdict.result, command, state.users.rightsOf(command), state.featureLevel)
          : plainResult(verdict.status, state.revision);
        return this.#noteResult(data, answer);
      }
    }
    if (state.role.role !== "primary" && needsPrimary(command, principal, state.role)) {
      this.#advance(index);
      state.clockMs = clockMs;
      return this.#noteResult(data, plainResult(roleRefusalOf(state.role).status, state.revision));
    }
    if (state.users.meta.isEnabled && !isStillPermitted(state.users, command)) {
      state.usersListener?.denied(command.type, principal);
      return this.#skip(index, data, command, plainResult("ErrPermissionLost", state.revision));
    }
    const earlier =
      command.idempotency && this.#idempotency.answerTo(command.idempotency, principal, clockMs);
    if (earlier !== undefined) return this.#skip(index, data, command, earlier);
    state.events.principal =
      state.users.meta.isEnabled && principal !== clusterLogin.principal ? principal : 0;
    if (isLong(command)) {
      this.#running = { index, data, command, execution: begin(state, command) };
      return this.#run(this.#running);
    }
    if (command.type === "put" || command.type === "delete") {
      const overdue = Overdue.at(state, clockMs);
      if (overdue?.hasKey(command.key) === true) return this.#runAfter(overdue, index, data, command);
    }
    this.#advance(index);
    state.clockMs = clockMs;
    const losing = command.type === "users" ? principalsLosingRights(state.users, command.change) : undefined;
    const result =
      command.type === "purge"
        ? executePurge(state, command, index)
        : execute(state, command, this.#sessions);
    const erased = state.purgeIndex === index ? "all" : losing;
    if (erased !== undefined && result.status === "OK") {
      this.#sessions.dropPayloadsOf(erased);
      this.#running = {
        index,
        data,
        command,
        execution: new EraseResults(this.#idempotency, erased, result),
      };
      return this.#beginWriting(this.#running);
    }
    this.#record(index, command, result);
    return this.#noteResult(data, result);
  }

  /** Continues the command that `applyCommand` has paused. Returns its result, or undefined if the command pauses again. */
  continueCommand(): Result | undefined {
    const unbegun = this.#unbegun;
    this.#unbegun = undefined;
    if (unbegun !== undefined) return this.applyCommand(unbegun.index, unbegun.data);
    assert(this.#running !== undefined, "a command is continued that has begun");
    this.#stepsLeft = sliceSteps;
    return this.#run(this.#running);
  }

  /** A command that waits for the disk must not be continued before `resume` is called. */
  get waits(): Pick<DiskWaits, "isWaiting" | "count" | "resume"> {
    return this.state.waits;
  }

  /** Applies a configuration entry (the member list) by writing it to the store, so that snapshots include the list. */
  applyConfiguration(index: number, data: Bytes): void {
    this.#checkNext(index);
    this.#advance(index);
    this.state.store.put(configurationKey, data, this.state.revision);
    this.#hash = crc32(data, this.#hash);
  }

  /** Applies an entry without a command. */
  applyNoop(index: number): void {
    this.#checkNext(index);
    this.#advance(index);
  }

  /**
   * Returns what to do with a command that may be a retry: apply it, refuse it, or repeat its saved result. Looks up the
   * command's sequence number in the client's session, and changes nothing. The leader calls this method before proposing.
   */
  admit(stamp: SessionStamp, principal: number): SessionVerdict {
    return this.#sessions.admit(stamp, principal, this.state.clockMs);
  }

  /**
   * Writes the in-memory part of the state to the store. One call writes at most `sessionsMax` changed sessions. Returns
   * true when everything is written. After false, call again; applying entries between the calls is allowed.
   */
  save(sessionsMax = Number.POSITIVE_INFINITY): boolean {
    assert(this.writing === undefined, "a state is saved only between two revisions");
    const { store, featureLevel, revision, clockMs, wallOffsetMs, events } = this.state;
    for (const change of this.#sessions.takeChanges(sessionsMax)) this.#sessionRecords.write(change);
    if (this.#sessions.hasChanges) return false;
    if (featureLevel < historyLevel) store.raiseHistoryFloor(revision);
    this.#idempotency.save();
    events.save(revision);
    saveGaps(store, revision);
    const meta = {
      level: featureLevel,
      revision,
      clockMs,
      wallMs: clockMs + wallOffsetMs,
      bornFloorMs: this.#sessions.bornFloorMs,
      hash: this.#hash,
      compactRevision: this.compactRevision,
      purgeIndex: this.purgeIndex,
      historyBytes: events.bytes,
      walkFrom: this.state.expiries.walkFrom,
      incarnation: this.incarnation,
      backups: this.backups,
      standby: this.role.version === 0 ? undefined : { role: this.role, progress: this.progress },
    };
    store.put(metaKey, encodeMeta(meta), revision);
    return true;
  }

  #checkNext(index: number): void {
    assert(this.#running === undefined, "nothing is applied before a command is finished");
    assert(index === this.#applied + 1, "entries are applied in order, each once");
  }

  #advance(index: number): void {
    assert(index === this.#applied + 1, "an entry takes effect once");
    this.#applied = index;
    this.#revisionBefore = this.state.revision;
    this.#hash = mix(this.#hash, index);
  }

  /** Adds a command and its result to `#hash`. Replicas compare this hash to check that they agree. Returns `result`. */
  #noteResult(data: Bytes, result: Result): Result {
    assert(this.state.revision >= this.#revisionBefore, "no command lowers the revision");
    assert(this.areLeasesWhole, "a command ends with all leases loaded, and all its changes written");
    this.#idempotency.expire();
    const { status, revision, payload } = result;
    this.#hash = mix(mix(crc32(data, this.#hash), statusNumber(status)), revision);
    if (payload.length > 0) this.#hash = crc32(payload, this.#hash);
    return result;
  }

  /**
   * Answers a committed command without running it. The result is still recorded in the client's session. Otherwise the
   * session's sequence numbers would have a gap, and the client's later commands would be refused as out of order.
   */
  #skip(index: number, data: Bytes, command: LogCommand, result: Result): Result {
    const state = this.state;
    this.#advance(index);
    state.clockMs = Math.max(state.clockMs, command.timeMs);
    this.#recordInSession(index, command, result);
    return this.#noteResult(data, result);
  }

  /** Keeps the result of a command that has run, for its retries. */
  #record(index: number, command: LogCommand, result: Result): void {
    this.#recordInSession(index, command, result);
    if (command.idempotency !== undefined) this.#idempotency.record(command, command.idempotency, result);
  }

  #recordInSession(index: number, command: LogCommand, result: Result): void {
    const { session, principal } = command;
    if (session === undefined) return;
    const { clockMs, featureLevel } = this.state;
    this.#sessions.record(
      session,
      principal,
      index,
      clockMs,
      result,
      branchesOf(command, result, featureLevel),
    );
  }

  /** Whether this is a short command that reads the store. */
  #reads({ type }: LogCommand, clockMs: number): boolean {
    const { expiries, wallOffsetMs } = this.state;
    return type === "put"
      ? expiries.firstMs <= clockMs + wallOffsetMs
      : type === "delete" || type === "sweep";
  }

  /** Brings into memory what the command will read. Returns false if it must pause and call this again. */
  #readAhead(command: LogCommand): boolean {
    const { waits, expiries } = this.state;
    if (command.type === "put" || command.type === "delete")
      return waits.attempt(this.#readHead, command.key);
    if (command.type !== "sweep") return true;
    for (; this.#rowsAhead < command.rows.length; this.#rowsAhead++)
      if (!waits.attempt((row) => expiries.isOutdated(row), command.rows[this.#rowsAhead]!)) return false;
    this.#rowsAhead = 0;
    return true;
  }

  readonly #readHead = (key: Bytes): unknown => this.state.store.getHead(userKey(key));

  #runAfter(
    overdue: Overdue,
    index: number,
    data: Bytes,
    command: PutCommand | DeleteCommand,
  ): Result | undefined {
    const execution = new AfterOverdue(overdue, () => execute(this.state, command, this.#sessions));
    this.#running = { index, data, command, execution };
    return this.#run(this.#running);
  }

  #run(running: Running): Result | undefined {
    if (this.writing !== undefined) return this.#write(running, this.writing);
    const { execution } = running;
    while (this.#stepsLeft > 0 && !this.state.waits.isWaiting) {
      const readBefore = execution.readBytes;
      if (execution.step()) return this.#finish(running);
      this.#stepsLeft -= 1 + Math.max(0, execution.readBytes - readBefore) / stepBytes;
    }
    return undefined;
  }

  #finish(running: Running): Result | undefined {
    this.#advance(running.index);
    this.state.clockMs = Math.max(this.state.clockMs, running.command.timeMs);
    return this.#beginWriting(running);
  }

  #beginWriting(running: Running): Result | undefined {
    const [{ execution }, state] = [running, this.state];
    const { revision, events } = state;
    const steps = execution.finish(this.#noteChange);
    if (!execution.isLarge) return this.#end(running, state.waits.toEnd(steps));
    // Watchers must not see a part of a revision. They read it from the store when it is complete.
    this.writing = { steps, revision, lastSerial: state.leases.lastSerial, listener: events.listener };
    events.listener = undefined;
    return undefined;
  }

  #write(running: Running, { steps, revision, listener }: Writing): Result | undefined {
    const { store } = this.state;
    // Pause as soon as the memtable gets full, because a whole slice of long keys would have 48 MiB.
    const wasAtLimit = store.isAtLimit;
    for (; this.#stepsLeft > 0 && !this.state.waits.isWaiting; this.#stepsLeft--) {
      const { done, value } = steps.next();
      if (done !== true && store.isAtLimit !== wasAtLimit) break;
      if (done !== true) continue;
      this.writing = undefined;
      this.state.events.listener = listener;
      listener?.replaced(revision);
      return this.#end(running, value);
    }
    return undefined;
  }

  #end({ index, data, command, execution }: Running, result: Result): Result {
    this.#running = undefined;
    this.#stepsLeft -= 1 + execution.finishSteps;
    // A transaction that has met too many overdue keys is not done. Its client repeats it with the same number.
    if (isDecided(result.status)) this.#record(index, command, result);
    // A standby's data comes from its source, and may lack the writes that this cluster has made as a primary.
    if (command.type === "role" && this.role.role === "following") this.#idempotency.clear();
    return this.#noteResult(data, result);
  }

  readonly #noteChange: OnChange = (key, value, { lease, expires }) => {
    this.#hash = mix(crc32(key, this.#hash), value === undefined ? 0 : value.length + 1);
    if (value !== undefined) this.#hash = crc32(value, this.#hash);
    if (lease !== undefined) this.#hash = crc32(toUtf8(lease), this.#hash);
    if (expires !== undefined) this.#hash = mix(this.#hash, expires);
  };
}

function isLong(command: LogCommand): command is LongCommand {
  const { type } = command;
  return (
    type === "transaction" || type === "renew" || type === "expire" || type === "role" || type === "follow"
  );
}

function begin(state: State, command: LongCommand): Execution {
  if (command.type === "follow") return new FollowExecution(state, command);
  if (command.type === "role") return new RoleExecution(state, command);
  if (command.type === "transaction") return new TransactionExecution(state, command);
  return command.type === "renew" ? new RenewExecution(state, command) : new ExpireExecution(state, command);
}

/** Runs a command that is short enough to be applied at once. */
function execute(
  state: State,
  command: Exclude<LogCommand, LongCommand | { type: "purge" }>,
  sessions: SessionTable,
): Result {
  switch (command.type) {
    case "put":
      return executePut(state, command);
    case "delete":
      return executeDelete(state, command);
    case "clock":
      return executeClock(state, command);
    case "boots":
      // The last argument detects a restored cluster: only it refuses old sessions before it has had any.
      return executeBoots(state, command, sessions.bornFloorMs > 0);
    case "level":
      return executeFeatureLevel(state, command);
    case "compact":
      return executeCompact(state, command);
    case "users":
      return executeUsers(state, command);
    case "sweep":
      return executeSweep(state, command);
    case "backups":
      return executeBackups(state, command);
    case "test":
      return executeTest(state);
    default:
      return unreachable(command);
  }
}

function asCorruption(error: unknown): unknown {
  if (!(error instanceof DecodeError)) return error;
  return new KvraftError("CORRUPTION", {
    action: "read the state",
    problem: error.message,
    advice: advice.replaceNode,
  });
}

/** Mixes `value` into a rolling hash. If two hashes differ, they still differ after the same value is mixed into both. */
function mix(hash: number, value: number): number {
  const folded = (value ^ Math.floor(value / 0x1_0000_0000)) >>> 0;
  return Math.imul(hash ^ folded, 0x9e37_79b1) >>> 0;
}

function decodeOrStop(index: number, data: Bytes): LogCommand {
  try {
    return decodeCommand(data);
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error;
    throw new KvraftError(
      "FORMAT",
      `Cannot apply entry ${index}: ${messageOf(error)}; this node is older than the one that proposed it, upgrade it`,
    );
  }
}

function* readSessions(store: StateStore): Generator<{ name: string; record: Bytes }> {
  const iterator = store.newIterator();
  try {
    for (iterator.seek(sessionPrefix); iterator.valid(); iterator.next()) {
      const name = sessionNameOf(iterator.key());
      if (name === undefined) return;
      yield { name, record: iterator.value() };
    }
  } finally {
    iterator.close();
  }
}
