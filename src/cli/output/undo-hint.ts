import type { Bytes } from "../../lib/bytes.ts";
import { shellWord } from "../../lib/text.ts";
import type { Context, Settings } from "../context.ts";
import { failedOutcomeOf, Interruption } from "../exit-status.ts";
import { endOf, untilInterrupted } from "../interruption.ts";
import { pastedWords } from "./pasted-words.ts";

/** Makes the changes, and reports them. After Ctrl-C, `signal` is aborted, and `onRevision` throws. */
type Writes = (onRevision: (revision: number) => void, signal?: AbortSignal) => Promise<number>;

/** Runs `write`, and then shows a person the undo of its revisions, also after a failure or Ctrl-C. */
export async function withUndoHint(
  context: Context,
  settings: Settings,
  prefix: Bytes | undefined,
  write: Writes,
): Promise<number> {
  if (!context.stderr.isTerminal || settings.format === "json" || context.prompt?.isForPeople === false)
    return write(() => {});
  const revisions: number[] = [];
  let writing: Promise<number> | undefined;
  try {
    // The prompt closes its client at Ctrl-C, so `write` fails by itself.
    if (context.prompt !== undefined) return await write((revision) => revisions.push(revision));
    return await untilInterrupted(context, (signal) => {
      writing = write((revision) => {
        revisions.push(revision);
        signal.throwIfAborted();
      }, signal);
      return writing;
    });
  } catch (error) {
    if (!(error instanceof Interruption)) throw error;
    context.endBySignal?.(error.status);
    const end = await endOf(writing);
    if (end === "running" || failedOutcomeOf(end) === "unknown")
      context.stderr.write("kvraft: a last write may still take effect; history --prefix would list it\n");
    throw error;
  } finally {
    if (revisions.length > 0) tellUndo(context, settings, prefix, revisions);
  }
}

/** Prints the `undo` command that reverts `revisions`. The command names the same servers, so it can be pasted. */
function tellUndo(
  context: Context,
  settings: Settings,
  prefix: Bytes | undefined,
  revisions: readonly number[],
): void {
  const words = ["undo", ...revisions.map(String)];
  const isPrompt = context.prompt !== undefined;
  if (prefix !== undefined && prefix.length > 0)
    words.push(pastedWords(context, settings, ["--prefix", prefix]));
  const { endpoints, configPath, user } = settings;
  if (!isPrompt)
    for (const [flag, value] of Object.entries({ "-e": endpoints, "-c": configPath, "--user": user }))
      if (value !== undefined) words.push(flag, shellWord(value));
  context.stderr.write(`to take this back: ${isPrompt ? "" : "kvraft "}${words.join(" ")}\n`);
}
