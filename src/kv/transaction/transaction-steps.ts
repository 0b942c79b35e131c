import { unreachable } from "../../lib/assert.ts";
import { type Bytes, emptyBytes } from "../../lib/bytes.ts";
import { ByteReader, ByteWriter } from "../../lib/codec.ts";
import { counterFailureLevel, numbersLevel, wideLevel } from "../../wire/feature-level.ts";
import { isInRange, type KeyRange } from "../../wire/key-range.ts";
import { encodeKeyRecord, type KeyRecord } from "../../wire/key-record.ts";
import type { Query } from "../../wire/query.ts";
import { type Status, statusNumber } from "../../wire/result-status.ts";
import {
  changedBytesMax,
  clearedBytesMax,
  commandTimeMsMax,
  effortOf,
  readBytesMax,
  returnedBytesMax,
  returnedRowsMax,
  scannedKeysMax,
  visitedKeysMax,
} from "../../wire/state-limits.ts";
import type { KeyCountComparison, RecordComparison } from "../../wire/transaction/comparison.ts";
import {
  type CounterFailure,
  encodeCounterFailure,
  failureFlags,
  isCounterStatus,
} from "../../wire/transaction/counter-failure.ts";
import { addToNumber, exceededBoundOf } from "../../wire/transaction/decimal-number.ts";
import type { PutExpiry } from "../../wire/transaction/put-operation.ts";
import type {
  AddOperation,
  DeleteOperation,
  DeleteRangeOperation,
  GetOperation,
  PutOperation,
  RangeOperation,
  RevokeOperation,
  Transaction,
  TxnOperation,
} from "../../wire/transaction/transaction.ts";
import { endMark, moreMark, rowMark } from "../../wire/transaction/transaction-result.ts";
import { type Steps, stepBytes } from "../execution.ts";
import type { Overdue } from "../expiry/overdue.ts";
import { userKey } from "../keys.ts";
import { Selector } from "../query-selector.ts";
import { plainResult, type Result } from "../result.ts";
import type { ReadState } from "../state.ts";
import type { AtSequence } from "../state-store.ts";
import type { RowFilter } from "../store-walk.ts";
import { type BufferOwner, ChangeBuffer, valueBytesOf } from "./change-buffer.ts";
import { isRelated, isTrueFor } from "./comparison.ts";
import { LeaseChanges, type LeaseLimits } from "./lease-changes.ts";
import { type Parts, StoredKeys } from "./stored-keys.ts";

/** Thrown when a transaction exceeds a limit. Then the whole transaction fails. */
class TransactionLimitExceeded extends Error {}

/** What a transaction's result depends on, besides the state. */
export interface TransactionContext {
  /** The wall time of the transaction, in ms since 1970. */
  readonly wallMs: number;
  /** The revision that its changes will have. */
  readonly revision: number;
  readonly leaseLimits: LeaseLimits;
  readonly effortMax: number;
  /** The transaction does not see what is overdue. The caller ends it before it writes the changes. */
  readonly overdue: Pick<Overdue, "hasKey" | "hasLease"> | undefined;
}

/** A clear or a revocation deletes this many keys one by one, and the rest as one `Clearance`. */
const listedKeysMax = 64;
/** Up to this many bytes of cleared keys are remembered, which spares a second walk when they are deleted. */
const rememberedBytesMax = 8_000_000;

/** Shorter results are copied, which is faster than creating a view. */
const shortBytes = 1024;

const comparedParts = {
  value: "record",
  number: "record",
  created: "wholeHead",
  count: "wholeHead",
  modified: "head",
  lease: "head",
} as const;

const free = (): void => {};
const never = (): boolean => false;

/**
 * Runs a transaction. The store must not change until the transaction is done. All writes are buffered, so the transaction
 * can be abandoned between any two steps.
 */
export class TransactionSteps {
  readonly buffer: ChangeBuffer;
  readonly leases: LeaseChanges;
  readonly #state: ReadState;
  readonly #stored: StoredKeys;
  readonly #wallMs: number;
  readonly #isOverdue: (key: Bytes) => boolean;
  /** The encoded results of the operations. transaction-result.ts describes the format. */
  readonly payload = new ByteWriter(32);
  /** A view of the store without this transaction's changes. All comparisons read it, even those of nested transactions. */
  readonly #before: ChangeBuffer;
  #visitedKeys = 0;
  #changedBytes = 0;
  #scannedKeys = 0;
  #returnedRows = 0;
  #clearedBytes = 0;
  #pastBytes = 0;
  #effort = 0;
  readonly #effortMax: number;
  /** The revision that a query has asked for in vain. */
  #wantedRevision = 0;
  /** Where the last failure at a number was. Each transaction that it ends adds its position. */
  #failure: CounterFailure | undefined;
  #selector: Selector | undefined;

  constructor(state: ReadState, { wallMs, revision, leaseLimits, effortMax, overdue }: TransactionContext) {
    this.#state = state;
    this.#wallMs = wallMs;
    this.#effortMax = effortMax;
    this.#stored = new StoredKeys(state, (effort) => this.#spend(effort));
    this.#isOverdue = overdue === undefined ? never : (key) => overdue.hasKey(key);
    const isLeaseOverdue = overdue === undefined ? never : (id: string) => overdue.hasLease(id);
    this.leases = new LeaseChanges(state.leases, leaseLimits, isLeaseOverdue);
    const owner: BufferOwner = {
      stored: this.#stored,
      mayAskOverdue: (key) => this.#load(key, undefined),
      passed: (by) => {
        if (by === "time") this.#spend(effortOf.overdueKey);
        else if (by === "change") this.#visit();
        else this.#scan();
      },
      mayHaveOverdue: overdue !== undefined,
      isOverdue: this.#isOverdue,
    };
    this.buffer = new ChangeBuffer(revision, owner);
    this.#before = new ChangeBuffer(revision, owner);
  }

  /** Bytes of keys and values that were put and deleted so far. */
  get changedBytes(): number {
    return this.#changedBytes;
  }

  /** Bytes of the keys that clearances delete. */
  get clearedBytes(): number {
    return this.#clearedBytes;
  }

  /** Bytes of values that were read from the store so far. */
  get readBytes(): number {
    return this.buffer.readBytes + this.#before.readBytes + this.#pastBytes;
  }

  /** The part of `readBytes` that counts towards `readBytesMax`. */
  get #chargedBytes(): number {
    return this.readBytes - (this.#state.featureLevel >= numbersLevel ? this.#before.headBytes : 0);
  }

  /** What it has spent of `effortMax` so far. */
  get effort(): number {
    return this.#effort;
  }

  /** See `Execution.readBytes`. */
  get workBytes(): number {
    return this.readBytes + this.#effort * stepBytes;
  }

  /** About how much memory its results take. */
  get heldBytes(): number {
    return this.payload.length + (this.#selector?.bytes ?? 0);
  }

  /** `status` is what `run` has returned, and `revision` that of the state after the transaction. */
  resultOf(status: Status, revision: number): Result {
    const { payload } = this;
    if (status === "ErrRevision") {
      payload.clear();
      payload.varint(this.#wantedRevision);
    } else if (this.#failure !== undefined && isCounterStatus(status)) {
      payload.clear();
      encodeCounterFailure(payload, this.#failure);
    } else if (status !== "OK") return plainResult(status, revision);
    return { status, revision, payload: payload.length < shortBytes ? payload.copy() : payload.take() };
  }

  /**
   * Runs the transaction. With the status OK, the caller has to write the changes in `buffer` to the store. With any other
   * status, the transaction changes nothing.
   */
  *run(transaction: Transaction): Steps<Status> {
    try {
      return yield* this.#transaction(transaction);
    } catch (error) {
      if (!(error instanceof TransactionLimitExceeded)) throw error;
      return "ErrTooMuch";
    }
  }

  *#transaction(transaction: Transaction): Steps<Status> {
    const { payload, buffer } = this;
    const { comparisons } = transaction;
    let isTrue = true;
    for (let at = 0; isTrue && at < comparisons.length; at++) {
      const comparison = comparisons[at]!;
      const answer = yield* comparison.subject === "keys"
        ? this.#hasKeys(comparison)
        : this.#isTrue(comparison);
      if (typeof answer === "string") {
        if (this.#tellsFailure) this.#failure = { flags: 0, positions: [at] };
        return answer;
      }
      isTrue = answer;
    }
    payload.u8(isTrue ? 1 : 0);
    let position = comparisons.length + (isTrue ? 0 : transaction.ifTrue.length) - 1;
    for (const operation of isTrue ? transaction.ifTrue : transaction.ifFalse) {
      position++;
      const mark = buffer.mark;
      const leaseMark = this.leases.mark;
      const resultAt = payload.length;
      payload.u8(statusNumber("OK"));
      const status = yield* this.#operation(operation);
      if (status === "OK") continue;
      if (hasFailed(operation, status)) {
        this.#failure?.positions.unshift(position);
        if (!transaction.continuesAfterFailure) return status;
        this.#failure = undefined;
        buffer.undoTo(mark);
        this.leases.undoTo(leaseMark);
      }
      payload.shorten(resultAt);
      payload.u8(statusNumber(status));
    }
    return "OK";
  }

  /** Stops at the first key beyond the operand, because further keys cannot change the answer. */
  *#hasKeys({ keys, relation, operand }: KeyCountComparison): Steps<boolean> {
    let count = 0;
    yield;
    for (const key of this.#before.keysIn(keys)) {
      yield;
      if (key === undefined) continue;
      this.#visit();
      if (++count > operand) break;
    }
    return isRelated(relation, count - operand);
  }

  *#isTrue(comparison: RecordComparison): Steps<boolean | "ErrNotNumber"> {
    const { keys } = comparison;
    const before = this.#before;
    const part = comparedParts[comparison.subject];
    yield;
    if (keys instanceof Uint8Array) {
      this.#visit();
      while (!this.#load(keys, part, before)) yield;
      return isTrueFor(comparison, before.getPart(keys, part));
    }
    let isEmpty = true;
    const holds: RowFilter = (row) => {
      if (isTrueFor(comparison, row) !== true) return false;
      this.#visit();
      isEmpty = false;
      return true;
    };
    for (const key of before.keysIn(keys, part === "record" ? undefined : holds)) {
      yield;
      if (key === undefined) continue;
      this.#visit();
      isEmpty = false;
      while (!this.#load(key, part, before)) yield;
      const answer = isTrueFor(comparison, before.getPart(key, part));
      if (answer !== true) return answer;
    }
    return !isEmpty || isTrueFor(comparison, undefined);
  }

  *#operation(operation: TxnOperation): Steps<Status> {
    yield;
    if (operation.type === "transaction") return yield* this.#transaction(operation.transaction);
    if (operation.type === "range") return yield* this.#range(operation);
    if (operation.type === "query") return yield* this.#query(operation.query);
    if ("range" in operation) return yield* this.#deleteRange(operation);
    if (operation.type === "revoke") return yield* this.#revoke(operation);
    this.#visit();
    while (operation.type !== "grant" && !this.#load(operation.key, partFor(operation))) yield;
    switch (operation.type) {
      case "get":
        return this.#get(operation);
      case "put":
        return this.#put(operation);
      case "delete":
        return this.#delete(operation);
      case "grant":
        return this.leases.grant(operation.lease, operation.ttlMs);
      case "add":
        return this.#add(operation);
      default:
        return unreachable(operation);
    }
  }

  #get({ key }: GetOperation): Status {
    const record = this.buffer.getRecord(key);
    if (record === undefined) return "ErrNoKey";
    this.#record(record);
    return "OK";
  }

  #put({ key, value, returnsPrevious, lease, expiry, isPinned }: PutOperation): Status {
    const next = value ?? this.buffer.get(key);
    if (next === undefined) return "ErrNoKey";
    if (returnsPrevious) this.#previous(this.buffer.getRecord(key));
    if (typeof expiry !== "object" || !("atMs" in expiry) || expiry.atMs > this.#wallMs)
      return this.#set(key, next, lease, expiry, isPinned);
    if (lease !== undefined && lease !== "keep" && !this.leases.has(lease)) return "ErrNoLease";
    if (this.buffer.has(key)) this.#remove(key);
    return "OK";
  }

  #set(
    key: Bytes,
    value: Bytes,
    wanted: string | undefined,
    expiry: PutExpiry | undefined,
    pins = false,
  ): Status {
    const before = this.#leaseOf(key);
    const wasPinned = before !== undefined && this.#isPinned(key);
    const lease = wanted === "keep" || (wanted === undefined && wasPinned) ? before : wanted;
    const status = this.leases.move(key, before, lease);
    if (status !== "OK") return status;
    this.#change(key, value.length);
    this.buffer.put(key, value, {
      lease,
      expires: this.#expiresOf(key, expiry),
      isPinned: pins || wasPinned,
    });
    return "OK";
  }

  /** Deletes a key that exists. */
  #remove(key: Bytes): void {
    this.#change(key, 0);
    this.leases.move(key, this.#leaseOf(key), undefined);
    this.buffer.delete(key);
  }

  #leaseOf(key: Bytes): string | undefined {
    const changed = this.buffer.changedLifetime(key);
    if (changed !== undefined) return changed.lease;
    // Every write looks up its key's lease here. So an overdue key is also found before a put that reads nothing.
    return this.#isOverdue(key) || this.buffer.isCleared(key) ? undefined : this.#state.leases.leaseOf(key);
  }

  #isPinned(key: Bytes): boolean {
    return this.buffer.changedLifetime(key)?.isPinned ?? this.#state.leases.pinnedLeaseOf(key) !== undefined;
  }

  /** Returns the wall time at which a key expires after a put, in ms. */
  #expiresOf(key: Bytes, expiry: PutExpiry | undefined): number | undefined {
    if (expiry === undefined) return undefined;
    if (expiry !== "keep")
      return "atMs" in expiry ? expiry.atMs : Math.min(this.#wallMs + expiry.ttlMs, commandTimeMsMax);
    const changed = this.buffer.changedLifetime(key);
    if (changed !== undefined) return changed.expires;
    // Skip the read if no key has an expiry, so that all members get the same result. The call counts towards
    // `readBytesMax`, so it can make the transaction fail, but old builds without expiries never make this call. Once a key
    // has an expiry, the call is safe: expiries need feature level 3, so no member runs such an old build.
    return this.#state.expiries.isEmpty ? undefined : this.buffer.getPart(key, "head")?.expires;
  }

  /**
   * Revokes a lease and deletes its keys. The lease itself does not count as a visit: below level 5 a lease may have exactly
   * `visitedKeysMax` keys, and it must be possible to revoke such a lease.
   */
  *#revoke({ lease }: RevokeOperation): Steps<Status> {
    if (!this.leases.has(lease)) return "ErrNoLease";
    const { leases, featureLevel } = this.#state;
    const listedMax = featureLevel >= wideLevel ? listedKeysMax : Number.POSITIVE_INFINITY;
    let [count, cleared] = [0, 0];
    for (const key of this.leases.keysEverOf(lease)) {
      yield;
      const isListed = count < listedMax || this.buffer.changedLifetime(key) !== undefined;
      if (isListed) this.#visit();
      else this.#scan(key);
      while (!this.#load(key, undefined)) yield;
      if (this.#leaseOf(key) !== lease) continue;
      if (isListed) this.#remove(key);
      else cleared++;
      count++;
    }
    if (cleared > 0)
      this.buffer.clear({
        count: cleared,
        has: (key) => leases.leaseOf(key) === lease,
        keys: () => leases.keysOf(lease),
      });
    this.leases.revoke(lease);
    this.payload.varint(count);
    return "OK";
  }

  #delete({ key, returnsPrevious }: DeleteOperation): Status {
    const { buffer } = this;
    if (!buffer.has(key)) return "ErrNoKey";
    if (returnsPrevious) this.#previous(buffer.getRecord(key));
    this.#remove(key);
    return "OK";
  }

  #add(operation: AddOperation): Status {
    const { key, ttlMs } = operation;
    const value = this.buffer.get(key);
    const sum = addToNumber(value, operation);
    if (typeof sum === "string") {
      if (!this.#tellsFailure) return sum;
      this.#failure = { flags: 0, positions: [] };
      if (sum !== "ErrOutOfBounds") return sum;
      const lacksTtl = ttlMs !== undefined && value !== undefined && this.#isEndless(key);
      this.#failure.flags = exceededBoundOf(value, operation) | (lacksTtl ? failureFlags.lacksTtl : 0);
      return sum;
    }
    this.payload.i64(sum.number);
    return this.#set(key, sum.text, "keep", ttlMs !== undefined && this.#isEndless(key) ? { ttlMs } : "keep");
  }

  #isEndless(key: Bytes): boolean {
    return this.#leaseOf(key) === undefined && this.#expiresOf(key, "keep") === undefined;
  }

  get #tellsFailure(): boolean {
    return this.#state.featureLevel >= counterFailureLevel;
  }

  *#range({ range, reads, limit }: RangeOperation): Steps<Status> {
    const { payload, buffer } = this;
    let count = 0;
    let hasMore = false;
    for (const key of buffer.keysIn(range)) {
      yield;
      if (key === undefined) continue;
      if (limit > 0 && count === limit) {
        hasMore = true;
        break;
      }
      this.#visit();
      count++;
      if (reads === "count") continue;
      while (reads === "records" && !this.#load(key, "record")) yield;
      this.#row(key, reads === "records" ? buffer.getRecord(key) : undefined);
    }
    if (reads === "count") payload.varint(count);
    payload.u8(hasMore ? moreMark : endMark);
    return "OK";
  }

  *#query(query: Query): Steps<Status> {
    const { range, revision } = query;
    const { revision: present, compactRevision } = this.#state;
    if (revision > present || (revision > 0 && revision < compactRevision)) {
      this.#wantedRevision = revision;
      return "ErrRevision";
    }
    const at = revision === 0 ? undefined : { sequence: revision };
    const selector = new Selector(query);
    this.#selector = selector;
    const part = query.reads === "records" || query.sortBy === "value" ? "record" : "wholeHead";
    const isRejected: RowFilter = (row) => {
      if (!selector.wantsRecord || !selector.rejects(row)) return false;
      this.#scan();
      return true;
    };
    const filter = query.sortBy === "key" || query.sortBy === "value" ? undefined : isRejected;
    for (const key of at === undefined ? this.buffer.keysIn(range, filter) : this.#stored.keysIn(range, at)) {
      yield;
      if (key === undefined) continue;
      this.#scan();
      if (!selector.wantsRecord) selector.pass(1);
      else {
        while (at === undefined && !this.#load(key, part)) yield;
        const record = recordOf(
          at === undefined ? this.buffer.getPart(key, part)! : yield* this.#past(key, part, at),
        );
        if (query.sortBy === "value") this.#spend(record.value.length * effortOf.valueByte);
        selector.add(key, record);
      }
      if (selector.bytes > 2 * returnedBytesMax) throw new TransactionLimitExceeded();
    }
    const { rows, hasMore } = selector.finish();
    for (const { key, record } of rows) {
      yield;
      this.#row(key, record);
    }
    this.payload.u8(hasMore ? moreMark : endMark);
    this.payload.varint(selector.count);
    return "OK";
  }

  *#past(key: Bytes, part: "record" | "wholeHead", at: AtSequence): Steps<Parts[typeof part]> {
    const { store, waits } = this.#state;
    let found!: Parts[typeof part];
    const read = (stored: Bytes): void => {
      found = (part === "record" ? store.getRecord(stored, at) : store.getWholeHead(stored, at))!;
    };
    while (!waits.attempt(read, userKey(key))) yield;
    this.#pastBytes += valueBytesOf(found);
    return found;
  }

  /** Reads ahead what the next step needs of a key. Returns false if the transaction must pause and call this again. */
  #load(key: Bytes, part: keyof Parts | undefined, through = this.buffer): boolean {
    if (this.#isOverdue !== never && !this.#stored.load(key, "head")) return false;
    if (part === undefined) return true;
    // If the transaction has replaced the key, do not load the stored value: no limit would count that read.
    return this.#stored.load(key, part === "record" && through.hidesStored(key) ? "wholeHead" : part);
  }

  *#deleteRange({ type, range, returnsPrevious }: DeleteRangeOperation): Steps<Status> {
    const { payload, buffer } = this;
    const listedMax = type === "clear" ? listedKeysMax : Number.POSITIVE_INFINITY;
    let [count, cleared] = [0, 0];
    const remembered = new ByteWriter(0);
    let rest: KeyRange | undefined;
    for (const key of buffer.keysIn(range)) {
      yield;
      if (key === undefined) continue;
      const isListed = count++ < listedMax || buffer.changedLifetime(key) !== undefined;
      if (isListed) this.#visit();
      else this.#scan(key);
      while (returnsPrevious && !this.#load(key, "record")) yield;
      if (returnsPrevious) this.#row(key, buffer.getRecord(key));
      if (isListed) {
        this.#remove(key);
        continue;
      }
      cleared++;
      if (this.#clearedBytes <= rememberedBytesMax) remembered.bytes(key);
      else rest ??= { start: key, end: range.end };
    }
    if (cleared > 0)
      buffer.clear({
        count: cleared,
        has: (key) => isInRange(range, key),
        keys: () => this.#clearedKeys(remembered.view(), rest),
      });
    if (returnsPrevious) payload.u8(endMark);
    payload.varint(count);
    return "OK";
  }

  *#clearedKeys(remembered: Bytes, rest: KeyRange | undefined): Iterable<Bytes | undefined> {
    for (const reader = new ByteReader(remembered); reader.remaining > 0;) yield reader.copiedBytes();
    if (rest !== undefined) yield* this.#stored.keysIn(rest, undefined, free);
  }

  #row(key: Bytes, record: KeyRecord | undefined): void {
    const { payload } = this;
    if (++this.#returnedRows > returnedRowsMax) throw new TransactionLimitExceeded();
    payload.u8(rowMark);
    payload.bytes(key);
    if (record !== undefined) this.#record(record);
    else if (payload.length > returnedBytesMax) throw new TransactionLimitExceeded();
  }

  #record(record: KeyRecord): void {
    if (this.payload.length + record.value.length > returnedBytesMax) throw new TransactionLimitExceeded();
    this.#spend(record.value.length * effortOf.valueByte);
    encodeKeyRecord(this.payload, record);
  }

  #previous(record: KeyRecord | undefined): void {
    this.payload.u8(record === undefined ? 0 : 1);
    if (record !== undefined) this.#record(record);
  }

  /**
   * Counts one more visited key. Throws TransactionLimitExceeded when the transaction has visited more than `visitedKeysMax`
   * keys, or has read more than `readBytesMax` bytes of values.
   */
  #visit(): void {
    if (++this.#visitedKeys > visitedKeysMax || this.#chargedBytes > readBytesMax)
      throw new TransactionLimitExceeded();
  }

  /** Counts a key that an operation of level 5 passes. `cleared` is the key if the operation deletes it. */
  #scan(cleared?: Bytes): void {
    this.#clearedBytes += cleared?.length ?? 0;
    const isTooMuch = ++this.#scannedKeys > scannedKeysMax || this.#clearedBytes > clearedBytesMax;
    if (isTooMuch || this.#chargedBytes > readBytesMax) throw new TransactionLimitExceeded();
  }

  #spend(effort: number): void {
    this.#effort += effort;
    if (this.#effort > this.#effortMax) throw new TransactionLimitExceeded();
  }

  #change(key: Bytes, valueBytes: number): void {
    this.#changedBytes += key.length + valueBytes;
    if (this.#changedBytes > changedBytesMax) throw new TransactionLimitExceeded();
  }
}

/**
 * Whether an operation's `status` counts as a failure. Do not call this with OK. All other statuses are failures, except a
 * missing key (ErrNoKey) in a get or a delete.
 */
function hasFailed(operation: TxnOperation, status: Status): boolean {
  return status !== "ErrNoKey" || (operation.type !== "get" && operation.type !== "delete");
}

/** Returns what an operation reads of its key, if anything. */
function partFor(
  operation: GetOperation | PutOperation | DeleteOperation | AddOperation,
): keyof Parts | undefined {
  if (operation.type === "get" || operation.type === "add" || operation.returnsPrevious) return "record";
  if (operation.type === "delete") return "head";
  if (operation.value === undefined) return "record";
  return operation.expiry === "keep" ? "head" : undefined;
}

function recordOf(found: Parts["record" | "wholeHead"]): KeyRecord {
  return "value" in found ? found : { ...found, value: emptyBytes };
}
