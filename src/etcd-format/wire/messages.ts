/** The types of the messages, derived from the schema. */
import type { Bytes } from "../../lib/bytes.ts";
import type { messages } from "./schema.ts";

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
    : Name extends "int64" | "uint64"
      ? bigint | number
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
