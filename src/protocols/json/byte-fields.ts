/**
 * Keys and values in JSON. The name of a field tells its encoding: `value` holds text, `valueBase64` and `valueHex` digits.
 */
import { fromBase64 } from "../../lib/base64.ts";
import { type Bytes, type Encoding, fromHex, toUtf8 } from "../../lib/bytes.ts";
import { KvraftError } from "../../lib/error.ts";
import { abridged } from "../../lib/text.ts";

export interface FieldForm {
  readonly name: string;
  readonly encoding: Encoding;
}

export const digitsWanted = {
  hex: "two hexadecimal digits for each byte",
  base64: "base64 digits, padded with =",
} as const;

export function formsOf(name: string): readonly FieldForm[] {
  return [
    { name, encoding: "bytes" },
    { name: `${name}Base64`, encoding: "base64" },
    { name: `${name}Hex`, encoding: "hex" },
  ];
}

/** Returns which of the `forms` an object uses, or undefined if none. Throws a KvraftError (USAGE) if it uses several. */
export function formOf(forms: readonly FieldForm[], fields: object): FieldForm | undefined {
  const [form, second] = forms.filter(({ name }) => name in fields);
  if (form === undefined || second === undefined) return form;
  throw new KvraftError("USAGE", `found "${form.name}" and "${second.name}"; give only one of them`);
}

/** Decodes the text of a field. Throws a KvraftError (USAGE) if its digits are not valid. */
export function decodeField(text: string, encoding: Encoding, what: string): Bytes {
  if (encoding === "bytes") return toUtf8(text);
  const bytes = encoding === "hex" ? fromHex(text) : fromBase64(text);
  if (bytes !== undefined) return bytes;
  throw new KvraftError(
    "USAGE",
    `Cannot read the ${what} ${JSON.stringify(abridged(text))}: wanted ${digitsWanted[encoding]}`,
  );
}
