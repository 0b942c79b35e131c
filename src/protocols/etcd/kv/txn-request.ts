/** Checks etcd's transactions as etcd does, and translates them. All functions throw an EtcdError for an invalid request. */

import { code, errors, ownError } from "../../../etcd-format/errors.ts";
import { keyRangeOf, leaseOf, numberOf, queryOfRange } from "../../../etcd-format/translation.ts";
import type { Message } from "../../../etcd-format/wire/messages.ts";
import { type Bytes, emptyBytes, keyAsMapKey } from "../../../lib/bytes.ts";
import { isInRange, type KeyRange, rangeOfKey } from "../../../wire/key-range.ts";
import { isPlain } from "../../../wire/query.ts";
import { transactionDepthMax } from "../../../wire/state-limits.ts";
import type { TxnComparison } from "../../../wire/transaction/comparison.ts";
import type { PutOperation, Transaction, TxnOperation } from "../../../wire/transaction/transaction.ts";

export function always(...ifTrue: TxnOperation[]): Transaction {
  return { continuesAfterFailure: false, comparisons: [], ifTrue, ifFalse: [] };
}

/**
 * Translates etcd's Put into one or two put operations. The first one returns the previous record, if that was requested.
 */
export function operationsOfPut({
  key,
  value,
  lease,
  prevKv,
  ignoreValue,
  ignoreLease,
}: Message<"PutRequest">): PutOperation[] {
  if (key.length === 0) throw errors.emptyKey;
  if (ignoreValue && value.length > 0) throw errors.valueProvided;
  if (ignoreLease && lease !== 0n) throw errors.leaseProvided;
  if (!ignoreLease) {
    const kept = ignoreValue ? undefined : value;
    return [
      {
        type: "put",
        key,
        value: kept,
        returnsPrevious: prevKv,
        lease: lease === 0n ? undefined : leaseOf(lease),
      },
    ];
  }
  // For `ignore_lease`, first put the key without changing its value: that fails for a missing key, as etcd requires. Both
  // puts together count as one change.
  const touch = {
    type: "put",
    key,
    value: undefined,
    returnsPrevious: prevKv,
    lease: "keep",
    expiry: "keep",
  } as const;
  return ignoreValue ? [touch] : [touch, { ...touch, value, returnsPrevious: false }];
}

export function operationOfDelete(request: Message<"DeleteRangeRequest">): TxnOperation {
  const { key, rangeEnd, prevKv: returnsPrevious } = request;
  if (key.length === 0) throw errors.emptyKey;
  return rangeEnd.length === 0
    ? { type: "delete", key, returnsPrevious }
    : { type: "clear", range: keyRangeOf(request), returnsPrevious };
}

export function translateTxn(
  request: Message<"TxnRequest">,
  operationsMax: number,
  wasCompacted: boolean,
): Transaction {
  const transaction = translate(request, operationsMax, wasCompacted, 1);
  for (const branch of [request.success, request.failure]) writesOf(branch);
  return transaction;
}

/**
 * Whether a Txn has only serializable ranges. One with no operations has not asked for a stale read, so it stays
 * linearizable.
 */
export function isSerializable({ success, failure }: Message<"TxnRequest">): boolean {
  return (
    success.length + failure.length > 0 &&
    success.every(isSerializableRange) &&
    failure.every(isSerializableRange)
  );
}

function isSerializableRange({ requestRange }: Message<"RequestOp">): boolean {
  return requestRange?.serializable === true;
}

function translate(
  { compare, success, failure }: Message<"TxnRequest">,
  operationsMax: number,
  wasCompacted: boolean,
  depth: number,
): Transaction {
  const count = Math.max(compare.length, success.length, failure.length);
  if (count > operationsMax) throw errors.tooManyOperations;
  if (depth > transactionDepthMax)
    throw ownError(
      code.invalidArgument,
      `transactions are nested more than ${transactionDepthMax} deep; flatten them`,
    );
  const operationsOf = ({
    requestRange,
    requestPut,
    requestDeleteRange,
    requestTxn,
  }: Message<"RequestOp">): TxnOperation[] => {
    if (requestRange !== undefined) return [operationOfRange(requestRange, wasCompacted)];
    if (requestPut !== undefined) return operationsOfPut(requestPut);
    if (requestDeleteRange !== undefined) return [operationOfDelete(requestDeleteRange)];
    if (requestTxn === undefined) throw errors.keyNotFound;
    return [
      {
        type: "transaction",
        transaction: translate(requestTxn, operationsMax - count, wasCompacted, depth + 1),
      },
    ];
  };
  const comparisons = compare.map(comparisonOf);
  return {
    continuesAfterFailure: false,
    comparisons,
    ifTrue: success.flatMap(operationsOf),
    ifFalse: failure.flatMap(operationsOf),
  };
}

/** Stands for a negative revision, which etcd reports as compacted, but only if its branch runs. No real one is so high. */
export const negativeRevision = Number.MAX_SAFE_INTEGER;

function operationOfRange(request: Message<"RangeRequest">, wasCompacted: boolean): TxnOperation {
  const query = queryOfRange(request);
  // Until its first compaction, etcd reads -1 as the present revision.
  if (request.revision < (wasCompacted ? 0n : -1n))
    return { type: "query", query: { ...query, revision: negativeRevision } };
  const isGet =
    request.rangeEnd.length === 0 && query.reads === "records" && query.revision === 0 && isPlain(query);
  return isGet ? { type: "get", key: request.key } : { type: "query", query };
}

const relations = ["equal", "greater", "less", "not-equal"] as const;
const subjects = ["count", "created", "modified", "value", "lease"] as const;

function comparisonOf(compare: Message<"Compare">): TxnComparison {
  if (compare.key.length === 0) throw errors.emptyKey;
  const [relation, subject] = [relations[compare.result], subjects[compare.target]];
  if (relation === undefined || subject === undefined)
    throw ownError(
      code.invalidArgument,
      "a comparison has an unknown result or target; use those of etcd 3.7",
    );
  const keys = compare.rangeEnd.length === 0 ? compare.key : keyRangeOf(compare);
  if (subject === "value") return { subject, relation, keys, operand: compare.value };
  if (subject === "lease") return { subject, relation, keys, operand: leaseOf(compare.lease) };
  const operand =
    subject === "count"
      ? compare.version
      : subject === "created"
        ? compare.createRevision
        : compare.modRevision;
  if (operand >= 0n) return { subject, relation, keys, operand: numberOf(operand) };
  // Every key is greater than a negative number. So the comparison is always true, or never.
  const isTrue = relation === "greater" || relation === "not-equal";
  return { subject, relation: "less", keys, operand: isTrue ? Number.MAX_SAFE_INTEGER : 0 };
}

interface Writes {
  readonly puts: Map<string, Bytes>;
  readonly deletions: KeyRange[];
}

/** Returns what a branch may write. On no path may a key be put twice, or be put and deleted. */
function writesOf(branch: readonly Message<"RequestOp">[]): Writes {
  const { puts, deletions }: Writes = { puts: new Map(), deletions: [] };
  const add = (key: Bytes): void => {
    const name = keyAsMapKey(key);
    if (puts.has(name) || deletions.some((range) => isInRange(range, key))) throw errors.duplicateKey;
    puts.set(name, key);
  };
  // etcd takes an open end literally here, so that such a deletion conflicts with no put.
  for (const { requestDeleteRange: { key, rangeEnd } = nothingDeleted } of branch)
    if (key.length > 0)
      deletions.push(rangeEnd.length === 0 ? rangeOfKey(key) : { start: key, end: rangeEnd });
  for (const { requestTxn } of branch) {
    if (requestTxn === undefined) continue;
    const [ifTrue, ifFalse] = [writesOf(requestTxn.success), writesOf(requestTxn.failure)];
    for (const key of new Map([...ifTrue.puts, ...ifFalse.puts]).values()) add(key);
    deletions.push(...ifTrue.deletions, ...ifFalse.deletions);
  }
  for (const { requestPut } of branch) if (requestPut !== undefined) add(requestPut.key);
  return { puts, deletions };
}

const nothingDeleted = { key: emptyBytes, rangeEnd: emptyBytes };
