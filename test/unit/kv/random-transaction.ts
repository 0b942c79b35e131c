import type { Prng } from "../../../src/env/prng.ts";
import { type Bytes, toUtf8 } from "../../../src/lib/bytes.ts";
import type { KeyRange } from "../../../src/wire/key-range.ts";
import { queryOf } from "../../../src/wire/query.ts";
import type { TxnComparison } from "../../../src/wire/transaction/comparison.ts";
import type { Transaction, TxnOperation } from "../../../src/wire/transaction/transaction.ts";

/** Random transactions use few keys, so that their operations often meet at the same key. */
export interface Drawn {
  readonly key: () => Bytes;
  readonly value: () => Bytes;
  readonly number: () => number;
  /** With this field, transactions also use leases and expiry. */
  readonly timed?: {
    readonly lease: () => string;
    readonly ttlMs: () => number;
    readonly atMs: () => number;
  };
}

/** Returns a random transaction with at most `depth` levels of nested transactions. */
export function randomTransaction(prng: Prng, drawn: Drawn, depth: number): Transaction {
  const list = <Item>(most: number, draw: () => Item) => Array.from({ length: prng.int(0, most) }, draw);
  return {
    continuesAfterFailure: prng.chance(1, 3),
    comparisons: list(2, () => randomComparison(prng, drawn)),
    ifTrue: list(5, () => randomOperation(prng, drawn, depth)),
    ifFalse: list(4, () => randomOperation(prng, drawn, depth)),
  };
}

function randomRange(prng: Prng, drawn: Drawn): KeyRange {
  return {
    start: prng.chance(1, 4) ? new Uint8Array(0) : drawn.key(),
    end: prng.chance(1, 3) ? undefined : drawn.key(),
  };
}

const numbers = [0n, 1n, -1n, -5n, 7n, 2n ** 63n - 2n, 2n ** 63n - 1n, -(2n ** 63n)];

function randomComparison(prng: Prng, drawn: Drawn): TxnComparison {
  const relation = prng.pick(["equal", "not-equal", "less", "greater"] as const);
  const keys = prng.chance(1, 4) ? randomRange(prng, drawn) : drawn.key();
  const subject = prng.pick(["value", "created", "modified", "count", "lease", "number", "keys"] as const);
  if (subject === "number") return { subject, relation, keys, operand: prng.pick(numbers) };
  if (subject === "keys")
    return { subject, relation, keys: randomRange(prng, drawn), operand: prng.int(0, 4) };
  if (subject === "value") return { subject, relation, keys, operand: drawn.value() };
  if (subject === "lease")
    return { subject, relation, keys, operand: prng.pick(["0000000000000000", "00000000000000a1"]) };
  return { subject, relation, keys, operand: drawn.number() };
}

function randomTimedOperation(
  prng: Prng,
  drawn: Drawn,
  { lease, ttlMs, atMs }: NonNullable<Drawn["timed"]>,
): TxnOperation {
  if (prng.chance(1, 5)) return { type: "grant", lease: lease(), ttlMs: ttlMs() };
  if (prng.chance(1, 10)) return { type: "revoke", lease: lease() };
  return {
    ...{ type: "put", key: drawn.key(), returnsPrevious: prng.chance(1, 3) },
    value: prng.chance(1, 5) ? undefined : drawn.value(),
    lease: prng.pick([undefined, "keep", lease(), lease()]),
    expiry: prng.pick([undefined, "keep", { ttlMs: ttlMs() }, { atMs: atMs() }] as const),
  };
}

function randomOperation(prng: Prng, drawn: Drawn, depth: number): TxnOperation {
  if (drawn.timed !== undefined && prng.chance(1, 2)) return randomTimedOperation(prng, drawn, drawn.timed);
  const type = prng.pick([
    "get",
    "range",
    "put",
    "put",
    "delete",
    "delete",
    "delete-range",
    "add",
    depth > 1 ? "transaction" : "put",
  ] as const);
  const returnsPrevious = prng.chance(1, 3);
  switch (type) {
    case "get":
      return { type, key: drawn.key() };
    case "range":
      return {
        type,
        range: randomRange(prng, drawn),
        reads: prng.pick(["records", "keys", "count"]),
        limit: prng.int(0, 3),
      };
    case "put":
      return {
        type,
        key: drawn.key(),
        value: prng.chance(1, 5) ? undefined : drawn.value(),
        returnsPrevious,
        lease: undefined,
        expiry: undefined,
      };
    case "delete":
      return { type, key: drawn.key(), returnsPrevious };
    case "delete-range":
      return { type, range: randomRange(prng, drawn), returnsPrevious };
    case "add": {
      const add = { type, key: drawn.key(), by: prng.pick([1n, -1n, 7n, 2n ** 63n - 1n, -(2n ** 63n)]) };
      if (prng.chance(1, 2)) return add;
      const [min, max] = [0, 1].map(() => (prng.chance(1, 2) ? prng.pick(numbers) : undefined));
      const ttlMs = prng.chance(1, 2) ? drawn.timed?.ttlMs() : undefined;
      return (min ?? max ?? ttlMs) === undefined ? add : { ...add, min, max, ttlMs };
    }
    case "transaction":
      return { type, transaction: randomTransaction(prng, drawn, depth - 1) };
  }
}

/** Returns a random choice of eight keys, and values that are sometimes numbers. */
export function fewKeys(prng: Prng, revision: () => number): Drawn {
  return {
    key: () => toUtf8(`key${prng.int(0, 7)}`),
    value: () => toUtf8(prng.pick(["", "x", "1", "-5", "007", "9223372036854775807", `${prng.u32()}`])),
    number: () => (prng.chance(1, 2) ? prng.int(0, 3) : prng.int(0, revision() + 1)),
  };
}

/** Returns a query, a clear or a revocation: the operations that can meet very many keys. */
export function randomWideOperation(prng: Prng, drawn: Required<Drawn>): TxnOperation {
  const range = {
    start: prng.chance(1, 2) ? new Uint8Array(0) : drawn.key(),
    end: prng.chance(1, 2) ? undefined : drawn.key(),
  };
  if (prng.chance(1, 4)) return { type: "revoke", lease: drawn.timed.lease() };
  if (prng.chance(1, 3)) return { type: "clear", range, returnsPrevious: prng.chance(1, 3) };
  const bound = () => (prng.chance(1, 4) ? drawn.number() : 0);
  const limit = prng.pick([0, 1, 3, 50]);
  const query = queryOf(range, {
    reads: prng.pick(["records", "heads", "count"]),
    sortBy: prng.pick(["key", "key", "count", "created", "modified", "value"]),
    isDescending: prng.chance(1, 3),
    limit,
    candidates: prng.chance(1, 4) ? limit + 1 : 0,
    createdMin: bound(),
    createdMax: bound(),
    modifiedMin: bound(),
    modifiedMax: bound(),
  });
  return { type: "query", query };
}
