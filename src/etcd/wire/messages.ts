import {
  create,
  createFileRegistry,
  type DescField,
  type DescMessage,
  fromBinary,
  fromJson,
  type JsonObject,
  type JsonValue,
  toBinary,
  toJson,
} from "@bufbuild/protobuf";
import { protoCamelCase } from "@bufbuild/protobuf/reflect";
import { BinaryReader, WireType } from "@bufbuild/protobuf/wire";
import {
  FileDescriptorProtoSchema,
  FieldDescriptorProto_Label as Label,
  FieldDescriptorProto_Type as Type,
} from "@bufbuild/protobuf/wkt";
import type { Bytes } from "../../lib/bytes.ts";
import { enums, messages } from "./schema.ts";

export type MessageName = keyof typeof messages;
type Fields<Name extends MessageName> = (typeof messages)[Name];
type TypeName<Field> = Field extends readonly [number, infer Name] ? Name : never;
type CamelCase<Name> = Name extends `${infer First}_${infer Rest}`
  ? `${First}${Capitalize<CamelCase<Rest>>}`
  : Name;

interface Scalars {
  readonly bool: boolean;
  readonly bytes: Bytes;
  readonly string: string;
  readonly uint32: number;
  readonly int64: bigint;
  readonly uint64: bigint;
}

type Received<Name> = Name extends `${infer Item}[]`
  ? readonly NonNullable<Received<Item>>[]
  : Name extends MessageName
    ? Message<Name> | undefined
    : Name extends keyof Scalars
      ? Scalars[Name]
      : number;
type Sent<Name> = Name extends `${infer Item}[]`
  ? readonly Sent<Item>[]
  : Name extends MessageName
    ? Draft<Name>
    : Received<Name>;

/** A decoded message. A field that was not sent has its zero value, or is undefined if it is a message. */
export type Message<Name extends MessageName> = {
  readonly [Field in keyof Fields<Name> as CamelCase<Field>]: Received<TypeName<Fields<Name>[Field]>>;
};
/** A message to encode. Any field may be left out. */
export type Draft<Name extends MessageName> = {
  readonly [Field in keyof Fields<Name> as CamelCase<Field>]?:
    | Sent<TypeName<Fields<Name>[Field]>>
    | undefined;
};

const scalarTypes: Readonly<Record<string, Type>> = {
  bool: Type.BOOL,
  bytes: Type.BYTES,
  string: Type.STRING,
  uint32: Type.UINT32,
  int64: Type.INT64,
  uint64: Type.UINT64,
};

const registry = createFileRegistry(
  create(FileDescriptorProtoSchema, {
    name: "etcd.proto",
    syntax: "proto3",
    enumType: Object.entries(enums).map(([name, values]) => ({
      name,
      value: values.map((name, number) => ({ name, number })),
    })),
    messageType: Object.entries(messages).map(([name, fields]) => ({
      name,
      field: Object.entries<readonly [number, string]>(fields).map(([name, [number, written]]) => {
        const typeName = written.replace("[]", "");
        const type = scalarTypes[typeName] ?? (typeName in enums ? Type.ENUM : Type.MESSAGE);
        const label = written === typeName ? Label.OPTIONAL : Label.REPEATED;
        return {
          name,
          number,
          type,
          label,
          jsonName: protoCamelCase(name),
          ...(typeName in scalarTypes ? {} : { typeName: `.${typeName}` }),
        };
      }),
    })),
  }),
  () => undefined,
);

function descriptorOf(name: MessageName): DescMessage {
  return registry.getMessage(name)!;
}

/** Tells whether a message has more than `fieldsMax` fields, at all depths together. Throws an Error as `decode` does. */
export function hasMoreFields(name: MessageName, bytes: Bytes, fieldsMax: number): boolean {
  if (bytes.length <= fieldsMax) return false;
  const reader = new BinaryReader(bytes);
  const open = [{ fields: descriptorOf(name).fields, end: bytes.length }];
  let count = 0;
  while (reader.pos < bytes.length && ++count <= fieldsMax) {
    while (reader.pos >= open.at(-1)!.end) open.pop();
    const [number, wireType] = reader.tag();
    const field = open.at(-1)!.fields.find((each) => each.number === number);
    // The decoder reads a known field by its declared type. Another wire type could hide fields from this count.
    if (field !== undefined && !fits(field, wireType)) throw new Error(`wrong wire type for ${field.name}`);
    if (field?.message !== undefined)
      open.push({ fields: field.message.fields, end: reader.uint32() + reader.pos });
    else if (field?.enum !== undefined && wireType === WireType.LengthDelimited)
      count += reader.bytes().length;
    else reader.skip(wireType, number);
  }
  return count > fieldsMax;
}

function fits({ proto: { type }, fieldKind }: DescField, wireType: WireType): boolean {
  const hasLength = type === Type.MESSAGE || type === Type.BYTES || type === Type.STRING;
  return wireType === WireType.LengthDelimited
    ? hasLength || fieldKind === "list"
    : wireType === WireType.Varint && !hasLength;
}

/** The bytes of the result are views of `bytes`. Throws an Error if they are no such message. */
export function decode<Name extends MessageName>(name: Name, bytes: Bytes): Message<Name> {
  const message: unknown = fromBinary(descriptorOf(name), bytes, { readUnknownFields: false });
  return message as Message<Name>;
}

export function encode<Name extends MessageName>(name: Name, draft: Draft<Name>): Bytes {
  const descriptor = descriptorOf(name);
  return toBinary(descriptor, create(descriptor, draft as Record<string, unknown>));
}

/** Takes both spellings of a field, and ignores unknown fields, as etcd does. Throws an Error for any other flaw. */
export function decodeJson<Name extends MessageName>(name: Name, json: JsonValue): Message<Name> {
  const message: unknown = fromJson(descriptorOf(name), json, { ignoreUnknownFields: true });
  return message as Message<Name>;
}

export function encodeJson<Name extends MessageName>(name: Name, draft: Draft<Name>): JsonObject {
  const descriptor = descriptorOf(name);
  return toJson(descriptor, create(descriptor, draft as Record<string, unknown>), {
    useProtoFieldName: true,
  }) as JsonObject;
}
