import { KvraftError } from "../../lib/error.ts";
import type { Encoding } from "../context.ts";

/** A JSON field name and the encoding that it implies: `value` holds text, `valueBase64` base64, `valueHex` hexadecimal. */
export interface FieldForm {
  readonly name: string;
  readonly encoding: Encoding;
}

export function formsOf(name: string): readonly FieldForm[] {
  return [
    { name, encoding: "bytes" },
    { name: `${name}Base64`, encoding: "base64" },
    { name: `${name}Hex`, encoding: "hex" },
  ];
}

/**
 * Returns the one of `forms` (such as `key`, `keyBase64`, `keyHex`) that is present in a JSON object according to `has`,
 * or undefined if none is. Throws a KvraftError (USAGE) if several are present.
 */
export function formOf(forms: readonly FieldForm[], has: (name: string) => boolean): FieldForm | undefined {
  const [form, second] = forms.filter(({ name }) => has(name));
  if (form === undefined || second === undefined) return form;
  throw new KvraftError("USAGE", `found "${form.name}" and "${second.name}"; give only one of them`);
}
