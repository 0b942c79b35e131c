import type { Bytes } from "../../lib/bytes.ts";
import { type KeyRange, rangeOfKey, rangeOfPrefix } from "../../wire/key-range.ts";
import { usageError } from "../args.ts";
import type { Call, Command } from "../context.ts";
import { decodeArgument } from "../output/output.ts";

/** Returns the keys of a command that takes either one key or a prefix. */
export function keyOrPrefixOf(
  call: Call,
  prefix: Bytes | undefined,
  command: Command,
): { readonly key: Bytes; readonly isPrefix: boolean; readonly range: KeyRange } {
  const [text] = call.positionals;
  if ((text === undefined) === (prefix === undefined))
    throw usageError(`${command.name} needs either a key or --prefix P`, command);
  if (prefix !== undefined) return { key: prefix, isPrefix: true, range: rangeOfPrefix(prefix) };
  const key = decodeArgument(text!, call.settings.encoding, "key");
  return { key, isPrefix: false, range: rangeOfKey(key) };
}
