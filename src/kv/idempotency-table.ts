/**
 * Remembers the outcome of each command that has an idempotency key, so that a repeat gets that outcome and is not applied,
 * whatever session it comes in. The table is part of the replicated state. It never evicts a key, because that would apply
 * a write twice; the leader bounds it (service/idempotency-admission.ts).
 *
 * The lookup, the command and its record belong to one log entry. So of two entries with one key, every member applies the
 * first and answers the second from the table, whichever leaders appended them. An entry that is never committed leaves no
 * record and no effect. The guarantee ends when the record expires, after at least `idempotencyLifeMs` of lease time.
 * A restored cluster and a promoted standby have no records.
 *
 * The records lie in batches, in the order of the log. A batch is one row of the store, and expires as a whole:
 *
 *     batch  := beganMs varint, record*
 *     record := principal u32, key 16 bytes, fingerprint 8 bytes, form u8, status u8, revision varint, branches varint,
 *               payload bytes
 */

import { type Bytes, copyBytes, emptyBytes, equalBytes, keyAsMapKey } from "../lib/bytes.ts";
import { ByteReader, ByteWriter, DecodeError } from "../lib/codec.ts";
import { Queue } from "../lib/queue.ts";
import { fingerprintBytes, type IdempotencyStamp, idempotencyKeyBytes } from "../wire/command-head.ts";
import type { LogCommand } from "../wire/log-command.ts";
import { statusNumber, statusOf } from "../wire/result-status.ts";
import { idempotencyLifeMs, keptPayloadBytesMax } from "../wire/state-limits.ts";
import { branchesOf, goneResult } from "./branches.ts";
import type { Steps } from "./execution.ts";
import { idempotencyBatchKey, idempotencyBatchOf, idempotencyPrefix } from "./keys.ts";
import { plainResult, type Result } from "./result.ts";
import type { State } from "./state.ts";
import { returnsData } from "./transaction/returns-data.ts";

/** A batch takes no more records when it has this size, or this age. */
const batchBytesMax = 16 * 1024;
const batchMsMax = 10_000;
/** The position of a record is the number of its batch times this, plus its offset. */
const positionsPerBatch = 2 * batchBytesMax;
/** The estimated memory of a key, besides its payload. */
const keyMemoryBytes = 128;
const nameBytes = 4 + idempotencyKeyBytes;
/** Whether the payload has no keys or values, may have some, or is gone. */
const form = { plain: 0, data: 1, gone: 2 } as const;

type UsedState = Pick<State, "store" | "revision" | "clockMs" | "featureLevel">;

interface Batch {
  readonly number: number;
  readonly beganMs: number;
  bytes: Bytes;
  /** The users whose records here have the form `data`. */
  readonly dataOwners: Set<number>;
}

export type Principals = ReadonlySet<number> | "all";

interface StoredRecord {
  readonly principal: number;
  readonly key: Bytes;
  readonly fingerprint: Bytes;
  readonly formOffset: number;
  readonly result: Result;
  readonly branches: number;
}

export class IdempotencyTable {
  readonly #state: UsedState;
  readonly #batches = new Queue<Batch>();
  /** Holds the bytes of the last batch. */
  readonly #newest = new ByteWriter();
  #isNewestStored = true;
  readonly #positions = new Map<string, number>();
  readonly #bytesByPrincipal = new Map<number, number>();
  #bytes = 0;

  constructor(state: UsedState) {
    this.#state = state;
  }

  /** Reads the table from the store, one record in each step. Throws DecodeError. */
  *load(): Steps<void> {
    const rows = this.#state.store.newIterator();
    try {
      for (rows.seek(idempotencyPrefix); rows.valid(); rows.next()) {
        const number = idempotencyBatchOf(rows.key());
        if (number === undefined) break;
        const bytes = copyBytes(rows.value());
        const batch = {
          number,
          beganMs: new ByteReader(bytes).varint(),
          bytes,
          dataOwners: new Set<number>(),
        };
        this.#batches.push(batch);
        for (const [offset, record] of recordsOf(batch)) {
          this.#add(batch, offset, record);
          yield;
        }
      }
    } finally {
      rows.close();
    }
    const { last } = this.#batches;
    if (last === undefined) return;
    this.#newest.raw(last.bytes);
    last.bytes = this.#newest.view();
  }

  /** The estimated memory of all keys. */
  get bytes(): number {
    return this.#bytes;
  }

  bytesOf(principal: number): number {
    return this.#bytesByPrincipal.get(principal) ?? 0;
  }

  /** Returns the answer to a command that uses a known key at the lease time `clockMs`, or undefined for a new key. */
  answerTo({ key, fingerprint }: IdempotencyStamp, principal: number, clockMs: number): Result | undefined {
    const position = this.#positions.get(nameOf(principal, key));
    if (position === undefined) return undefined;
    const batch = this.#batches.at(Math.floor(position / positionsPerBatch) - this.#batches.first!.number);
    if (isExpired(batch, clockMs)) return undefined;
    const record = decodeRecord(new ByteReader(batch.bytes, position % positionsPerBatch));
    const { result } = record;
    if (!equalBytes(record.fingerprint, fingerprint))
      return plainResult("ErrKeyReused", this.#state.revision);
    if (batch.bytes[record.formOffset] === form.gone) return goneResult(result.revision, record.branches);
    return { ...result, payload: copyBytes(result.payload) };
  }

  /** Records the outcome of a command for which `answerTo` has returned undefined. */
  record(command: LogCommand, { key, fingerprint }: IdempotencyStamp, result: Result): void {
    const { status, revision, payload } = result;
    const [batch, writer] = [this.#openBatch(), this.#newest];
    const offset = writer.length;
    const isKept = payload.length <= keptPayloadBytesMax;
    const hasData = status === "OK" && command.type === "transaction" && returnsData(command.transaction);
    writer.u32(command.principal);
    writer.raw(key);
    writer.raw(fingerprint);
    writer.u8(isKept ? (hasData ? form.data : form.plain) : form.gone);
    writer.u8(statusNumber(status));
    writer.varint(revision);
    writer.varint(branchesOf(command, result, this.#state.featureLevel));
    writer.bytes(isKept ? payload : emptyBytes);
    batch.bytes = writer.view();
    this.#isNewestStored = false;
    this.#add(batch, offset, decodeRecord(new ByteReader(batch.bytes, offset)));
  }

  hasExpired(clockMs: number): boolean {
    return this.#batches.length > 0 && isExpired(this.#batches.first!, clockMs);
  }

  /** Removes one batch at most, so that no command takes long. */
  expire(): void {
    if (this.hasExpired(this.#state.clockMs)) this.#removeOldest();
  }

  clear(): void {
    while (this.#batches.length > 0) this.#delete(this.#batches.shift());
    this.#positions.clear();
    this.#bytesByPrincipal.clear();
    this.#bytes = 0;
  }

  /** Returns how many bytes `dropPayloadsOf` would write again. */
  bytesWithPayloadsOf(principals: Principals): number {
    return this.#withPayloadsOf(principals).reduce((sum, { bytes }) => sum + bytes.length, 0);
  }

  /**
   * Erases the payloads that may have keys or values, of these users or of all. A repeat then gets ErrResultGone. A step
   * visits one record. Nothing else may change the table until the last step.
   */
  *dropPayloadsOf(principals: Principals): Steps<void> {
    for (const batch of this.#withPayloadsOf(principals)) {
      for (const [, { principal, formOffset, result }] of recordsOf(batch)) {
        yield;
        if (batch.bytes[formOffset] !== form.data || (principals !== "all" && !principals.has(principal)))
          continue;
        batch.bytes[formOffset] = form.gone;
        result.payload.fill(0);
        batch.dataOwners.delete(principal);
      }
      this.#write(batch);
    }
  }

  /** Writes the newest batch. The store has the others already. */
  save(): void {
    if (!this.#isNewestStored && this.#batches.length > 0) this.#write(this.#batches.last!);
    this.#isNewestStored = true;
  }

  #withPayloadsOf(principals: Principals): Batch[] {
    return [...this.#batches].filter(({ dataOwners }) =>
      principals === "all" ? dataOwners.size > 0 : !dataOwners.isDisjointFrom(principals),
    );
  }

  #openBatch(): Batch {
    const { clockMs } = this.#state;
    const { last } = this.#batches;
    if (last !== undefined && last.bytes.length < batchBytesMax && clockMs - last.beganMs < batchMsMax)
      return last;
    this.save();
    if (last !== undefined) last.bytes = this.#newest.copy();
    this.#newest.clear();
    this.#newest.varint(clockMs);
    const batch = {
      number: (last?.number ?? 0) + 1,
      beganMs: clockMs,
      bytes: emptyBytes,
      dataOwners: new Set<number>(),
    };
    this.#batches.push(batch);
    return batch;
  }

  #write({ number, bytes }: Batch): void {
    this.#state.store.put(idempotencyBatchKey(number), copyBytes(bytes), this.#state.revision);
  }

  #delete({ number }: Batch): void {
    this.#state.store.delete(idempotencyBatchKey(number), this.#state.revision);
  }

  #add(batch: Batch, offset: number, { principal, key, formOffset, result }: StoredRecord): void {
    this.#positions.set(nameOf(principal, key), batch.number * positionsPerBatch + offset);
    if (batch.bytes[formOffset] === form.data) batch.dataOwners.add(principal);
    this.#count(principal, keyMemoryBytes + result.payload.length);
  }

  #removeOldest(): void {
    const batch = this.#batches.shift();
    for (const [offset, { principal, key, result }] of recordsOf(batch)) {
      const name = nameOf(principal, key);
      // An expired key may have been used again.
      if (this.#positions.get(name) === batch.number * positionsPerBatch + offset)
        this.#positions.delete(name);
      this.#count(principal, -keyMemoryBytes - result.payload.length);
    }
    this.#delete(batch);
  }

  #count(principal: number, bytes: number): void {
    this.#bytes += bytes;
    const own = this.bytesOf(principal) + bytes;
    if (own === 0) this.#bytesByPrincipal.delete(principal);
    else this.#bytesByPrincipal.set(principal, own);
  }
}

function isExpired({ beganMs }: Batch, clockMs: number): boolean {
  return clockMs - beganMs > idempotencyLifeMs + batchMsMax;
}

const scratch = new ByteWriter(nameBytes);

function nameOf(principal: number, key: Bytes): string {
  scratch.clear();
  scratch.u32(principal);
  scratch.raw(key);
  return keyAsMapKey(scratch.view());
}

/** Yields each record with its offset. */
function* recordsOf({ bytes }: Batch): Generator<[number, StoredRecord], void, undefined> {
  const reader = new ByteReader(bytes);
  reader.varint();
  while (reader.remaining > 0) yield [reader.offset, decodeRecord(reader)];
}

/** The bytes in the result are views of the batch. */
function decodeRecord(reader: ByteReader): StoredRecord {
  const principal = reader.u32();
  const key = reader.raw(idempotencyKeyBytes);
  const fingerprint = reader.raw(fingerprintBytes);
  const formOffset = reader.pass(1);
  const status = statusOf(reader.u8());
  if (status === undefined) throw new DecodeError("an idempotency key has a result with an unknown status");
  const [revision, branches] = [reader.varint(), reader.varint()];
  return {
    principal,
    key,
    fingerprint,
    formOffset,
    branches,
    result: { status, revision, payload: reader.bytes() },
  };
}
