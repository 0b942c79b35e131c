import type { Bytes } from "../lib/bytes.ts";
import { type ByteReader, type ByteWriter, DecodeError } from "../lib/codec.ts";

/** A wire format, declared once for both directions. */
export interface Codec<Value> {
  write(writer: ByteWriter, value: Value): void;
  /** Throws DecodeError. */
  read(reader: ByteReader): Value;
}

/** A codec for each field. The order of the fields is their order on the wire. */
type Fields<Value> = { readonly [Name in keyof Required<Value>]: Codec<Value[Name]> };

function of<Value>(write: Codec<Value>["write"], read: Codec<Value>["read"]): Codec<Value> {
  return { write, read };
}

function struct<Value>(fields: Fields<Value>): Codec<Value> {
  const names = Object.keys(fields) as (keyof Value)[];
  return {
    write(writer, value) {
      for (const name of names) fields[name].write(writer, value[name]);
    },
    read(reader) {
      const value = {} as Value;
      for (const name of names) value[name] = fields[name].read(reader);
      return value;
    },
  };
}

/** One byte for the index of `type` in `variants`, and then the fields of that variant. Add new variants at the end. */
function union<Value extends { readonly type: string }>(
  unknownText: string,
  variants: { readonly [Variant in Value as Variant["type"]]: Fields<Omit<Variant, "type">> },
): Codec<Value> {
  const types = Object.keys(variants);
  const bodies = Object.values(variants).map((fields) => struct(fields as Fields<Value>));
  return {
    write(writer, value) {
      writer.u8(types.indexOf(value.type));
      bodies[types.indexOf(value.type)]!.write(writer, value);
    },
    read(reader) {
      const index = reader.u8();
      if (index >= types.length) throw new DecodeError(unknownText);
      return Object.assign({ type: types[index] }, bodies[index]!.read(reader));
    },
  };
}

/** A varint for the count, and then the items. */
function list<Item>(
  item: Codec<Item>,
  countMax = Number.POSITIVE_INFINITY,
  title = "",
): Codec<readonly Item[]> {
  return {
    write(writer, items) {
      writer.varint(items.length);
      for (const each of items) item.write(writer, each);
    },
    read(reader) {
      const [items, count]: [Item[], number] = [[], reader.varint()];
      if (count > countMax) throw new DecodeError(`${title} are more than ${countMax}`);
      while (items.length < count) items.push(item.read(reader));
      return items;
    },
  };
}

/** A value at the end of a message, which may be absent. This is how a later release adds a field. */
function trailing<Value>(inner: Codec<Value>): Codec<Value | undefined> {
  return of(
    (writer, value) => value !== undefined && inner.write(writer, value),
    (reader) => (reader.remaining > 0 ? inner.read(reader) : undefined),
  );
}

/** Refuses a value for which `problemOf` returns a text. */
function checked<Value>(inner: Codec<Value>, problemOf: (value: Value) => string | false): Codec<Value> {
  return of(inner.write, (reader) => {
    const value = inner.read(reader);
    const problem = problemOf(value);
    if (problem !== false) throw new DecodeError(problem);
    return value;
  });
}

function text(bytesMax = Number.MAX_SAFE_INTEGER): Codec<string> {
  return { write: (writer, value) => writer.text(value), read: (reader) => reader.text(bytesMax) };
}

export const codec = {
  struct,
  union,
  list,
  trailing,
  checked,
  text,
  nothing: { write() {}, read() {} } as Codec<void>,
  /** Writes nothing, and skips what a later release has added. */
  ignored: { write() {}, read: (reader) => void reader.rest() } as Codec<void>,
  u8: { write: (writer, value) => writer.u8(value), read: (reader) => reader.u8() } as Codec<number>,
  flag: {
    write: (writer, is) => writer.u8(Number(is)),
    read: (reader) => reader.u8() !== 0,
  } as Codec<boolean>,
  varint: {
    write: (writer, value) => writer.varint(value),
    read: (reader) => reader.varint(),
  } as Codec<number>,
  id: { write: (writer, value) => writer.id(value), read: (reader) => reader.id() } as Codec<string>,
  /** Reads a copy, because a view would keep the whole receive buffer in memory. */
  bytes: {
    write: (writer, value) => writer.bytes(value),
    read: (reader) => reader.copiedBytes(),
  } as Codec<Bytes>,
};
