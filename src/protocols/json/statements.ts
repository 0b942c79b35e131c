/** The conditions and operations of a transaction in JSON: the schema of each, and what it means. */
import { type Static, type TObject, type TProperties, type TSchema, Type } from "@sinclair/typebox";
import { lifetimeOf } from "../../client/arguments/given-lifetime.ts";
import { rangeAfter } from "../../client/arguments/given-range.ts";
import { ambiguityOf } from "../../client/writes/ambiguous-conditions.ts";
import { operations as ofLibrary } from "../../client/writes/operations.ts";
import { durationPattern } from "../../config/units.ts";
import { type Bytes, compareBytes } from "../../lib/bytes.ts";
import { KvraftError } from "../../lib/error.ts";
import { type KeyRange, rangeWithin } from "../../wire/key-range.ts";
import { noLease } from "../../wire/lease/lease-id.ts";
import { relationBySign, type TxnComparison } from "../../wire/transaction/comparison.ts";
import type { TxnOperation } from "../../wire/transaction/transaction.ts";
import { closed, FieldError, givenBytes, named, oneOf, truth } from "./schema.ts";
import { parseTtlMs, wantedTtl } from "./ttl.ts";

/** Reads the fields of a statement that JSON has no type for. */
export interface GivenFields {
  /** The statement, for messages: "put", "if value". */
  readonly subject: string;
  /** Decodes the field `name` from the form in which it is given. */
  bytes(name: string): Bytes | undefined;
  /** Returns all digits of a number. */
  digits(name: string): string | undefined;
}

export interface JsonStatement<Result> {
  readonly type: string;
  readonly schema: TObject;
  /** Takes fields that fit the schema. Throws a KvraftError if they do not fit each other. */
  read(fields: unknown, given: GivenFields): Result;
}

function statement<Fields extends TProperties, Result>(
  type: string,
  fields: Fields,
  read: (fields: Static<TObject<Fields>>, given: GivenFields) => Result,
  description?: string,
): JsonStatement<Result> {
  const schema = closed<TProperties>({ type: oneOf(type), ...fields });
  return { type, schema: description === undefined ? schema : { ...schema, description }, read };
}

const { Optional } = Type;

function whole(minimum: number) {
  const maximum = Number.MAX_SAFE_INTEGER;
  return Type.Integer({
    minimum,
    maximum,
    format: "int64",
    description: `a whole number from ${minimum} to ${maximum}`,
  });
}

/** Marks the schema of an id. An id of decimal digits may be written as a number. */
export const isId = Symbol("isId");

function leaseOr(word: string) {
  const description = `${word}, or the id of a lease: 16 hexadecimal digits that are not all 0`;
  return Type.String({ pattern: `^(${word}|(?!0{16})[0-9a-fA-F]{16})$`, description, [isId]: true });
}

const duration = Type.String({ pattern: `^${durationPattern}$`, description: wantedTtl });
const durationOrKeep = Type.String({
  pattern: `^(keep|${durationPattern})$`,
  description: `keep, or ${wantedTtl}`,
});
const int64 = Type.Integer({ format: "int64", description: "a whole number of 64 bits" });
const operator = oneOf(...relationBySign.keys());
const key = givenBytes("key");
const range = { ...givenBytes("prefix"), ...givenBytes("start"), ...givenBytes("end") };
const keys = { ...key, ...range };

function compared(sign: string, given: GivenFields): Pick<TxnComparison, "relation" | "keys"> {
  return { relation: relationBySign.get(sign)!, keys: keysOf(given) };
}

function unambiguous(comparison: TxnComparison): TxnComparison {
  const problem = ambiguityOf(comparison, (form) => `the type "${form}"`);
  if (problem === undefined) return comparison;
  throw mistake(problem);
}

const metadata = {
  created: "Compares the revision at which the key was created.",
  modified: "Compares the revision at which the key was last changed.",
  version: "Compares each key's number of versions.",
  count: "The same as version, but refused where it could be mistaken for the number of keys.",
};

export const jsonConditions: readonly JsonStatement<TxnComparison>[] = [
  ...(["value", "bytes"] as const).map((type) =>
    statement(
      type,
      { ...keys, operator, ...givenBytes("operand") },
      ({ operator }, given): TxnComparison => {
        const asked = {
          subject: "value",
          ...compared(operator, given),
          operand: needed(given, "operand"),
        } as const;
        return type === "value" ? unambiguous(asked) : asked;
      },
      type === "value"
        ? "Compares the value. With < or >, an operand that looks like a number is refused: use number or bytes."
        : "Compares the value byte by byte, so 5 is greater than 10.",
    ),
  ),
  statement(
    "number",
    { ...keys, operator, operand: int64 },
    ({ operator }, given): TxnComparison => {
      return { subject: "number", ...compared(operator, given), operand: int64Of(given, "operand")! };
    },
    "Compares the value as a whole number of 64 bits. A missing key is 0, and other text fails the transaction.",
  ),
  statement(
    "keys",
    { ...range, operator, operand: whole(0) },
    ({ operator, operand }, given): TxnComparison => {
      const keys = rangeOf(given);
      if (keys === undefined) throw mistake('if keys needs the field "prefix", "start" or "end"');
      return { subject: "keys", relation: relationBySign.get(operator)!, keys, operand };
    },
    "Compares the number of keys in a range.",
  ),
  ...(["created", "modified", "version", "count"] as const).map((type) =>
    statement(
      type,
      { ...keys, operator, operand: whole(0) },
      ({ operator, operand }, given): TxnComparison => {
        const asked = {
          subject: type === "version" ? "count" : type,
          ...compared(operator, given),
          operand,
        } as const;
        return type === "count" ? unambiguous(asked) : asked;
      },
      metadata[type],
    ),
  ),
  statement(
    "lease",
    { ...keys, operator, operand: leaseOr("0") },
    ({ operator, operand }, given): TxnComparison => {
      return {
        subject: "lease",
        ...compared(operator, given),
        operand: operand === "0" ? noLease : operand.toLowerCase(),
      };
    },
  ),
  statement(
    "exists",
    keys,
    (_, given): TxnComparison => ({ subject: "created", ...compared(">", given), operand: 0 }),
  ),
  statement(
    "missing",
    keys,
    (_, given): TxnComparison => ({ subject: "created", ...compared("=", given), operand: 0 }),
  ),
];

export const jsonOperations: readonly JsonStatement<TxnOperation>[] = [
  statement("get", key, (_, given): TxnOperation => ({ type: "get", key: needed(given, "key") })),
  statement(
    "list",
    {
      ...range,
      ...givenBytes("after"),
      keys: Optional(truth),
      count: Optional(truth),
      limit: Optional(whole(1)),
    },
    ({ keys, count, limit = 0 }, given): TxnOperation => {
      const reads = count ? "count" : keys ? "keys" : "records";
      const [all, after] = [rangeOf(given) ?? rangeWithin(), given.bytes("after")];
      return {
        type: "range",
        range: after === undefined ? all : rangeAfter(all, after, false),
        reads,
        limit,
      };
    },
  ),
  statement(
    "put",
    { ...key, ...givenBytes("value"), ttl: Optional(durationOrKeep), lease: Optional(leaseOr("keep")) },
    ({ ttl, lease }, given): TxnOperation => ({
      type: "put",
      key: needed(given, "key"),
      value: needed(given, "value"),
      returnsPrevious: false,
      ...lifetimeOf({ ttlMs: ttl === undefined || ttl === "keep" ? ttl : ttlOf(ttl), lease }),
    }),
  ),
  statement(
    "expire",
    { ...key, ttl: duration },
    ({ ttl }, given) => ofLibrary.expire(needed(given, "key"), ttlOf(ttl)).asked,
  ),
  statement("persist", key, (_, given) => ofLibrary.persist(needed(given, "key")).asked),
  statement(
    "delete",
    { ...key, ...givenBytes("prefix"), all: Optional(truth) },
    ({ all }, given): TxnOperation => {
      const keys = all ? allKeys(given) : keysOf(given);
      if (keys instanceof Uint8Array) return { type: "delete", key: keys, returnsPrevious: false };
      // An empty prefix often comes from a variable that was not set.
      if (!all && keys.start.length === 0)
        throw mistake(
          'delete found an empty prefix, which means all keys; to delete them all, write "all":true',
        );
      return { type: "delete-range", range: keys, returnsPrevious: false };
    },
  ),
  statement(
    "increment",
    { ...key, by: Optional(int64), min: Optional(int64), max: Optional(int64), ttl: Optional(duration) },
    ({ ttl }, given): TxnOperation => {
      const [by = 1n, min, max] = ["by", "min", "max"].map((name) => int64Of(given, name));
      if (min !== undefined && max !== undefined && min > max)
        throw new FieldError("min", '"min" is above "max", so no sum is allowed');
      const ttlMs = ttl === undefined ? undefined : ttlOf(ttl);
      return { type: "add", key: needed(given, "key"), by, min, max, ttlMs };
    },
    "A sum below min or above max fails the transaction. ttl is for a key that has neither a TTL nor a lease.",
  ),
];

const branch = Optional(Type.Array(named("Operation")));
// biome-ignore lint/suspicious/noThenProperty: this is the name of the field.
const branches = { if: Optional(Type.Array(named("Condition"))), then: branch, else: branch };
export const outerTransaction = closed(branches);
export const innerTransaction = closed({ type: oneOf("txn"), ...branches });

/** The schemas of a transaction, by their names in the OpenAPI document. */
export const transactionSchemas = {
  Transaction: outerTransaction,
  ...unionOf("Condition", jsonConditions),
  ...unionOf("Operation", [...jsonOperations, { type: "txn", schema: innerTransaction }]),
};

/** Generators of clients need a name for each member of a union, such as `PutOperation`. */
function unionOf<Name extends string>(
  name: Name,
  members: readonly Pick<JsonStatement<unknown>, "type" | "schema">[],
): Record<Name, TSchema> {
  const nameOf = (type: string) => `${type[0]!.toUpperCase()}${type.slice(1)}${name}`;
  const mapping = Object.fromEntries(members.map(({ type }) => [type, named(nameOf(type))["$ref"]]));
  const oneOf = members.map(({ type }) => named(nameOf(type)));
  return Object.fromEntries([
    [name, Type.Unknown({ oneOf, discriminator: { propertyName: "type", mapping } })],
    ...members.map(({ type, schema }) => [nameOf(type), schema]),
  ]);
}

function needed(given: GivenFields, name: string): Bytes {
  const bytes = given.bytes(name);
  if (bytes === undefined) throw mistake(`${given.subject} needs the field "${name}"`);
  return bytes;
}

function int64Of(given: GivenFields, name: string): bigint | undefined {
  const digits = given.digits(name);
  if (digits === undefined) return undefined;
  const number = BigInt(digits);
  if (BigInt.asIntN(64, number) === number) return number;
  throw new FieldError(name, `"${name}" must be ${int64.description}`);
}

function keysOf(given: GivenFields): Bytes | KeyRange {
  const [key, range] = [given.bytes("key"), rangeOf(given)];
  if (key !== undefined && range !== undefined)
    throw mistake(`${given.subject} found a key and a range; give only one of them`);
  return key ?? range ?? needed(given, "key");
}

function allKeys(given: GivenFields): KeyRange {
  if (given.bytes("key") === undefined && given.bytes("prefix") === undefined) return rangeWithin();
  throw mistake('delete found "all" and a key or a prefix; give only one of them');
}

function rangeOf(given: GivenFields): KeyRange | undefined {
  const [prefix, start, end] = [given.bytes("prefix"), given.bytes("start"), given.bytes("end")];
  if (end?.length === 0) throw mistake('"end" is empty; leave it out to read up to the last key');
  if (start !== undefined && end !== undefined && compareBytes(start, end) > 0)
    throw mistake('"end" is before "start"; wanted the lower key as "start"');
  return (prefix ?? start ?? end) && rangeWithin(prefix, start, end);
}

function ttlOf(text: string): number {
  const ttlMs = parseTtlMs(text);
  if (ttlMs !== undefined) return ttlMs;
  throw new FieldError("ttl", `"ttl" must be ${wantedTtl}`);
}

function mistake(problem: string): KvraftError {
  return new KvraftError("USAGE", problem);
}
