import { type Bytes, fromUtf8Strict, toHex } from "../../lib/bytes.ts";
import { shellWord } from "../../lib/text.ts";
import type { Context, Settings } from "../context.ts";
import { quoteWord } from "./quoting.ts";

/**
 * Returns arguments that the user can paste into the shell or the REPL in which this command runs. Texts stay as they are,
 * and keys are quoted. If a key is no printable text, all keys are hexadecimal, and --hex follows.
 */
export function pastedWords(
  { prompt }: Context,
  { encoding }: Settings,
  parts: readonly (string | Bytes)[],
): string {
  const isHex = encoding !== "bytes" || parts.some((part) => typeof part !== "string" && !isPlain(part));
  const wordOf = (key: Bytes): string => {
    if (isHex && key.length > 0) return toHex(key);
    return prompt === undefined ? shellWord(fromUtf8Strict(key)!) : quoteWord(key);
  };
  const words = parts.map((part) => (typeof part === "string" ? part : wordOf(part)));
  return [...words, ...(isHex ? ["--hex"] : [])].join(" ");
}

function isPlain(key: Bytes): boolean {
  const text = fromUtf8Strict(key);
  return text !== undefined && !/\p{C}/u.test(text);
}
