import { type Bytes, emptyBytes } from "../../lib/bytes.ts";
import { type KeyRange, rangeOfKey, rangeOfPrefix } from "../../wire/key-range.ts";
import { usageError } from "../args.ts";
import type { Call, Command, Flag } from "../context.ts";
import { decodeArgument } from "../output/output.ts";

export const byAuthorFlag = {
  name: "author",
  value: "USER",
  summary: "only the changes of this user; without a key or a prefix, of all keys",
} as const satisfies Flag;

/** Returns the keys of a command that takes either one key or a prefix. */
export function keyOrPrefixOf(
  call: Call<"author">,
  givenPrefix: Bytes | undefined,
  command: Command,
): { readonly key: Bytes; readonly isPrefix: boolean; readonly range: KeyRange } {
  const [text] = call.positionals;
  const prefix = givenPrefix ?? (text === undefined && call.flags.has("author") ? emptyBytes : undefined);
  if ((text === undefined) === (prefix === undefined))
    throw usageError(`${command.name} needs either a key or --prefix P`, command);
  if (prefix !== undefined) return { key: prefix, isPrefix: true, range: rangeOfPrefix(prefix) };
  const key = decodeArgument(text!, call.settings.encoding, "key");
  return { key, isPrefix: false, range: rangeOfKey(key) };
}
