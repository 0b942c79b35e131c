import { type Bytes, emptyBytes, fromUtf8, fromUtf8Strict } from "../../lib/bytes.ts";
import { type ByteReader, DecodeError } from "../../lib/codec.ts";
import { type ChangeOrigin, decodeOrigin } from "../../wire/history/origin.ts";
import { decodeLifetime, endless, withLifetime } from "../../wire/key-record.ts";
import { deletedRow, pageEnd, type RangeRead, recordRow } from "../../wire/range-read.ts";
import { bytesOf, type KeptBytes } from "../arguments/given-bytes.ts";
import type { KeyRecord } from "../remaining-time.ts";
import { withRemainingTime } from "../remaining-time.ts";
import { readKept } from "./kept-value.ts";

/** The method with which `console.log` of Node.js and Bun asks an object what to show. */
export const inspect: unique symbol = Symbol.for("nodejs.util.inspect.custom");

/** Returns the fields of a record for `console.log`. A key or a value that is UTF-8 appears as its text. */
export function readable({ key, value, ...rest }: { readonly key: Bytes; readonly value?: Bytes }): object {
  const [keyText, valueText] = [fromUtf8Strict(key), value && fromUtf8Strict(value)];
  return {
    ...(keyText === undefined ? { key } : { keyText }),
    ...(value && (valueText === undefined ? { value } : { valueText })),
    ...rest,
  };
}

/** The record of a key that the application has named. */
export interface FoundRecord extends KeyRecord {
  readonly key: Bytes;
  /** The key as text. Bytes that are not UTF-8 become U+FFFD. */
  readonly keyText: string;
  /** The value as text. Bytes that are not UTF-8 become U+FFFD. */
  readonly valueText: string;
}

/** A record that also knows its key. Its own fields are those of a KeyRecord, as applications compare and serialize them. */
export class RecordOfKey implements FoundRecord {
  /** Text is encoded only if the program asks for the bytes. */
  #key: KeptBytes;
  declare readonly value: Bytes;
  declare readonly created: number;
  declare readonly modified: number;
  declare readonly count: number;
  declare readonly remainingMs?: number;

  constructor(key: KeptBytes, record: KeyRecord) {
    this.#key = key;
    this.value = record.value;
    this.created = record.created;
    this.modified = record.modified;
    this.count = record.count;
    withLifetime(this, record);
    if (record.remainingMs !== undefined) this.remainingMs = record.remainingMs;
  }

  get key(): Bytes {
    this.#key = bytesOf(this.#key);
    return this.#key;
  }

  get keyText(): string {
    return fromUtf8(this.key);
  }

  get valueText(): string {
    return fromUtf8(this.value);
  }

  [inspect](): object {
    return readable({ ...this, key: this.key });
  }
}

/**
 * A key with its value and metadata. Keeping a record is cheap: its key and value never keep a much larger receive buffer
 * from being garbage collected.
 */
export class ScannedRecord {
  readonly key: Bytes;
  /** The key's value. With `keysOnly` it is empty, and `created`, `modified` and `count` are 0. */
  readonly value: Bytes;
  /** The revision at which the key was created. */
  readonly created: number;
  /** The revision at which the key was last changed. */
  readonly modified: number;
  /** How often the key was written since it was created; 1 for a new key. */
  readonly count: number;
  /** The id of the key's lease, 16 hexadecimal digits. Absent when the key has no lease. */
  declare readonly lease?: string;
  /** The time at which the key expires, in ms since 1970 on the clock of the cluster. Absent without a TTL. */
  declare readonly expires?: number;
  /**
   * The key's remaining TTL when the server answered, in ms. Absent if the key has no TTL. Always absent
   * in watch events.
   */
  declare readonly remainingMs?: number;

  /** @internal */
  constructor(
    key: Bytes,
    value: Bytes,
    created: number,
    modified: number,
    count: number,
    lifetime = endless,
  ) {
    this.key = key;
    this.value = value;
    this.created = created;
    this.modified = modified;
    this.count = count;
    withLifetime(this, lifetime);
  }

  /** The key as text. Bytes that are not UTF-8 become U+FFFD. */
  get keyText(): string {
    return fromUtf8(this.key);
  }

  /** The value as text. Bytes that are not UTF-8 become U+FFFD. */
  get valueText(): string {
    return fromUtf8(this.value);
  }

  [inspect](): object {
    return readable(this);
  }
}

/** Returns the record with the first `length` bytes of its key left out. */
export function withoutPrefix(record: ScannedRecord, length: number): ScannedRecord {
  const { key, value, created, modified, count, remainingMs } = record;
  const shorter = new ScannedRecord(key.slice(length), value, created, modified, count, record);
  return remainingMs === undefined ? shorter : Object.assign(shorter, { remainingMs });
}

/** One version in a key's history: its state right after a put or a delete. */
export class KeyVersion {
  readonly #key: Bytes;
  /** The revision of the change. */
  readonly revision: number;
  /** Whether the change has deleted the key. Then the value is empty, and `created` and `count` are 0. */
  readonly isDeleted: boolean;
  readonly value: Bytes;
  /** The revision at which the key was created. */
  readonly created: number;
  /** How often the key was written since it was created; 1 for a new key. */
  readonly count: number;
  /** The id of the key's lease, 16 hexadecimal digits. Absent when the key has no lease. */
  declare readonly lease?: string;
  /** The time at which the key expires, in ms since 1970 on the clock of the cluster. Absent without a TTL. */
  declare readonly expires?: number;
  /** With the option `authors`: when the change was made, in ms since 1970. Up to a second early. */
  declare readonly timeMs?: number;
  /** With the option `authors`: who made the change. Absent for an expiry, and while authentication is disabled. */
  declare readonly user?: string;

  /** @internal */
  constructor(
    key: Bytes,
    revision: number,
    isDeleted: boolean,
    value: Bytes,
    created: number,
    count: number,
    lifetime = endless,
  ) {
    this.#key = key;
    this.revision = revision;
    this.isDeleted = isDeleted;
    this.value = value;
    this.created = created;
    this.count = count;
    withLifetime(this, lifetime);
  }

  get key(): Bytes {
    return this.#key;
  }

  /** The key as text. Bytes that are not UTF-8 become U+FFFD. */
  get keyText(): string {
    return fromUtf8(this.#key);
  }

  /** The value as text. Bytes that are not UTF-8 become U+FFFD. */
  get valueText(): string {
    return fromUtf8(this.value);
  }

  [inspect](): object {
    return readable({ ...this, key: this.#key });
  }
}

/** One page of results from `scan`, `count`, `versions` or a similar read. */
export interface RowPage<Row> {
  /** The revision of the state that was read. */
  readonly revision: number;
  readonly rows: readonly Row[];
  /** The number of keys on this page. In the answer to `count`, there are no rows, only this number. */
  readonly count: number;
  /** The request for the next page (wire/range-read.ts); undefined when this is the last page. */
  readonly next: Bytes | undefined;
  /** Only for a stale read. See `Scan.ageMs`. */
  readonly ageMs?: number | undefined;
}

/**
 * Decodes one page of records. `wallMs` is the cluster's wall time, taken from the reply. It is needed to compute how long
 * each key still lives (`remainingMs`).
 */
export function readRecords(
  payload: ByteReader,
  reads: RangeRead["reads"],
  wallMs?: number,
): RowPage<ScannedRecord> {
  const page = readPage(payload, reads === "keys" ? readKeyRow : readRecordRow);
  for (const record of page.rows) withRemainingTime(record, wallMs);
  return page;
}

export function readVersions(payload: ByteReader): RowPage<KeyVersion> {
  return readPage(payload, readVersionRow);
}

export function readVersionsWithOrigins(payload: ByteReader): RowPage<KeyVersion> {
  return readPage(payload, (_, mark) => withOrigin(readVersionRow(payload, mark), decodeOrigin(payload)));
}

/** Gives `target` those fields of an origin that are known. */
export function withOrigin<Target extends ChangeOrigin>(
  target: Target,
  { timeMs, user }: ChangeOrigin,
): Target {
  return Object.assign(target, timeMs !== undefined && { timeMs }, user !== undefined && { user });
}

export function readPage<Row>(
  payload: ByteReader,
  readRow: (payload: ByteReader, mark: number) => Row,
): RowPage<Row> {
  const revision = payload.varint();
  const rows: Row[] = [];
  for (let mark = payload.u8(); mark !== pageEnd; mark = payload.u8()) rows.push(readRow(payload, mark));
  const count = payload.varint();
  return { revision, rows, count, next: payload.u8() === 0 ? undefined : readKept(payload) };
}

function readKeyRow(payload: ByteReader, mark: number): ScannedRecord {
  if (mark !== recordRow) throw unknownMark(mark);
  return new ScannedRecord(readKept(payload), emptyBytes, 0, 0, 0);
}

function readRecordRow(payload: ByteReader, mark: number): ScannedRecord {
  if (mark !== recordRow) throw unknownMark(mark);
  const [key, value] = [readKept(payload), readKept(payload)];
  const lifetime = decodeLifetime(payload);
  return new ScannedRecord(key, value, payload.varint(), payload.varint(), payload.varint(), lifetime);
}

function readVersionRow(payload: ByteReader, mark: number): KeyVersion {
  const key = readKept(payload);
  if (mark === deletedRow) return new KeyVersion(key, payload.varint(), true, emptyBytes, 0, 0);
  if (mark !== recordRow) throw unknownMark(mark);
  const value = readKept(payload);
  const lifetime = decodeLifetime(payload);
  const [created, modified, count] = [payload.varint(), payload.varint(), payload.varint()];
  return new KeyVersion(key, modified, false, value, created, count, lifetime);
}

function unknownMark(mark: number): DecodeError {
  return new DecodeError(`a page has a row with the unknown tag ${mark}`);
}
