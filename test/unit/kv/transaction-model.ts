/**
 * A simple model of transactions: a Map of records, which is copied before each step that may have to be undone. It has
 * no store, no buffers and no pauses.
 */

import type { LeaseTimes } from "../../../src/kv/lease/lease-rows.ts";
import { type Bytes, fromUtf8, toUtf8 } from "../../../src/lib/bytes.ts";
import type { KeyRange } from "../../../src/wire/key-range.ts";
import type { KeyRecord, Lifetime } from "../../../src/wire/key-record.ts";
import type { Status } from "../../../src/wire/result-status.ts";
import type { TxnComparison } from "../../../src/wire/transaction/comparison.ts";
import type { Transaction, TxnOperation } from "../../../src/wire/transaction/transaction.ts";
import type { OperationResult, TransactionResult } from "../../../src/wire/transaction/transaction-result.ts";

type Leases = Map<string, LeaseTimes>;
type Records = Map<string, KeyRecord>;
/** A transaction fails as a whole with this status. */
class Failure {
  readonly status: Status;

  constructor(status: Status) {
    this.status = status;
  }
}

/** Keys are ASCII text here. */
export class TransactionModel {
  records: Records = new Map();
  revision = 1;
  leases: Leases = new Map();
  /** Lease time and wall time of the next transaction. */
  clockMs = 0;
  wallMs = 0;

  put(key: string, value: Bytes): void {
    putAt(this.records, key, value, ++this.revision);
  }

  delete(key: string): boolean {
    if (!this.records.delete(key)) return false;
    this.revision++;
    return true;
  }

  /** Returns the results, or the status of the failure. */
  run(transaction: Transaction): TransactionResult | Status {
    const run = new Run(this);
    try {
      const result = run.transaction(transaction);
      const touched = [...run.touched].filter((key) => this.records.has(key) || run.records.has(key));
      if (touched.length > 0) this.revision++;
      this.records = run.records;
      this.leases = run.leases;
      return result;
    } catch (error) {
      if (error instanceof Failure) return error.status;
      throw error;
    }
  }
}

class Run {
  readonly #before: Records;
  readonly #revision: number;
  records: Records;
  touched = new Set<string>();
  leases: Leases;
  readonly #model: TransactionModel;

  constructor(model: TransactionModel) {
    this.#model = model;
    this.#before = model.records;
    this.#revision = model.revision + 1;
    this.records = new Map(model.records);
    this.leases = new Map(model.leases);
  }

  transaction(transaction: Transaction): TransactionResult {
    const isTrue = transaction.comparisons.every((comparison) => this.#isTrue(comparison));
    const results: OperationResult[] = [];
    for (const operation of isTrue ? transaction.ifTrue : transaction.ifFalse) {
      const [records, touched, leases] = [new Map(this.records), new Set(this.touched), new Map(this.leases)];
      try {
        results.push(this.#operation(operation));
      } catch (error) {
        if (!(error instanceof Failure) || !transaction.continuesAfterFailure) throw error;
        this.records = records;
        this.touched = touched;
        this.leases = leases;
        results.push({ status: error.status });
      }
    }
    return { isTrue, results };
  }

  #isTrue({ subject, relation, keys, operand }: TxnComparison): boolean {
    const names = keys instanceof Uint8Array ? [fromUtf8(keys)] : namesIn(this.#before, keys);
    const holds = (found, wanted) => {
      if (relation === "equal") return found === wanted;
      if (relation === "not-equal") return found !== wanted;
      return relation === "less" ? found < wanted : found > wanted;
    };
    if (subject === "keys") return holds(names.length, operand);
    return (names.length === 0 ? [""] : names).every((name) => {
      const record = this.#before.get(name);
      if (subject === "number") return holds(numberOf(record), operand);
      if (subject === "value" && record === undefined) return false;
      const found =
        subject === "value"
          ? fromUtf8(record!.value)
          : subject === "lease"
            ? (record?.lease ?? "0000000000000000")
            : (record?.[subject] ?? 0);
      return holds(found, operand instanceof Uint8Array ? fromUtf8(operand) : operand);
    });
  }

  #operation(operation: TxnOperation): OperationResult {
    switch (operation.type) {
      case "get": {
        const record = this.records.get(fromUtf8(operation.key));
        return record === undefined ? { status: "ErrNoKey" } : { status: "OK", record };
      }
      case "range": {
        const all = namesIn(this.records, operation.range);
        const names = operation.limit === 0 ? all : all.slice(0, operation.limit);
        const hasMore = names.length < all.length;
        if (operation.reads === "count") return { status: "OK", count: names.length, hasMore };
        const isWhole = operation.reads === "records";
        const rows = names.map((name) => ({
          key: toUtf8(name),
          record: isWhole ? this.records.get(name) : undefined,
        }));
        return { status: "OK", rows, hasMore };
      }
      case "put": {
        const key = fromUtf8(operation.key);
        const record = this.records.get(key);
        const value = operation.value ?? record?.value;
        if (value === undefined) throw new Failure("ErrNoKey");
        const { expiry } = operation;
        const { wallMs } = this.#model;
        const lease = operation.lease === "keep" ? record?.lease : operation.lease;
        if (lease !== undefined && !this.leases.has(lease)) throw new Failure("ErrNoLease");
        if (expiry === undefined) this.#put(key, value, { lease });
        else if (expiry === "keep") this.#put(key, value, { lease, expires: record?.expires });
        else if ("ttlMs" in expiry) this.#put(key, value, { lease, expires: wallMs + expiry.ttlMs });
        else if (expiry.atMs > wallMs) this.#put(key, value, { lease, expires: expiry.atMs });
        else this.#delete(key);
        return { status: "OK", ...(operation.returnsPrevious ? { record } : {}) };
      }
      case "delete": {
        const key = fromUtf8(operation.key);
        const record = this.records.get(key);
        if (record === undefined) return { status: "ErrNoKey" };
        this.#delete(key);
        return { status: "OK", ...(operation.returnsPrevious ? { record } : {}) };
      }
      case "query": {
        const { range, reads, sortBy, isDescending, limit, candidates, ...bounds } = operation.query;
        const all = namesIn(this.records, range).map((name) => ({ name, ...this.records.get(name)! }));
        const propertyOf = (row) =>
          sortBy === "key" ? row.name : sortBy === "value" ? fromUtf8(row.value) : row[sortBy];
        const order = (a, b) => Number(propertyOf(a) > propertyOf(b)) - Number(propertyOf(a) < propertyOf(b));
        const matches = (reads === "count" ? [] : all.slice(0, candidates || undefined))
          .filter(({ created }) => created >= bounds.createdMin && created <= (bounds.createdMax || Infinity))
          .filter(
            ({ modified }) => modified >= bounds.modifiedMin && modified <= (bounds.modifiedMax || Infinity),
          )
          .sort((a, b) => (isDescending ? order(b, a) : order(a, b)));
        const rows = matches.slice(0, limit || undefined).map(({ name, ...record }) => ({
          key: toUtf8(name),
          record: reads === "heads" ? { ...record, value: new Uint8Array(0) } : record,
        }));
        return { status: "OK", rows, hasMore: rows.length < matches.length, count: all.length };
      }
      case "clear":
      case "delete-range": {
        const names = namesIn(this.records, operation.range);
        const rows = names.map((name) => ({ key: toUtf8(name), record: this.records.get(name) }));
        for (const name of names) this.#delete(name);
        return { status: "OK", ...(operation.returnsPrevious ? { rows } : {}), count: names.length };
      }
      case "add": {
        const key = fromUtf8(operation.key);
        const record = this.records.get(key);
        const sum = numberOf(record) + operation.by;
        if (sum < (operation.min ?? sum) || sum > (operation.max ?? sum)) throw new Failure("ErrOutOfBounds");
        if (!fits(sum)) throw new Failure("ErrOverflow");
        const getsTtl = operation.ttlMs !== undefined && (record?.lease ?? record?.expires) === undefined;
        this.#put(
          key,
          toUtf8(`${sum}`),
          getsTtl ? { expires: this.#model.wallMs + operation.ttlMs } : record,
        );
        return { status: "OK", sum };
      }
      case "grant": {
        const { lease, ttlMs } = operation;
        if (this.leases.has(lease)) throw new Failure("ErrLeaseExists");
        this.leases.set(lease, { ttlMs, deadlineMs: this.#model.clockMs + ttlMs });
        return { status: "OK" };
      }
      case "revoke": {
        if (!this.leases.delete(operation.lease)) throw new Failure("ErrNoLease");
        const attached = [...this.records].filter(([, { lease }]) => lease === operation.lease);
        for (const [name] of attached) this.#delete(name);
        return { status: "OK", count: attached.length };
      }
      case "transaction":
        return { status: "OK", transaction: this.transaction(operation.transaction) };
    }
  }

  #put(key: string, value: Bytes, lifetime: Lifetime | undefined): void {
    putAt(this.records, key, value, this.#revision, lifetime);
    this.touched.add(key);
  }

  #delete(key: string): void {
    this.records.delete(key);
    this.touched.add(key);
  }
}

/** Several puts at one revision count as one. */
function putAt(records: Records, key: string, value: Bytes, revision: number, lifetime: Lifetime = {}): void {
  const old = records.get(key);
  const count = old === undefined ? 1 : old.count + (old.modified === revision ? 0 : 1);
  records.set(key, { ...lifetime, value, created: old?.created ?? revision, modified: revision, count });
}

function namesIn(records: Records, { start, end }: KeyRange): string[] {
  const [from, to] = [fromUtf8(start), end === undefined ? undefined : fromUtf8(end)];
  return [...records.keys()].filter((name) => name >= from && (to === undefined || name < to)).sort();
}

function numberOf(record: KeyRecord | undefined): bigint {
  const text = record === undefined ? "0" : fromUtf8(record.value);
  if (/^-?\d+$/.test(text) && `${BigInt(text)}` === text && fits(BigInt(text))) return BigInt(text);
  throw new Failure("ErrNotNumber");
}

function fits(number: bigint): boolean {
  return number >= -(2n ** 63n) && number < 2n ** 63n;
}
