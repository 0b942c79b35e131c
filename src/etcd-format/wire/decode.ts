import { type Bytes, fromUtf8Strict } from "../../lib/bytes.ts";
import { DecodeError } from "../../lib/codec.ts";
import { emptyList, type Field, fieldKind, type Layout, layoutOf, wireType } from "./layouts.ts";
import type { Message, MessageName } from "./messages.ts";

type Fields = Record<string, unknown>;

const depthMax = 100;

export class TooManyFields extends DecodeError {}

/** Decodes protobuf. The result has views of `bytes`. `fieldsMax` counts at all depths together. Throws a DecodeError. */
export function decode<Name extends MessageName>(
  name: Name,
  bytes: Bytes,
  fieldsMax = bytes.length,
): Message<Name> {
  return new Decoder(bytes, fieldsMax).message(layoutOf(name), undefined) as Message<Name>;
}

class Decoder {
  readonly #bytes: Bytes;
  #at = 0;
  /** The end of the innermost message. */
  #end: number;
  #depth = 0;
  #fieldsLeft: number;
  /** The upper 32 bits of the last varint. */
  #high = 0;

  constructor(bytes: Bytes, fieldsMax: number) {
    this.#bytes = bytes;
    this.#end = bytes.length;
    this.#fieldsLeft = fieldsMax;
  }

  /** A message that comes twice is merged with its `earlier` form. */
  message(layout: Layout, earlier: Fields | undefined): Fields {
    const message = earlier ?? { ...layout.empty };
    while (this.#at < this.#end) {
      const tag = this.#varint();
      if (tag < 8 || this.#high !== 0) throw new DecodeError("a field has an illegal number");
      const field = layout.byNumber[tag >>> 3];
      this.#count();
      if (field === undefined) this.#skip(tag & 7);
      else if (tag === field.tag) this.#set(message, field);
      else if (field.isList && (tag & 7) === wireType.delimited) {
        const outerEnd = this.#enter();
        for (; this.#at < this.#end; this.#count()) this.#set(message, field);
        this.#leave(outerEnd);
      } else throw new DecodeError(`wrong wire type for ${field.name}`);
    }
    return message;
  }

  #count(): void {
    if (--this.#fieldsLeft < 0) throw new TooManyFields("the message has too many fields");
  }

  #set(message: Fields, field: Field): void {
    const { name, layout, isList } = field;
    let value: unknown;
    if (layout === undefined) value = this.#scalar(field.kind);
    else {
      const outerEnd = this.#enter();
      value = this.message(layout, isList ? undefined : (message[name] as Fields | undefined));
      this.#leave(outerEnd);
    }
    if (!isList) message[name] = value;
    else if (message[name] === emptyList) message[name] = [value];
    else (message[name] as unknown[]).push(value);
  }

  #scalar(kind: number): unknown {
    if (kind >= fieldKind.bytes) {
      const bytes = this.#bytes.subarray(this.#pass(this.#length()), this.#at);
      const value = kind === fieldKind.bytes ? bytes : fromUtf8Strict(bytes);
      if (value === undefined) throw new DecodeError("a string is not valid UTF-8");
      return value;
    }
    const low = this.#varint();
    if (kind === fieldKind.bool) return low !== 0 || this.#high !== 0;
    if (kind === fieldKind.enum) return low | 0;
    if (kind === fieldKind.uint32) return low;
    if (this.#high === 0) return BigInt(low);
    return (BigInt(kind === fieldKind.int64 ? this.#high : this.#high >>> 0) << 32n) | BigInt(low);
  }

  /** Narrows the input to a field that has a length. Returns the end around it. */
  #enter(): number {
    if (++this.#depth > depthMax) throw new DecodeError("exceeded the maximum recursion depth");
    const outerEnd = this.#end;
    const start = this.#pass(this.#length());
    this.#end = this.#at;
    this.#at = start;
    return outerEnd;
  }

  #leave(outerEnd: number): void {
    this.#depth--;
    this.#end = outerEnd;
  }

  #skip(type: number): void {
    if (type === wireType.varint) this.#varint();
    else if (type === wireType.delimited) this.#pass(this.#length());
    else if (type === wireType.fixed64 || type === wireType.fixed32)
      this.#pass(type === wireType.fixed64 ? 8 : 4);
    else throw new DecodeError(`illegal wire type ${type}`);
  }

  #length(): number {
    const length = this.#varint();
    return this.#high === 0 ? length : Number.POSITIVE_INFINITY;
  }

  #pass(count: number): number {
    if (count > this.#end - this.#at) throw new DecodeError("the message ends inside a field");
    this.#at += count;
    return this.#at - count;
  }

  /** Returns the lower 32 bits. */
  #varint(): number {
    let low = 0;
    this.#high = 0;
    for (let shift = 0; shift < 70; shift += 7) {
      const byte = this.#bytes[this.#pass(1)]!;
      if (shift < 32) low |= (byte & 0x7f) << shift;
      if (shift >= 28) this.#high |= shift === 28 ? (byte & 0x7f) >> 4 : (byte & 0x7f) << (shift - 32);
      if (byte < 0x80) return low >>> 0;
    }
    throw new DecodeError("a varint has more than 10 bytes");
  }
}
