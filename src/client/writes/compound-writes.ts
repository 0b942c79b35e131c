import type { Bytes } from "../../lib/bytes.ts";
import type { ByteReader } from "../../lib/codec.ts";
import type { AnswerHead } from "../../rpc/reply.ts";
import type { TxnComparison } from "../../wire/transaction/comparison.ts";
import type { Transaction, TxnOperation } from "../../wire/transaction/transaction.ts";
import { type GivenKey, givenKeyOf } from "../arguments/array-key.ts";
import { bytesOf, type GivenBytes, keepBytes } from "../arguments/given-bytes.ts";
import {
  checkTtl,
  type GivenLifetime,
  lifetimeOf,
  lifetimeOr,
  type PutLifetime,
} from "../arguments/given-lifetime.ts";
import { additionOf, checkWhole } from "../arguments/given-numbers.ts";
import { shown } from "../arguments/given-options.ts";
import { keyOf } from "../arguments/given-range.ts";
import { checkOptions, optionsOf } from "../arguments/unknown-options.ts";
import type { IncrementOptions, PutOptions, WriteOptions } from "../call-options.ts";
import { changeOf, type SendChange } from "./change.ts";

/** A change of one key, as a part of a batch. */
export type BatchChange =
  | ({ readonly type: "put"; readonly key: GivenBytes; readonly value: GivenBytes } & GivenLifetime)
  | { readonly type: "delete"; readonly key: GivenBytes };

/**
 * Implements the client's convenience writes, such as `increment` and `compareAndSet`, as one transaction each. Each
 * method rejects with TypeError when an argument is not valid.
 */
export class CompoundWrites {
  readonly #send: SendChange;

  constructor(send: SendChange) {
    this.#send = send;
  }

  /**
   * Sends a put that has a time to live, a lease or `whileHeld`. The plain put command cannot carry these options, so this
   * method sends a transaction.
   */
  async put(key: GivenBytes, value: GivenBytes, options: PutOptions): Promise<number> {
    const put = putOf(keyOf(key), valueBytes(value), lifetimeOf(options));
    return this.#send("put", changeOf(transactionOf([], [put])), readRevision, options);
  }

  async delete(key: GivenBytes, options: WriteOptions): Promise<boolean> {
    return this.#ifExists("delete", keyOf(key), deleteOf, options);
  }

  async expire(key: GivenBytes, ttlMs: number, options: WriteOptions): Promise<boolean> {
    const lifetime = { lease: "keep", expiry: { ttlMs: checkTtl(ttlMs) } };
    return this.#ifExists("set the TTL", keyOf(key), (kept) => putOf(kept, undefined, lifetime), options);
  }

  async persist(key: GivenBytes, options: WriteOptions): Promise<boolean> {
    return this.#ifExists(
      "remove the TTL",
      keyOf(key),
      (kept) => putOf(kept, undefined, { lease: "keep" }),
      options,
    );
  }

  async putIfAbsent(key: GivenBytes, value: GivenBytes, options: PutOptions): Promise<boolean> {
    return this.#putIf(
      { subject: "created", relation: "equal", keys: keyOf(key), operand: 0 },
      value,
      options,
    );
  }

  async compareAndSet(
    key: GivenBytes,
    expected: GivenBytes | undefined,
    value: GivenBytes,
    options: PutOptions,
  ): Promise<boolean> {
    if (expected === undefined) return this.putIfAbsent(key, value, options);
    const operand = valueBytes(expected);
    return this.#putIf({ subject: "value", relation: "equal", keys: keyOf(key), operand }, value, options);
  }

  async putIfRevision(
    key: GivenBytes,
    value: GivenBytes,
    revision: number,
    options: PutOptions,
  ): Promise<boolean> {
    const operand = checkWhole("revision", revision, 0);
    return this.#putIf({ subject: "modified", relation: "equal", keys: keyOf(key), operand }, value, options);
  }

  async increment(key: GivenKey, by: bigint | number, options: IncrementOptions): Promise<bigint> {
    const add = additionOf(givenKeyOf(key), by, options);
    return this.#send("increment", changeOf(transactionOf([], [add])), readSum, options);
  }

  async batch(changes: Iterable<BatchChange>, options: PutOptions): Promise<number> {
    const lifetime = lifetimeOf(options);
    const operations = Array.from(changes, (change) => operationOf(change, lifetime));
    const change = changeOf(transactionOf([], operations), true);
    return this.#send("write the batch", change, readRevision, options);
  }

  #ifExists(
    name: string,
    key: Bytes,
    operationOn: (key: Bytes) => TxnOperation,
    options: WriteOptions,
  ): Promise<boolean> {
    const exists = { subject: "created", relation: "greater", keys: key, operand: 0 } as const;
    return this.#send(name, changeOf(transactionOf([exists], [operationOn(key)])), readIsTrue, options);
  }

  #putIf(
    comparison: TxnComparison & { readonly keys: Bytes },
    value: GivenBytes,
    options: PutOptions,
  ): Promise<boolean> {
    const put = putOf(comparison.keys, valueBytes(value), lifetimeOf(options));
    return this.#send("put", changeOf(transactionOf([comparison], [put])), readIsTrue, options);
  }
}

/** Builds a transaction that runs `ifTrue` if all comparisons hold. If one operation fails, none takes effect. */
export function transactionOf(
  comparisons: readonly TxnComparison[],
  ifTrue: readonly TxnOperation[],
): Transaction {
  return { continuesAfterFailure: false, comparisons, ifTrue, ifFalse: [] };
}

/** Returns a put operation. If `value` is undefined, the key must exist and keeps its value. */
export function putOf(key: Bytes, value: Bytes | undefined, lifetime?: PutLifetime): TxnOperation {
  return { type: "put", key, value, returnsPrevious: false, ...lifetime };
}

export function deleteOf(key: Bytes): TxnOperation {
  return { type: "delete", key, returnsPrevious: false };
}

export function valueBytes(given: GivenBytes): Bytes {
  return bytesOf(keepBytes("value", given));
}

function operationOf(change: BatchChange, lifetime: PutLifetime): TxnOperation {
  if (change?.type === "put" || change?.type === "delete")
    checkOptions(
      "write the batch",
      change,
      change.type === "put" ? optionsOf.batchPut : optionsOf.batchDelete,
    );
  if (change?.type === "put")
    return putOf(keyOf(change.key), valueBytes(change.value), lifetimeOr(change, lifetime));
  if (change?.type === "delete") return deleteOf(keyOf(change.key));
  throw new TypeError(
    `Cannot write the batch: found ${shown(change)}, wanted {type: "put", key, value} or {type: "delete", key}`,
  );
}

/** Decodes the first byte of a transaction's result: whether all comparisons were true. */
function readIsTrue(payload: ByteReader): boolean {
  return payload.u8() === 1;
}

export function readRevision(_: ByteReader, { revision }: AnswerHead): number {
  return revision;
}

/**
 * Decodes the sum that a transaction with a single `add` returns. Skips the result's first two bytes: whether the
 * comparisons were true, and the status of the `add`.
 */
function readSum(payload: ByteReader): bigint {
  payload.pass(2);
  return payload.i64();
}
