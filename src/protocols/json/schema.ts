/** The words in which schemas are written, and the check of an object against one. */
import {
  FormatRegistry,
  type Static,
  type TObject,
  type TOptional,
  type TProperties,
  type TSchema,
  type TString,
  Type,
} from "@sinclair/typebox";
import { Errors, ValueErrorType } from "@sinclair/typebox/errors";
import { Check } from "@sinclair/typebox/value";
import { suggest } from "../../config/suggest.ts";
import { fromBase64 } from "../../lib/base64.ts";
import { KvraftError } from "../../lib/error.ts";
import { abridged } from "../../lib/text.ts";
import { digitsWanted } from "./byte-fields.ts";

FormatRegistry.Set("byte", (text) => fromBase64(text) !== undefined);

export const text = Type.String();
export const truth = Type.Boolean();

/** Refers to a schema of the OpenAPI document. `check` does not follow the reference. */
export function named(name: string): TSchema {
  return Type.Unknown({ $ref: `#/components/schemas/${name}` });
}

export function oneOf<const Word extends string>(...words: Word[]): TString & { static: Word } {
  const description = words.length === 1 ? words[0]! : `one of ${words.join(", ")}`;
  return Type.Unsafe<Word>(Type.String({ enum: words, description })) as TString & { static: Word };
}

/** Returns the schema of a request object. It forbids unknown fields. */
export function closed<Fields extends TProperties>(fields: Fields): TObject<Fields> {
  return Type.Object(fields, { additionalProperties: false });
}

type Forms<Name extends string> = Record<Name, TOptional<TString>>;

/** The two alternative fields for bytes: `key` for UTF-8 text, and `keyBase64`. */
export function bytes<Name extends string>(name: Name): Forms<Name | `${Name}Base64`> {
  const base64 = Type.String({ format: "byte", description: digitsWanted.base64 });
  return { [name]: Type.Optional(text), [`${name}Base64`]: Type.Optional(base64) } as Forms<
    Name | `${Name}Base64`
  >;
}

/** The fields of `bytes`, and `keyHex`. */
export function givenBytes<Name extends string>(name: Name): Forms<Name | `${Name}Base64` | `${Name}Hex`> {
  // A pattern of pairs would need memory for each pair. The decoder refuses an odd number of digits.
  const hex = Type.String({ pattern: "^[0-9a-fA-F]*$", description: digitsWanted.hex });
  return { ...bytes(name), [`${name}Hex`]: Type.Optional(hex) } as Forms<
    Name | `${Name}Base64` | `${Name}Hex`
  >;
}

/** An object does not fit its schema. The message never shows a value, which may be a password. */
export class FieldError extends KvraftError {
  readonly field: string;

  constructor(field: string, problem: string) {
    super("USAGE", problem);
    this.field = field;
  }
}

const wantedByType: Readonly<Record<string, string>> = {
  string: "a string",
  boolean: "true or false",
  array: "a list of objects",
};

/**
 * Throws a FieldError unless `fields` fit `schema`. The description of a field's schema completes "must be". `subject`
 * names the object, such as "put".
 */
export function check<Schema extends TObject>(
  schema: Schema,
  fields: Readonly<Record<string, unknown>>,
  subject: string,
): asserts fields is Readonly<Record<string, unknown>> & Static<Schema> {
  const wrong = (name: string) => {
    const { description, type } = schema.properties[name]!;
    return new FieldError(name, `"${name}" must be ${description ?? wantedByType[type]}`);
  };
  const names = Object.keys(fields);
  // Report an unknown field first: a typo also makes a field missing, but this error is the more helpful one.
  const unknown = names.find((name) => !Object.hasOwn(schema.properties, name));
  if (unknown !== undefined) throw unknownField(unknown, Object.keys(schema.properties));
  const error = Check(schema, fields) ? undefined : Errors(schema, fields).First();
  if (error !== undefined) {
    const name = error.path.split("/")[1]!;
    if (error.type !== ValueErrorType.ObjectRequiredProperty) throw wrong(name);
    throw new FieldError(name, `${subject} needs the field "${name}"`);
  }
  // TypeBox knows no `enum`, and takes half of a surrogate pair, which has no bytes in UTF-8.
  for (const name of names) {
    const value = fields[name];
    if (typeof value !== "string") continue;
    if (!value.isWellFormed() || schema.properties[name]!["enum"]?.includes(value) === false)
      throw wrong(name);
  }
}

function unknownField(name: string, known: readonly string[]): FieldError {
  const shown = abridged(name);
  const near = suggest(shown, known);
  const hint = near === undefined ? `, wanted one of: ${known.join(", ")}` : `; did you mean "${near}"?`;
  return new FieldError(name, `unknown field ${JSON.stringify(shown)}${hint}`);
}
