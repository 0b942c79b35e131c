import type { Query } from "../../kv/query.ts";
import type { QueryRow, RowSink } from "../../kv/query-sink.ts";
import { type Bytes, emptyBytes } from "../../lib/bytes.ts";
import type { ByteWriter } from "../../lib/codec.ts";
import type { OutputBudget } from "../output-budget.ts";
import { chunkBytes, releaseChunk, sealChunk, takeChunk } from "../wire/chunk-pool.ts";
import { encode, varintBytes } from "../wire/encode.ts";
import { idOf, showsLease } from "./translation.ts";

/** The tags of `RangeResponse.kvs`, and of the fields of a `KeyValue`. */
const tag = { row: 0x12, key: 0x0a, created: 0x10, modified: 0x18, version: 0x20, value: 0x2a } as const;
/** A writer grows unless it has room for the longest varint. */
const spareBytes = 8;

/** Writes the list of a RangeResponse straight from the bytes of the store into pooled chunks. */
export class RowEncoder implements RowSink {
  /** The size of all rows so far. */
  totalBytes = 0;
  /** Without values, the rows are only measured. */
  needsValues = true;
  /** How much it collects before its parts must be taken. */
  bytesMax: number;
  readonly #budget: OutputBudget;
  readonly #showsValue: boolean;
  readonly #showsLease: boolean;
  readonly #parts: Bytes[] = [];
  #chunk: ByteWriter | undefined;
  #heldBytes = 0;

  constructor(query: Query, budget: OutputBudget, bytesMax: number) {
    this.#budget = budget;
    this.#showsValue = query.reads === "records";
    this.#showsLease = showsLease(query);
    this.bytesMax = bytesMax;
  }

  /** Held rows must not use up the budget for which their own call would then wait. */
  get isFull(): boolean {
    if (this.#budget.isFull) return this.#heldBytes > 0;
    return this.#heldBytes >= (this.#budget.isTight ? chunkBytes / 8 : this.bytesMax);
  }

  add(row: QueryRow): void {
    const keyStart = row.keyStart + 1;
    const valueBytes = this.#showsValue ? row.valueBytes : 0;
    const lease =
      this.#showsLease && row.lease !== undefined
        ? encode("KeyValue", { lease: idOf(row.lease) })
        : emptyBytes;
    const numberBytes = 3 + varintBytes(row.created) + varintBytes(row.modified) + varintBytes(row.count);
    const length =
      fieldBytes(row.keyEnd - keyStart) + numberBytes + (valueBytes && fieldBytes(valueBytes)) + lease.length;
    this.totalBytes += fieldBytes(length);
    if (!this.needsValues) return;
    const output = this.#roomFor(fieldBytes(length));
    output.u8(tag.row);
    output.varint(length);
    output.u8(tag.key);
    output.bytesBetween(row.bytes, keyStart, row.keyEnd);
    output.u8(tag.created);
    output.varint(row.created);
    output.u8(tag.modified);
    output.varint(row.modified);
    output.u8(tag.version);
    output.varint(row.count);
    if (valueBytes > 0) {
      output.u8(tag.value);
      output.bytesBetween(row.bytes, row.valueStart, row.valueEnd);
    }
    if (lease.length > 0) output.raw(lease);
  }

  /** Returns the rows since the last call. */
  take(): Bytes[] {
    this.#seal();
    this.#budget.add(-this.#heldBytes);
    this.#heldBytes = 0;
    return this.#parts.splice(0);
  }

  drop(): void {
    for (const part of this.take()) releaseChunk(part);
  }

  #roomFor(bytes: number): ByteWriter {
    this.#heldBytes += bytes;
    this.#budget.add(bytes);
    if (this.#chunk !== undefined && this.#chunk.length + bytes + spareBytes > chunkBytes) this.#seal();
    this.#chunk ??= takeChunk(bytes + spareBytes);
    return this.#chunk;
  }

  #seal(): void {
    if (this.#chunk !== undefined) this.#parts.push(sealChunk(this.#chunk));
    this.#chunk = undefined;
  }
}

function fieldBytes(length: number): number {
  return 1 + varintBytes(length) + length;
}
