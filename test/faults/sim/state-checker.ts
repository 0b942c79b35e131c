import type { Result } from "../../../src/kv/result.ts";
import type { StateMachine } from "../../../src/kv/state-machine.ts";
import { assert } from "../../../src/lib/assert.ts";
import { type Bytes, emptyBytes, fromUtf8, toHex, toUtf8 } from "../../../src/lib/bytes.ts";
import { crc32 } from "../../../src/lib/checksum.ts";
import { ByteReader, ByteWriter } from "../../../src/lib/codec.ts";
import type { EntryId } from "../../../src/raft/types.ts";
import { decodeCommand } from "../../../src/wire/command.ts";
import { historyLevel } from "../../../src/wire/feature-level.ts";
import type { LogCommand } from "../../../src/wire/log-command.ts";
import { decodePage } from "../../../src/wire/range-read.ts";
import { isDecided } from "../../../src/wire/result-status.ts";
import { decodeTransactionResult } from "../../../src/wire/transaction/transaction-result.ts";
import { modelOf, modelOfAnswer, modelOfRecord } from "../history/model-of.ts";
import {
  agrees,
  type ModelOperation,
  type ModelTransaction,
  type Ran,
  runTransaction,
} from "../history/transaction-model.ts";
import { type ModelRecord, Versions } from "../history/versions.ts";
import { LifetimeChecker } from "./lifetime-checker.ts";
import { PermissionChecker } from "./permission-checker.ts";

/** The effect of one entry. It is the same wherever and whenever the entry is applied. */
interface Applied {
  readonly hash: number;
  readonly revisionBefore: number;
  readonly status: Result["status"];
  readonly revision: number;
  /** The hash of the bytes that the command returned. */
  readonly payload: number;
}

/** A short description of a state, to compare it with others. */
interface Mark {
  readonly hash: number;
  readonly revision: number;
  readonly sessions: number;
  readonly compactRevision: number;
  readonly incarnation?: string | undefined;
}

/**
 * Checks the effect of each entry on each state machine. The first state machine that applies an entry sets the
 * standard. All others must do the same, and so must the same one after a restart. A simple model applies the entries,
 * too, and must come to the same results. Each put has a unique value and must take effect exactly once. A repeated
 * command must get the result of the first one.
 */
export class StateChecker {
  readonly #applied = new Map<number, Applied>();
  /** All versions of all keys, in a simple model. */
  readonly versions: Versions;
  readonly lifetimes: LifetimeChecker;
  readonly permissions = new PermissionChecker();
  /** The revisions whose deletions have the event `expired`. */
  readonly expiredRevisions = new Set<number>();
  /** The descriptions of states, by their last entry. */
  readonly #marks = new Map<number, Mark>();
  /** For each value, the entry that put it. */
  readonly #putBy = new Map<string, number>();
  /** The results of commands, by the session and the number of the command in its session. */
  readonly #results = new Map<string, Applied>();
  #revision = 1;
  #lastIndex = 0;
  /** The oldest revision that can be read, after the last entry that any replica has applied. */
  compactRevision = 1;
  /** How often it has risen. */
  compactions = 0;
  /** Transactions that changed something. */
  transactions = 0;

  /** `revision` is the revision of the state with which the cluster was founded. */
  constructor(base: { readonly revision: number; readonly entry: EntryId } | undefined, nowMs: () => number) {
    this.lifetimes = new LifetimeChecker(base?.revision ?? 1, nowMs);
    this.versions = new Versions(base?.revision);
    if (base === undefined) return;
    this.#revision = base.revision;
    this.#lastIndex = base.entry.index;
    this.compactRevision = base.revision;
    const { revision } = base;
    this.#marks.set(base.entry.index, { hash: 0, revision, sessions: 0, compactRevision: revision });
  }

  /** All keys that were ever written. */
  readonly keys = new Set<string>();

  applied(machine: StateMachine, index: number, data: Bytes, revisionBefore: number, result: Result): void {
    const { status, revision } = result;
    const found = { hash: hashOf(data), revisionBefore, status, revision, payload: hashOf(result.payload) };
    const known = this.#applied.get(index);
    if (known === undefined) {
      this.#first(machine, index, data, found, result);
      this.passed(machine, index);
      return;
    }
    const isSame =
      known.hash === found.hash &&
      known.revisionBefore === revisionBefore &&
      known.status === status &&
      known.revision === revision &&
      known.payload === found.payload;
    if (!isSame)
      assert(
        false,
        `entry ${index} has the same effect everywhere: found ${JSON.stringify(known)} and ${JSON.stringify(found)}`,
      );
  }

  /** An entry of any kind was applied. */
  passed(machine: StateMachine, index: number): void {
    if (this.#marks.has(index)) return;
    const mark = markOf(machine);
    this.#marks.set(index, mark);
    const before = this.compactRevision;
    this.compactRevision = mark.compactRevision;
    assert(
      mark.compactRevision >= before && mark.compactRevision <= mark.revision,
      `the oldest revision that can be read changes from ${before} to ${mark.compactRevision} at revision ${mark.revision}`,
    );
    if (machine.featureLevel >= historyLevel && mark.compactRevision > before) this.compactions++;
  }

  /**
   * A replica has loaded a whole state, at its start or from another node. It must be the state after entry `index`.
   */
  tookUp(name: string, machine: StateMachine, index: number): void {
    if (index === 0) return;
    const [found, wanted] = [markOf(machine), this.#marks.get(index)].map((each) => JSON.stringify(each));
    assert(
      found === wanted,
      `${name} loads the state after entry ${index}: found ${found}, wanted ${wanted}`,
    );
    this.#checkKeys(name, machine);
  }

  /** Returns the entry whose put of this value took effect. */
  entryOf(value: string): number | undefined {
    return this.#putBy.get(value);
  }

  /**
   * Compares the whole content of a replica with the model. The replica must have applied all entries that any replica
   * has applied.
   */
  checkReplica(name: string, machine: StateMachine): void {
    assert(
      machine.revision === this.#revision,
      `${name} has revision ${machine.revision}, wanted ${this.#revision}`,
    );
    assert(
      machine.compactRevision === this.compactRevision,
      `${name} can read from revision ${machine.compactRevision} on, wanted ${this.compactRevision}`,
    );
    this.#checkKeys(name, machine);
    this.lifetimes.checkReplica(name, machine);
  }

  #checkKeys(name: string, machine: StateMachine): void {
    const content = this.versions.at(machine.revision);
    for (const key of this.keys) {
      const record = machine.getRecord(toUtf8(key));
      const found = record === undefined ? undefined : modelOfRecord(record);
      if (!isSameRecord(found, content.get(key)))
        assert(
          false,
          `${name} holds "${key}" as ${JSON.stringify(found)}, wanted ${JSON.stringify(content.get(key))}`,
        );
    }
    this.#checkHistory(name, machine);
  }

  /** Compares all events that a replica still has, and its content at old revisions. */
  #checkHistory(name: string, machine: StateMachine): void {
    const { revision, compactRevision } = machine;
    if (compactRevision === revision) return;
    const found = new Map<number, string[]>();
    for (const event of machine.eventsFrom(compactRevision + 1)) {
      const keys = found.get(event.revision) ?? [];
      found.set(event.revision, keys);
      keys.push(`${event.kind} ${fromUtf8(event.key)}`);
    }
    for (let at = compactRevision + 1; at <= revision; at++) {
      const changes = [...(this.versions.changesAt(at) ?? [])];
      const deletion = this.expiredRevisions.has(at) ? "expired" : "delete";
      const wanted = changes.map(([key, record]) => `${record === undefined ? deletion : "put"} ${key}`);
      const [events, changed] = [found.get(at) ?? [], wanted].map((each) => each.toSorted().join());
      if (events !== changed)
        assert(false, `${name} has the events "${events}" for revision ${at}, wanted "${changed}"`);
    }
    for (const at of [compactRevision, Math.ceil((compactRevision + revision) / 2)])
      this.#checkPast(name, machine, at);
  }

  #checkPast(name: string, machine: StateMachine, revision: number): void {
    const output = new ByteWriter();
    const keys = { start: emptyBytes, end: undefined };
    const read = { reads: "records", keys, revision, isReverse: false, limit: 0 } as const;
    const limits = { bytesMax: Number.POSITIVE_INFINITY, hasTime: () => true };
    machine.writePage(output, { ...read, bytesMax: 0 }, limits);
    const content = this.versions.at(revision);
    const { rows } = decodePage(new ByteReader(output.take()), "records");
    const found = new Map(rows.map(({ key, record }) => [fromUtf8(key), modelOfRecord(record!)]));
    for (const key of new Set([...content.keysIn({ start: "" }), ...found.keys()]))
      if (!isSameRecord(found.get(key), content.get(key)))
        assert(
          false,
          `${name} has "${key}" at revision ${revision} as ${JSON.stringify(found.get(key))}, wanted ${JSON.stringify(content.get(key))}`,
        );
  }

  #first(machine: StateMachine, index: number, data: Bytes, found: Applied, result: Result): void {
    assert(index > this.#lastIndex, `entry ${index} is applied for the first time before any later one`);
    assert(
      found.revisionBefore === this.#revision,
      `entry ${index} finds revision ${found.revisionBefore}, wanted ${this.#revision}`,
    );
    const command = decodeCommand(data);
    // This reads the member's store, which may be corrupt. The member then stops, and the next one sets the standard.
    const ended = this.lifetimes.endedFirst(machine, command);
    this.#lastIndex = index;
    this.#applied.set(index, found);
    this.#commit({ type: "expire" }, ended);
    const before = this.#revision;
    // A refused command was not applied.
    if (!isDecided(found.status)) return;
    if (this.#isDuplicate(index, command, found)) return;
    this.permissions.applied(index, command, result);
    if (found.status === "ErrPermissionLost") return;
    const timed = this.lifetimes.applied(machine, command, result, this.permissions.isAuthEnabled);
    if (timed !== undefined) return this.#commit(command, timed);
    const transaction = transactionOf(command);
    if (transaction === undefined) return;
    const ran = runTransaction(this.versions.at(before), before + 1, transaction);
    this.#compare(index, command, ran, result);
    if (ran.changes.size === 0) return;
    this.#commit(command, ran.changes);
    for (const operation of ran.answer.isTrue ? transaction.ifTrue : transaction.ifFalse)
      this.#notePut(index, operation);
  }

  #commit({ type }: Pick<LogCommand, "type">, changes: Ran["changes"]): void {
    if (changes.size === 0) return;
    this.versions.commit(++this.#revision, changes);
    if (type === "transaction") this.transactions++;
    if (type === "expire") this.expiredRevisions.add(this.#revision);
    for (const key of changes.keys()) this.keys.add(key);
  }

  /** Whether the command was applied before. Then its result must be that of the first time. */
  #isDuplicate(index: number, { session, idempotency }: LogCommand, found: Applied): boolean {
    if (session === undefined) return false;
    const name = idempotency
      ? toHex(idempotency.key)
      : `${session.name} ${session.bornMs} ${session.sequence}`;
    const first = this.#results.get(name);
    if (first === undefined) {
      this.#results.set(name, found);
      return false;
    }
    const { status, revision, payload } = found;
    assert(
      status === "ErrResultGone" ||
        (first.status === status && first.revision === revision && first.payload === payload),
      `entry ${index} repeats a command, and gets its result again: found ${JSON.stringify(found)}, wanted ${JSON.stringify(first)}`,
    );
    return true;
  }

  /** The database must find what the model finds. */
  #compare(index: number, command: LogCommand, ran: Ran, { status, revision, payload }: Result): void {
    const wanted = this.#revision + (ran.changes.size > 0 ? 1 : 0);
    const [only] = ran.answer.results ?? [];
    const wantedStatus = command.type === "transaction" ? ran.status : (only?.status ?? ran.status);
    assert(
      status === wantedStatus && revision === wanted,
      `entry ${index} has the status ${wantedStatus} and makes revision ${wanted}: found ${status}, ${revision}`,
    );
    if (command.type !== "transaction" || status !== "OK") return;
    const told = modelOfAnswer(decodeTransactionResult(new ByteReader(payload), command.transaction));
    if (!agrees(told, ran.answer))
      assert(
        false,
        `entry ${index} finds what the model finds: found ${JSON.stringify(told)}, wanted ${JSON.stringify(ran.answer)}`,
      );
  }

  #notePut(index: number, operation: ModelOperation): void {
    if (operation.type !== "put" || operation.value === undefined) return;
    const { value } = operation;
    const other = this.#putBy.get(value);
    assert(
      other === undefined || other === index,
      `the put of "${value.slice(0, 20)}" takes effect once: found in entries ${other} and ${index}`,
    );
    this.#putBy.set(value, index);
  }
}

/** Returns the command of a client in the words of the model, or undefined for another command. */
function transactionOf(command: LogCommand): ModelTransaction | undefined {
  const only = (operation: ModelOperation) => ({ comparisons: [], ifTrue: [operation], ifFalse: [] });
  switch (command.type) {
    case "put":
      return only({ type: "put", key: fromUtf8(command.key), value: fromUtf8(command.value) });
    case "delete":
      return only({ type: "delete", key: fromUtf8(command.key) });
    case "transaction":
      return modelOf(command.transaction);
    default:
      return undefined;
  }
}

function markOf({
  hash,
  revision,
  sessionCount: sessions,
  compactRevision,
  incarnation,
}: StateMachine): Mark {
  return { hash, revision, sessions, compactRevision, incarnation };
}

function isSameRecord(some: ModelRecord | undefined, other: ModelRecord | undefined): boolean {
  if (some === undefined || other === undefined) return some === other;
  return (
    some.value === other.value &&
    some.created === other.created &&
    some.modified === other.modified &&
    some.count === other.count
  );
}

/** The hash does not include the time. The time is at the same place in every copy of the entry. */
function hashOf(data: Bytes): number {
  return crc32(data, 0);
}
