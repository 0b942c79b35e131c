import { type Bytes, fromUtf8Strict, toHex } from "../../lib/bytes.ts";
import { shellWord, withoutControls } from "../../lib/text.ts";
import type { Context, Settings } from "../context.ts";
import { quoteWord } from "../prompt/quoting.ts";

/** Shows a person the command that takes these revisions back. It names the same servers, so it can be pasted. */
export function tellUndo(
  context: Context,
  settings: Settings,
  prefix: Bytes | undefined,
  revisions: readonly number[],
): void {
  if (
    revisions.length === 0 ||
    !context.stderr.isTerminal ||
    settings.format === "json" ||
    context.prompt?.isForPeople === false
  )
    return;
  const words = ["undo", ...revisions.map(String)];
  const isPrompt = context.prompt !== undefined;
  if (prefix !== undefined && prefix.length > 0) {
    const text = fromUtf8Strict(prefix);
    const isPlain =
      settings.encoding === "bytes" &&
      text !== undefined &&
      withoutControls(text) === text &&
      !/\p{C}/u.test(text);
    words.push(
      "--prefix",
      ...(isPlain ? [isPrompt ? quoteWord(prefix) : shellWord(text)] : [toHex(prefix), "--hex"]),
    );
  }
  const { endpoints, configPath, user } = settings;
  if (!isPrompt)
    for (const [flag, value] of Object.entries({ "-e": endpoints, "-c": configPath, "--user": user }))
      if (value !== undefined) words.push(flag, shellWord(value));
  context.stderr.write(`to take this back: ${isPrompt ? "" : "kvraft "}${words.join(" ")}\n`);
}
