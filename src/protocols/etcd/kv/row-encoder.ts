import { idOf, showsLease } from "../../../etcd-format/translation.ts";
import { chunkBytes, releaseChunk, sealChunk, takeChunk } from "../../../etcd-format/wire/chunk-pool.ts";
import { encode, varintBytes } from "../../../etcd-format/wire/encode.ts";
import type { QueryRow, RowSink } from "../../../kv/query-sink.ts";
import { type Bytes, copyRange, emptyBytes } from "../../../lib/bytes.ts";
import type { ByteWriter } from "../../../lib/codec.ts";
import { writeVarint } from "../../../lib/varint.ts";
import type { Query } from "../../../wire/query.ts";
import type { OutputBudget } from "../output-budget.ts";

/** The tags of `RangeResponse.kvs`, and of the fields of a `KeyValue`. */
const tag = { row: 0x12, key: 0x0a, created: 0x10, modified: 0x18, version: 0x20, value: 0x2a } as const;

/** Writes the list of a RangeResponse straight from the bytes of the store into pooled chunks. */
export class RowEncoder implements RowSink {
  /** The size of all rows so far. */
  totalBytes = 0;
  /** Without values, the rows are only measured. */
  needsValues = true;
  /** How many bytes the encoder collects before the caller must `take` them. */
  bytesMax: number;
  /** Whether the encoder collects beyond `bytesMax` while the budget has spare memory. */
  usesSpare = false;
  readonly #budget: OutputBudget;
  readonly #showsValue: boolean;
  readonly #showsLease: boolean;
  readonly #parts: Bytes[] = [];
  #chunk: ByteWriter | undefined;
  #heldBytes = 0;
  #lastLease: { readonly id: string; readonly field: Bytes } | undefined;

  constructor(query: Query, budget: OutputBudget, bytesMax: number) {
    this.#budget = budget;
    this.#showsValue = query.reads === "records";
    this.#showsLease = showsLease(query);
    this.bytesMax = bytesMax;
  }

  /**
   * Whether the caller must `take` the rows now. That is earlier when the output budget is tight, or the held rows could use
   * up the budget for which their own call then waits.
   */
  get isFull(): boolean {
    if (!this.needsValues) return false;
    const budget = this.#budget;
    if (budget.isTight) return this.#heldBytes >= (budget.isFull ? 1 : chunkBytes / 8);
    return this.#heldBytes >= this.bytesMax && !(this.usesSpare && budget.spareBytes > 0);
  }

  /** The size of the rows that are not taken yet. */
  get heldBytes(): number {
    return this.#heldBytes;
  }

  add({ bytes, keyStart, keyEnd, created, modified, count, lease, valueStart, valueBytes }: QueryRow): void {
    // `| 0` keeps sizes and offsets integers. The compiled binary would otherwise convert each from a double, at every call.
    const keyBytes = (keyEnd - keyStart - 1) | 0;
    const shownBytes = this.#showsValue ? valueBytes | 0 : 0;
    const leaseField = this.#showsLease && lease !== undefined ? this.#fieldOf(lease) : emptyBytes;
    const numberBytes = 3 + varintBytes(created) + varintBytes(modified) + varintBytes(count);
    const length =
      (fieldBytes(keyBytes) + numberBytes + (shownBytes && fieldBytes(shownBytes)) + leaseField.length) | 0;
    const rowBytes = fieldBytes(length);
    this.totalBytes += rowBytes;
    if (!this.needsValues) return;
    const chunk = this.#roomFor(rowBytes);
    let at = chunk.claim(rowBytes);
    const output = chunk.memory;
    at = writeField(output, at, tag.row, length);
    at = writeField(output, at, tag.key, keyBytes);
    copyRange(bytes, keyStart + 1, keyEnd, output, at);
    at = writeField(output, at + keyBytes, tag.created, created);
    at = writeField(output, at, tag.modified, modified);
    at = writeField(output, at, tag.version, count);
    if (shownBytes > 0) {
      at = writeField(output, at, tag.value, shownBytes);
      copyRange(bytes, valueStart, valueStart + shownBytes, output, at);
    }
    if (leaseField.length > 0) output.set(leaseField, at + shownBytes);
  }

  /**
   * Encodes the lease field of a row. Caches the last one, because consecutive keys often share a lease, as Kubernetes
   * events do.
   */
  #fieldOf(lease: string): Bytes {
    if (this.#lastLease?.id !== lease)
      this.#lastLease = { id: lease, field: encode("KeyValue", { lease: idOf(lease) }) };
    return this.#lastLease.field;
  }

  /** Returns the rows since the last call, or only their first `partsMax` parts. */
  take(partsMax = Number.POSITIVE_INFINITY): Bytes[] {
    this.#seal();
    const parts = this.#parts.splice(0, partsMax);
    const bytes = parts.reduce((sum, { length }) => sum + length, 0);
    this.#heldBytes -= bytes;
    this.#budget.add(-bytes);
    return parts;
  }

  drop(): void {
    for (const part of this.take()) releaseChunk(part);
  }

  #roomFor(bytes: number): ByteWriter {
    this.#heldBytes += bytes;
    this.#budget.add(bytes);
    if (this.#chunk !== undefined && this.#chunk.length + bytes > chunkBytes) this.#seal();
    this.#chunk ??= takeChunk(bytes);
    return this.#chunk;
  }

  #seal(): void {
    if (this.#chunk !== undefined) this.#parts.push(sealChunk(this.#chunk));
    this.#chunk = undefined;
  }
}

function fieldBytes(length: number): number {
  return (1 + varintBytes(length) + length) | 0;
}

/** Writes a tag with a number or a length, and returns the offset after them. */
function writeField(output: Bytes, at: number, tag: number, value: number): number {
  output[at] = tag;
  if (value >= 0x80) return writeVarint(output, (at + 1) | 0, value) | 0;
  output[at + 1] = value;
  return (at + 2) | 0;
}
