/**
 * A condition of a transaction: it compares a property (the subject) of one key, or of every key in a range, with a constant
 * (the operand).
 *
 *     comparison := subject u8, relation u8, scope u8, key bytes | range, operand
 *     subject    = value 1 | created 2 | modified 3 | count 4 | lease 5 | number 6 | keys 7
 *     relation   = equal 1 | not equal 2 | less 3 | greater 4
 *     scope      = key 1 | range 2
 *     operand    = bytes for a value, an id for a lease, an i64 for a number, and otherwise a varint
 *
 * `created` and `modified` are the revisions at which the key was created and last written. `count` is its number of
 * versions. For a missing key, all three are 0, and a comparison of its value is always false. A range without keys gives
 * the same result as one missing key.
 *
 * `number` reads a value as a signed 64-bit decimal number, and a missing key as 0. `keys` is the number of keys in a range,
 * and has no other scope. Both need feature level 9.
 *
 * Example: 02 01 01 01 61 00 tests that `created` of the key "a" equals 0, that is, that "a" does not exist.
 */

import type { Bytes } from "../../lib/bytes.ts";
import { type ByteReader, type ByteWriter, DecodeError } from "../../lib/codec.ts";
import { type FeatureLevel, historyLevel, numbersLevel } from "../feature-level.ts";
import { checkRange, decodeRange, encodeRange, type KeyRange } from "../key-range.ts";

export type Relation = "equal" | "not-equal" | "less" | "greater";

export const relationBySign: ReadonlyMap<string, Relation> = new Map([
  ["=", "equal"],
  ["!=", "not-equal"],
  ["<", "less"],
  [">", "greater"],
]);

interface Compared {
  readonly relation: Relation;
  /** One key, or all keys of a range. */
  readonly keys: Bytes | KeyRange;
}

export interface ValueComparison extends Compared {
  readonly subject: "value";
  readonly operand: Bytes;
}

export interface NumberComparison extends Compared {
  readonly subject: "created" | "modified" | "count";
  readonly operand: number;
}

export interface LeaseComparison extends Compared {
  readonly subject: "lease";
  /** The id of a lease, 16 hexadecimal digits; zeros for a key without a lease. */
  readonly operand: string;
}

export interface DecimalComparison extends Compared {
  readonly subject: "number";
  readonly operand: bigint;
}

export interface KeyCountComparison extends Compared {
  readonly subject: "keys";
  readonly keys: KeyRange;
  readonly operand: number;
}

/** A comparison that each of its keys must fulfil. */
export type RecordComparison = ValueComparison | NumberComparison | LeaseComparison | DecimalComparison;
export type TxnComparison = RecordComparison | KeyCountComparison;
type Subject = TxnComparison["subject"];

const subjects: readonly (Subject | undefined)[] = [
  undefined,
  "value",
  "created",
  "modified",
  "count",
  "lease",
  "number",
  "keys",
];
const relations: readonly (Relation | undefined)[] = [undefined, "equal", "not-equal", "less", "greater"];
const [keyScope, rangeScope] = [1, 2];

export function levelOfSubject(subject: Subject): FeatureLevel {
  return subject === "number" || subject === "keys" ? numbersLevel : historyLevel;
}

export function encodeComparison(writer: ByteWriter, comparison: TxnComparison): void {
  const { subject, relation, keys } = comparison;
  writer.u8(subjects.indexOf(subject));
  writer.u8(relations.indexOf(relation));
  if (keys instanceof Uint8Array) {
    writer.u8(keyScope);
    writer.bytes(keys);
  } else {
    writer.u8(rangeScope);
    encodeRange(writer, keys);
  }
  if (comparison.subject === "value") writer.bytes(comparison.operand);
  else if (comparison.subject === "lease") writer.id(comparison.operand);
  else if (comparison.subject === "number") writer.i64(comparison.operand);
  else writer.varint(comparison.operand);
}

export function decodeComparison(reader: ByteReader): TxnComparison {
  const subject = decodeSubject(reader);
  const relation = decodeRelation(reader);
  const keys = decodeScope(reader, subject) === keyScope ? reader.bytes() : decodeRange(reader);
  if (subject === "keys") return { subject, relation, keys: keys as KeyRange, operand: reader.varint() };
  if (subject === "number") return { subject, relation, keys, operand: reader.i64() };
  if (subject === "value") return { subject, relation, keys, operand: reader.bytes() };
  if (subject === "lease") return { subject, relation, keys, operand: reader.id() };
  return { subject, relation, keys, operand: reader.varint() };
}

/**
 * Checks an encoded comparison, and returns the feature level that it needs. Throws the same errors as `decodeComparison`,
 * but creates no objects.
 */
export function checkComparison(reader: ByteReader): FeatureLevel {
  const subject = decodeSubject(reader);
  decodeRelation(reader);
  if (decodeScope(reader, subject) === keyScope) reader.skip();
  else checkRange(reader);
  if (subject === "value") reader.skip();
  else if (subject === "lease" || subject === "number") checkEightBytes(reader);
  else reader.varint();
  return levelOfSubject(subject);
}

function checkEightBytes(reader: ByteReader): void {
  reader.u32();
  reader.u32();
}

function decodeSubject(reader: ByteReader): Subject {
  const number = reader.u8();
  const subject = subjects[number];
  if (subject === undefined) throw new DecodeError(`a comparison has the unknown subject ${number}`);
  return subject;
}

function decodeRelation(reader: ByteReader): Relation {
  const number = reader.u8();
  const relation = relations[number];
  if (relation === undefined) throw new DecodeError(`a comparison has the unknown relation ${number}`);
  return relation;
}

function decodeScope(reader: ByteReader, subject: Subject): number {
  const scope = reader.u8();
  if (scope !== rangeScope && (scope !== keyScope || subject === "keys"))
    throw new DecodeError(`a comparison has the unknown scope ${scope}`);
  return scope;
}
