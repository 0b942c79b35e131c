import type { Result } from "../../../src/kv/result.ts";
import type { StateMachine } from "../../../src/kv/state-machine.ts";
import { assert } from "../../../src/lib/assert.ts";
import { fromUtf8, toUtf8 } from "../../../src/lib/bytes.ts";
import { ByteReader } from "../../../src/lib/codec.ts";
import type { Entry } from "../../../src/raft/types.ts";
import { decodeCommand, levelOf } from "../../../src/wire/command.ts";
import type { ExpireCommand } from "../../../src/wire/commands/expire.ts";
import type { RenewCommand } from "../../../src/wire/commands/renew.ts";
import { leaseLevel, overdueLevel } from "../../../src/wire/feature-level.ts";
import type { LogCommand } from "../../../src/wire/log-command.ts";
import type { Transaction } from "../../../src/wire/transaction/transaction.ts";
import { decodeTransactionResult } from "../../../src/wire/transaction/transaction-result.ts";
import { renewedIn } from "../../support/state/timed-replica.ts";
import { TransactionModel } from "../../unit/kv/transaction-model.ts";
import { modelOfRecord } from "../history/model-of.ts";
import type { ModelRecord } from "../history/versions.ts";

/**
 * A lease or a key that is due ends within this much lease time, in ms, under every fault. A leader whose store hangs does
 * not see what is due, so this is more than in a sound cluster.
 */
const lateMsMax = 5_000;

/**
 * Follows the log with a model of leases and times to live. Nothing may end before its time, everything must end soon after
 * its time, and a lease must live as long as its holder was told.
 */
export class LifetimeChecker {
  readonly counts = { expiredLeases: 0, expiredKeys: 0, renewals: 0, lateRenewals: 0 };
  readonly #model = new TransactionModel();
  readonly #nowMs: () => number;
  /** For each lease, how often a committed entry has renewed it. */
  readonly #renewals = new Map<string, number>();
  /** For each lease, until when its holder relies on it, and when it has expired, in ms of virtual time. */
  readonly #promisedMs = new Map<string, number>();
  readonly #expiredMs = new Map<string, number>();
  /** The leases and keys that are due, and the lease time of the first command at which they were. */
  #dueSinceMs = new Map<string, number>();
  /** The renewals in any log that no node has applied yet, by their index and term. */
  readonly #unapplied = new Map();
  #appliedIndex = 0;
  #isInUse = false;

  constructor(revision: number, nowMs: () => number) {
    this.#model.revision = revision;
    this.#nowMs = nowMs;
  }

  /** Whether a lease with this id exists, or a key with this name. */
  has(name: string): boolean {
    return this.#model.leases.has(name) || this.#model.records.has(name);
  }

  written(entries: readonly Entry[], isDecided: (entry: Entry) => boolean): void {
    for (const entry of entries) {
      const { kind, index, term, data } = entry;
      const command = kind === "command" && index > this.#appliedIndex ? decodeCommand(data) : undefined;
      if (command?.type !== "renew") continue;
      const leases = command.renewals.flatMap(({ ids }) => Buffer.from(ids).toString("hex").match(/.{16}/g));
      this.#unapplied.set(`${index}/${term}`, { index, leases, isDecided: () => isDecided(entry) });
    }
  }

  reached(index: number): void {
    this.#appliedIndex = Math.max(this.#appliedIndex, index);
    for (const [name, each] of this.#unapplied) if (each.index <= index) this.#unapplied.delete(name);
  }

  /** The holder of a lease has got this many successful renewals, and now relies on the lease until this virtual time. */
  promised(id: string, renewals: number, untilMs: number): void {
    const waiting = [...this.#unapplied.values()]
      .filter((each) => each.leases.includes(id) && each.isDecided())
      .flatMap(({ leases }) => leases.filter((lease) => lease === id));
    assert(
      renewals <= (this.#renewals.get(id) ?? 0) + waiting.length,
      "a renewal is answered only after it is committed",
    );
    this.#promisedMs.set(id, untilMs);
    this.#checkPromise(id);
  }

  /**
   * Call this once for each command that takes effect. For a command that needs the level of leases, it checks the result
   * and returns the changed keys. For other commands it returns undefined.
   */
  applied(
    machine: StateMachine,
    command: LogCommand,
    result: Result,
    isAuthEnabled: boolean,
  ): Map<string, ModelRecord | undefined> | undefined {
    const model = this.#model;
    const isTimed =
      ["transaction", "renew", "expire"].includes(command.type) &&
      levelOf({ ...command, idempotency: undefined }) >= leaseLevel;
    const before = isTimed ? new Map(model.records) : undefined;
    this.#isInUse ||= before !== undefined;
    model.clockMs = machine.clockMs;
    model.wallMs = machine.clockMs + machine.wallOffsetMs;
    if (this.#isInUse) this.#checkDue();
    if (this.#isInUse && machine.featureLevel >= overdueLevel) this.#checkUnseen(command, result);
    if (command.type === "put") model.put(fromUtf8(command.key), new Uint8Array(command.value));
    else if (command.type === "delete") model.delete(fromUtf8(command.key));
    else if (command.type === "transaction") this.#run(command.transaction, result);
    else if (command.type === "renew") this.#renew(machine, command, result, isAuthEnabled);
    else if (command.type === "expire") this.#expire(machine, command, result);
    if (before === undefined) return undefined;
    assert(
      result.revision === model.revision,
      `${command.type} makes revision ${model.revision}, found ${result.revision}`,
    );
    const changes = new Map<string, ModelRecord | undefined>();
    for (const key of before.keys()) if (!model.records.has(key)) changes.set(key, undefined);
    for (const [key, record] of model.records)
      if (record !== before.get(key)) changes.set(key, modelOfRecord(record));
    return changes;
  }

  /**
   * Call this before `applied`, also for a command that was not done. Follows what a client's command has ended before its
   * own work, and returns the deleted keys.
   */
  endedFirst(machine: StateMachine, command: LogCommand): Map<string, undefined> {
    const model = this.#model;
    const ended = new Map<string, undefined>();
    const isOfClient = command.type === "put" || command.type === "delete" || command.type === "transaction";
    if (!this.#isInUse || !isOfClient || machine.featureLevel < overdueLevel) return ended;
    const { clockMs, wallOffsetMs } = machine;
    if (machine.revision > model.revision)
      for (const { kind, key } of machine.eventsFrom(model.revision + 1))
        if (kind === "expired") ended.set(fromUtf8(key), undefined);
    for (const [id, { deadlineMs }] of model.leases) {
      if (deadlineMs > clockMs || machine.leases.get(id)?.deadlineMs === deadlineMs) continue;
      model.leases.delete(id);
      this.counts.expiredLeases++;
      this.#expiredMs.set(id, this.#nowMs());
      this.#checkPromise(id);
    }
    for (const [key, { lease, expires = Infinity }] of model.records) {
      const hasLostLease = lease !== undefined && !model.leases.has(lease);
      assert(!hasLostLease || ended.has(key), `"${key}" ends with its lease`);
      if (!ended.has(key)) continue;
      assert(hasLostLease || expires <= clockMs + wallOffsetMs, `a command ends "${key}" before its time`);
      model.records.delete(key);
    }
    if (ended.size > 0) model.revision++;
    return ended;
  }

  /** A command must find what it would find if everything overdue had ended. */
  #checkUnseen(command: LogCommand, { status, payload }: Result): void {
    const { leases, records, clockMs, wallMs } = this.#model;
    const model = Object.assign(new TransactionModel(), this.#model);
    model.leases = new Map([...leases].filter(([, { deadlineMs }]) => deadlineMs > clockMs));
    model.records = new Map(
      [...records].filter(
        ([, { lease, expires = Infinity }]) =>
          expires > wallMs && (lease === undefined || model.leases.has(lease)),
      ),
    );
    if (command.type === "put" || command.type === "delete") {
      const key = fromUtf8(command.key);
      assert(model.records.has(key) === records.has(key), `a ${command.type} meets the overdue key "${key}"`);
    }
    if (command.type !== "transaction") return;
    const { transaction } = command;
    const found = status === "OK" ? decodeTransactionResult(new ByteReader(payload), transaction) : status;
    assert(Bun.deepEquals(found, model.run(transaction)), "a transaction sees nothing that is overdue");
  }

  /** Compares a replica that has applied the whole log with the model. */
  checkReplica(name: string, machine: StateMachine): void {
    const { leases, records } = this.#model;
    assert(
      machine.leases.size === leases.size,
      `${name} has ${machine.leases.size} leases, wanted ${leases.size}`,
    );
    for (const [id, { deadlineMs }] of leases)
      assert(machine.leases.get(id)?.deadlineMs === deadlineMs, `${name} has the deadline of lease ${id}`);
    for (const [key, { lease, expires }] of records) {
      const found = machine.getRecord(toUtf8(key));
      assert(
        found?.lease === lease && found?.expires === expires,
        `${name} has the lease and the expiry of "${key}"`,
      );
    }
  }

  #run(transaction: Transaction, { status, payload }: Result): void {
    const wanted = this.#model.run(transaction);
    if (!this.#isInUse) return;
    const found = status === "OK" ? decodeTransactionResult(new ByteReader(payload), transaction) : status;
    if (!Bun.deepEquals(found, wanted))
      assert(
        false,
        `a transaction finds what the model of leases finds:\n${Bun.inspect({ found, wanted }, { depth: 9 })}`,
      );
  }

  #renew(
    machine: StateMachine,
    { renewals }: RenewCommand,
    { payload }: Result,
    isAuthEnabled: boolean,
  ): void {
    const { leases, clockMs } = this.#model;
    const told = renewedIn(payload);
    for (const { principal, ids } of renewals)
      for (const reader = new ByteReader(ids); reader.remaining > 0;) {
        const id = reader.id();
        // A renewal without a user can be under way while users are turned on. It must renew nothing.
        const isOverdue =
          machine.featureLevel >= overdueLevel && (leases.get(id)?.deadlineMs ?? 0) <= clockMs;
        const ttlMs = isOverdue || (isAuthEnabled && principal === 0) ? 0 : (leases.get(id)?.ttlMs ?? 0);
        assert(told.shift() === ttlMs, "a renewal succeeds if and only if the lease exists");
        this.counts[ttlMs === 0 ? "lateRenewals" : "renewals"]++;
        if (ttlMs === 0) continue;
        leases.set(id, { ttlMs, deadlineMs: clockMs + ttlMs });
        this.#renewals.set(id, (this.#renewals.get(id) ?? 0) + 1);
      }
  }

  /** A command may leave due work, if its result says so. */
  #expire(machine: StateMachine, { upToMs }: ExpireCommand, { payload }: Result): void {
    const { leases, records, clockMs, wallMs } = this.#model;
    assert(
      upToMs === wallMs,
      `the leader expires keys up to ${upToMs}, and the wall time of the log is ${wallMs}`,
    );
    const hasMore = payload[0] === 1;
    for (const [id, { deadlineMs }] of leases) {
      if (machine.leases.get(id) !== undefined) {
        assert(hasMore || deadlineMs > clockMs, "a lease that is due ends");
        continue;
      }
      assert(deadlineMs <= clockMs, `a lease ends ${deadlineMs - clockMs} ms before its deadline`);
      leases.delete(id);
      this.counts.expiredLeases++;
      this.#expiredMs.set(id, this.#nowMs());
      this.#checkPromise(id);
    }
    const { size } = records;
    for (const [key, { lease, expires = Infinity }] of records) {
      const hasLostLease = lease !== undefined && !leases.has(lease);
      if (machine.get(toUtf8(key)) !== undefined) {
        assert(!hasLostLease && (hasMore || expires > wallMs), `"${key}" is due, and expires`);
        continue;
      }
      assert(hasLostLease || expires <= wallMs, `"${key}" expires ${expires - wallMs} ms before its time`);
      records.delete(key);
      if (!hasLostLease) this.counts.expiredKeys++;
    }
    if (records.size < size) this.#model.revision++;
  }

  #checkPromise(id: string): void {
    const earlyMs = (this.#promisedMs.get(id) ?? 0) - (this.#expiredMs.get(id) ?? Infinity);
    assert(
      earlyMs <= 0,
      `a lease expires ${Math.ceil(earlyMs)} ms before the time that its holder relies on`,
    );
  }

  #checkDue(): void {
    const { leases, records, clockMs, wallMs } = this.#model;
    const due = new Map<string, number>();
    for (const [id, { deadlineMs }] of leases) if (deadlineMs <= clockMs) due.set(id, deadlineMs);
    for (const [key, { expires = Infinity }] of records)
      if (expires <= wallMs)
        due.set(`${key} at ${expires}`, this.#dueSinceMs.get(`${key} at ${expires}`) ?? clockMs);
    for (const [name, sinceMs] of due)
      assert(clockMs - sinceMs <= lateMsMax, `${name} has been due for ${clockMs - sinceMs} ms`);
    this.#dueSinceMs = due;
  }
}
