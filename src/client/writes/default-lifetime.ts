/**
 * The lifetime in the options of a call that writes several keys, or that keeps the lifetime of its key. It is for each
 * written key that would otherwise live for ever.
 *
 * No comparison sees a TTL, so an `add` becomes a transaction: a new key gets the lifetime at once, and an existing key is
 * read. From level 9 on, the `add` itself gives that key a TTL. For any other lifetime, a second write follows.
 */

import { type Bytes, keyAsMapKey } from "../../lib/bytes.ts";
import type { ByteReader } from "../../lib/codec.ts";
import type { AnswerHead } from "../../rpc/reply.ts";
import type { Transaction, TxnOperation } from "../../wire/transaction/transaction.ts";
import {
  decodeTransactionResult,
  type OperationResult,
  type TransactionResult,
} from "../../wire/transaction/transaction-result.ts";
import { givesLifetime, lifetimeOf, type PutLifetime } from "../arguments/given-lifetime.ts";
import type { PutOptions } from "../call-options.ts";
import { KVError } from "../kv-error.ts";
import { changeOf, type SendChange } from "./change.ts";
import { putOf, transactionOf } from "./compound-writes.ts";
import type { ResultContext } from "./operation.ts";

export type RunResult = TransactionResult & ResultContext;

/** Runs a transaction, and obeys the lifetime in `options`. The results are those of the operations as they were asked. */
export async function runWithLifetime(
  send: SendChange,
  name: string,
  asked: Transaction,
  options: PutOptions,
): Promise<RunResult> {
  const lifetime = lifetimeOf(options);
  const { lease, expiry } = lifetime;
  const ttlMs =
    lease === undefined && typeof expiry === "object" && "ttlMs" in expiry ? expiry.ttlMs : undefined;
  const sent = withLifetime(asked, lifetime, ttlMs);
  const fallback = ttlMs === undefined ? undefined : withLifetime(asked, lifetime, undefined);
  const read = (payload: ByteReader, { revision, wallMs }: AnswerHead) => ({
    ...decodeTransactionResult(payload, sent),
    source: payload.source,
    revision,
    wallMs,
  });
  const result = await send(name, { ...changeOf(sent), ...(fallback && { fallback }) }, read, options);
  const late: TxnOperation[] = [];
  const asAsked = { ...result, ...unwrapped(asked, result, lifetime, late) };
  try {
    if (late.length > 0)
      await send("set the lifetime", changeOf(transactionOf([], late), true), () => undefined, options);
  } catch (error) {
    if (!(error instanceof KVError)) throw error;
    const text = `The servers have applied the attempt to ${name}, but a key may still have no lifetime`;
    throw new KVError("done", error.code, `${text}: ${error.message}`);
  }
  return asAsked;
}

function withLifetime(
  transaction: Transaction,
  lifetime: PutLifetime,
  ttlMs: number | undefined,
): Transaction {
  const [ifTrue, ifFalse] = [transaction.ifTrue, transaction.ifFalse].map((operations) => {
    const putKeys = new Set(
      operations.flatMap((each) => (each.type === "put" ? [keyAsMapKey(each.key)] : [])),
    );
    return operations.map((operation): TxnOperation => {
      if (operation.type === "transaction")
        return { ...operation, transaction: withLifetime(operation.transaction, lifetime, ttlMs) };
      if (operation.type === "put" && !("lease" in operation) && !("expiry" in operation))
        return { ...operation, ...lifetime };
      // Only an `add` needs wrapping, unless the transaction also puts its key: that put sets the TTL and the lease.
      if (operation.type !== "add" || putKeys.has(keyAsMapKey(operation.key))) return operation;
      if (Object.values<unknown>(lifetime).includes(undefined))
        throw new TypeError(
          'Cannot add to a key with the lifetime "none": a counter keeps its lifetime; use persist to remove its TTL',
        );
      const { key } = operation;
      const ifNew = ifCreated(key, 0, [operation, putOf(key, undefined, lifetime)]);
      return {
        type: "transaction",
        transaction: {
          ...ifNew,
          ifFalse: [
            { ...operation, ttlMs },
            { type: "get", key },
          ],
        },
      };
    });
  });
  return { ...transaction, ifTrue: ifTrue!, ifFalse: ifFalse! };
}

/** Undoes `withLifetime` in the results. Adds to `late` the writes for the keys that are still without a lifetime. */
function unwrapped(
  asked: Transaction,
  { isTrue, results }: TransactionResult,
  lifetime: PutLifetime,
  late: TxnOperation[],
): TransactionResult {
  const resultOf = (operation: TxnOperation, at: number): OperationResult => {
    const result = results[at]!;
    if (result.transaction === undefined) return result;
    if (operation.type === "transaction")
      return { ...result, transaction: unwrapped(operation.transaction, result.transaction, lifetime, late) };
    const [sum, found] = result.transaction.results;
    if (operation.type === "add" && found?.record !== undefined && !givesLifetime(found.record)) {
      const touch = putOf(operation.key, undefined, { lease: "keep", ...lifetime });
      late.push({
        type: "transaction",
        transaction: ifCreated(operation.key, found.record.created, [touch]),
      });
    }
    return sum!;
  };
  return { isTrue, results: (isTrue ? asked.ifTrue : asked.ifFalse).map(resultOf) };
}

function ifCreated(key: Bytes, revision: number, operations: readonly TxnOperation[]): Transaction {
  return transactionOf([{ subject: "created", relation: "equal", keys: key, operand: revision }], operations);
}
