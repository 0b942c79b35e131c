/** The conditions and operations of a transaction in JSON: the schema of each, and what it means. */
import { type Static, type TObject, type TProperties, type TSchema, Type } from "@sinclair/typebox";
import { lifetimeOf } from "../../client/arguments/given-lifetime.ts";
import { operations as ofLibrary } from "../../client/writes/operations.ts";
import { durationPattern } from "../../config/units.ts";
import { type KeyRange, rangeWithin } from "../../kv/key-range.ts";
import { noLease } from "../../kv/lease/lease-rows.ts";
import { relationBySign, type TxnComparison } from "../../kv/transaction/comparison.ts";
import type { TxnOperation } from "../../kv/transaction/transaction.ts";
import { type Bytes, compareBytes } from "../../lib/bytes.ts";
import { KvraftError } from "../../lib/error.ts";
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
const summand = Type.Integer({ format: "int64", description: "a whole number of 64 bits" });
const operator = oneOf(...relationBySign.keys());
const key = givenBytes("key");
const range = { ...givenBytes("prefix"), ...givenBytes("start"), ...givenBytes("end") };
const keys = { ...key, ...range };

function compared(sign: string, given: GivenFields): Pick<TxnComparison, "relation" | "keys"> {
  return { relation: relationBySign.get(sign)!, keys: keysOf(given) };
}

export const jsonConditions: readonly JsonStatement<TxnComparison>[] = [
  statement(
    "value",
    { ...keys, operator, ...givenBytes("operand") },
    ({ operator }, given): TxnComparison => {
      return { subject: "value", ...compared(operator, given), operand: needed(given, "operand") };
    },
    "Compares the value byte by byte, and not as a number: 5 is greater than 10.",
  ),
  ...(["created", "modified", "count"] as const).map((subject) =>
    statement(
      subject,
      { ...keys, operator, operand: whole(0) },
      ({ operator, operand }, given): TxnComparison => {
        return { subject, ...compared(operator, given), operand };
      },
      subject === "count"
        ? "Compares each key's number of versions, also in a range, and never the number of keys."
        : undefined,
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
    { ...range, keys: Optional(truth), count: Optional(truth), limit: Optional(whole(1)) },
    ({ keys, count, limit = 0 }, given): TxnOperation => {
      const reads = count ? "count" : keys ? "keys" : "records";
      return { type: "range", range: rangeOf(given) ?? rangeWithin(), reads, limit };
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
  statement("increment", { ...key, by: Optional(summand) }, (_, given): TxnOperation => {
    const by = BigInt(given.digits("by") ?? 1);
    if (BigInt.asIntN(64, by) !== by) throw new FieldError("by", `"by" must be ${summand.description}`);
    return { type: "add", key: needed(given, "key"), by };
  }),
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
