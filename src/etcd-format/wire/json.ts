/** The JSON form of the messages. Only the gateway loads this file, and its library. */
import {
  create,
  createFileRegistry,
  type DescMessage,
  fromBinary,
  fromJson,
  type JsonObject,
  type JsonValue,
  toJson,
} from "@bufbuild/protobuf";
import { protoCamelCase } from "@bufbuild/protobuf/reflect";
import {
  FileDescriptorProtoSchema,
  FieldDescriptorProto_Label as Label,
  FieldDescriptorProto_Type as Type,
} from "@bufbuild/protobuf/wkt";
import type { Bytes } from "../../lib/bytes.ts";
import type { Message, MessageName } from "./messages.ts";
import { enums, messages } from "./schema.ts";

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

export function descriptorOf(name: MessageName): DescMessage {
  return registry.getMessage(name)!;
}

/** Takes both spellings of a field, and ignores unknown fields, as etcd does. Throws an Error for any other error. */
export function decodeJson<Name extends MessageName>(name: Name, json: JsonValue): Message<Name> {
  const message: unknown = fromJson(descriptorOf(name), json, { ignoreUnknownFields: true });
  return message as Message<Name>;
}

export function messageAsJson(name: MessageName, encoded: Bytes): JsonObject {
  const descriptor = descriptorOf(name);
  return toJson(descriptor, fromBinary(descriptor, encoded), { useProtoFieldName: true }) as JsonObject;
}
