/** Finds the flags of `watch` that are valid, but probably not what the user means. */
import { defaultKeySeparators } from "../../lib/key-separators.ts";
import type { Call, Context } from "../context.ts";
import { decodeArgument } from "../output/output.ts";
import { quoteWord } from "../output/quoting.ts";

export function watchWarnings(
  { environment }: Context,
  { positionals: [text], flags, settings }: Call<"on-change">,
): string[] {
  const warnings: string[] = [];
  const key = text === undefined ? undefined : decodeArgument(text, settings.encoding, "key");
  if (key !== undefined && defaultKeySeparators.includes(String.fromCharCode(key.at(-1) ?? 0)))
    warnings.push(`only the key ${quoteWord(key)} itself is watched; --prefix watches the keys below it`);
  if (!flags.has("on-change")) return warnings;
  const notInherited = (flag: string, way: string): number =>
    warnings.push(`the command does not inherit ${flag}; if it runs kvraft, ${way}`);
  const { endpoints, user, configPath } = settings;
  if (endpoints !== undefined && endpoints !== environment.KVRAFT_ENDPOINTS)
    notInherited("-e", "set KVRAFT_ENDPOINTS");
  if (user !== undefined && user !== environment.KVRAFT_USER) notInherited("--user", "set KVRAFT_USER");
  if (configPath !== undefined) notInherited("-c", "give that flag there, too");
  return warnings;
}
