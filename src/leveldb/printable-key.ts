import { type Bytes, fromUtf8Strict, toHex } from "../lib/bytes.ts";
import { startOfBytes } from "../lib/text.ts";

/**
 * Returns the first 64 bytes of a key in a readable form: as text in quotes if they are printable, otherwise as
 * hexadecimal digits.
 */
export function printableKey(key: Bytes): string {
  const shown = startOfBytes(key, keyBytesShown);
  const text = fromUtf8Strict(shown);
  const isText = text !== undefined && !/\p{C}/u.test(text);
  const more = key.length > keyBytesShown ? "..." : "";
  return isText ? `${JSON.stringify(text)}${more}` : `0x${toHex(shown)}${more}`;
}

const keyBytesShown = 64;
