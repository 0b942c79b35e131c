import { type Bytes, emptyBytes, toUtf8 } from "../../lib/bytes.ts";
import { sealChunk, takeChunk } from "./chunk-pool.ts";
import { type Field, fieldKind, type Layout, layoutOf } from "./layouts.ts";
import type { Draft, MessageName } from "./messages.ts";

type Fields = Readonly<Record<string, unknown>>;

/** A message that fits in here is encoded in one pass. For a larger one, that pass yields the size. */
const scratch = new Uint8Array(1024);

/** Encodes a message as protobuf. */
export function encode<Name extends MessageName>(name: Name, draft: Draft<Name>): Bytes {
  const layout = layoutOf(name);
  const start = new Encoder(scratch).message(layout, draft);
  if (start >= 0) return scratch.slice(start);
  const bytes = new Uint8Array(scratch.length - start);
  new Encoder(bytes).message(layout, draft);
  return bytes;
}

/** Like `encode`. A large result comes from the pool, so it may be sent only once. */
export function encodePooled<Name extends MessageName>(name: Name, draft: Draft<Name>): Bytes {
  const layout = layoutOf(name);
  const length = -new Encoder(emptyBytes).message(layout, draft);
  const chunk = takeChunk(length);
  chunk.claim(length);
  new Encoder(chunk.view()).message(layout, draft);
  return sealChunk(chunk);
}

const wide = new BigUint64Array(1);
const halves = new Uint32Array(wide.buffer);

/** The size of a number from 0 to 2^53. */
export function varintBytes(value: number): number {
  if (value < 0x80) return 1;
  return value < 2 ** 32 ? sizeOf(value, 0) : sizeOf(0, Math.floor(value / 2 ** 32));
}

function sizeOf(low: number, high: number): number {
  return (((high === 0 ? 32 - Math.clz32(low | 1) : 64 - Math.clz32(high)) + 6) / 7) | 0;
}

/** Writes from the end to the start, so that the length of a nested message is known. What does not fit is only measured. */
class Encoder {
  readonly #bytes: Bytes;
  #at: number;

  constructor(bytes: Bytes) {
    this.#bytes = bytes;
    this.#at = bytes.length;
  }

  /** Returns where the message starts. */
  message({ fields }: Layout, draft: Fields): number {
    for (let index = fields.length - 1; index >= 0; index--) {
      const field = fields[index]!;
      const value = draft[field.name];
      if (!value) continue;
      if (field.isList) {
        const items = value as readonly unknown[];
        for (let item = items.length - 1; item >= 0; item--) this.#field(field, items[item]);
      } else if (field.kind !== fieldKind.bytes || (value as Bytes).length > 0) this.#field(field, value);
    }
    return this.#at;
  }

  #field({ kind, layout, tag }: Field, value: unknown): void {
    const end = this.#at;
    if (layout !== undefined) this.#varint(end - this.message(layout, value as Fields), 0);
    else if (kind >= fieldKind.bytes) {
      const bytes = typeof value === "string" ? toUtf8(value) : (value as Bytes);
      this.#at -= bytes.length;
      if (this.#at >= 0) this.#bytes.set(bytes, this.#at);
      this.#varint(bytes.length, 0);
    } else if (typeof value === "bigint") {
      wide[0] = value;
      this.#varint(halves[0]!, halves[1]!);
    } else this.#varint(Number(value) >>> 0, Math.floor(Number(value) / 2 ** 32) >>> 0);
    this.#varint(tag, 0);
  }

  #varint(lowBits: number, highBits: number): void {
    const last = this.#at - 1;
    const bytes = this.#bytes;
    this.#at -= highBits === 0 && lowBits < 0x80 ? 1 : sizeOf(lowBits, highBits);
    if (this.#at < 0) return;
    let low = lowBits;
    for (let at = this.#at, high = highBits; at < last; at++, high >>>= 7) {
      bytes[at] = low | 0x80;
      low = (low >>> 7) | (high << 25);
    }
    bytes[last] = low;
  }
}
