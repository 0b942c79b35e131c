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
 * Returns which of the alternative fields in `forms` (such as `key`, `keyBase64`, `keyHex`) a JSON object uses, or
 * undefined if none. `has` tests whether the object has a field. Throws a KvraftError (USAGE) if it uses several.
 */
export function formOf(forms: readonly FieldForm[], has: (name: string) => boolean): FieldForm | undefined {
  const [form, second] = forms.filter(({ name }) => has(name));
  if (form === undefined || second === undefined) return form;
  throw new KvraftError("USAGE", `found "${form.name}" and "${second.name}"; give only one of them`);
}
