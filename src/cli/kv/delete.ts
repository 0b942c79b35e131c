import { compare } from "../../client/writes/comparisons.ts";
import { operations } from "../../client/writes/operations.ts";
import type { Bytes } from "../../lib/bytes.ts";
import { defineCommand, usageError } from "../args.ts";
import type { Call, Client, Context } from "../context.ts";
import { exitStatus } from "../exit-status.ts";
import { hintAtSemicolon, tellError, tellProblem } from "../output/messages.ts";
import { decodeArgument, printDone } from "../output/output.ts";
import { quoteWord } from "../output/quoting.ts";
import { withUndoHint } from "../output/undo-hint.ts";
import { withBriefClient, withClient } from "../with-client.ts";
import { allFlag, numberFlag, prefixFlag, prefixOrAll } from "./range-flags.ts";

export const deleteCommand = defineCommand({
  name: "delete",
  aliases: ["del", "rm"],
  foreignNames: ["remove", "unlink", "erase", "drop", "flushall", "flushdb", "truncate"],
  summary: "Remove keys",
  usage: "<key>... | --prefix P | --all",
  argumentsMin: 0,
  argumentsMax: Number.POSITIVE_INFINITY,
  takesBytes: true,
  keyArguments: Number.POSITIVE_INFINITY,
  flags: [
    { ...prefixFlag, summary: "remove all keys that begin with P" },
    { ...allFlag, summary: "remove all keys" },
    { name: "if-revision", value: "N", summary: "remove the key only if it was last changed at revision N" },
    { name: "yes", summary: "do not ask before keys are removed" },
  ],
  details: [
    "Prints how many keys existed and were removed. A missing key is not an error.",
    "",
    "At a terminal, --prefix tells the number of keys and asks first. --yes answers the question. An empty prefix is",
    "refused, and --all always needs --yes. Up to 10,000 keys disappear at the same moment, and more in several steps.",
    "",
    "Several keys are removed one after the other. When a request fails after some keys were deleted, stderr tells how",
    "many, and the exit status is 5.",
    "",
    "--if-revision takes one key. If that key is missing or has another revision, nothing is changed, and the status is 1.",
  ].join("\n"),
  examples: [
    "kvraft delete greeting",
    "kvraft delete a b c",
    "kvraft delete --if-revision 120 greeting",
    "kvraft delete --prefix session/ --yes",
  ],
  run: async (context, call): Promise<number> => {
    const { positionals, settings } = call;
    const prefix = prefixOrAll(call, deleteCommand);
    if (positionals.length === 0 && prefix === undefined)
      throw usageError("delete needs a key, or --prefix P", deleteCommand);
    if (positionals.length > 0 && prefix !== undefined)
      throw usageError(
        `delete found a key and --${prefix.length > 0 ? "prefix" : "all"}; give only one of them`,
        deleteCommand,
      );
    if (prefix?.length === 0 && !call.flags.has("yes"))
      throw usageError("--all deletes all keys; add --yes to confirm that", deleteCommand);
    const keys = positionals.map((text) => decodeArgument(text, settings.encoding, "key"));
    const revision = numberFlag(call, "if-revision", deleteCommand);
    if (revision !== undefined && keys.length !== 1)
      throw usageError(
        "--if-revision needs exactly one key; for several keys, use kvraft txn",
        deleteCommand,
      );
    if (revision !== undefined)
      return withBriefClient(context, settings, (client) =>
        deleteIf(context, client, call, keys[0]!, revision),
      );
    return prefix === undefined
      ? withBriefClient(context, settings, (client) => deleteKeys(context, client, call, keys))
      : withClient(context, settings, (client) => deletePrefix(context, client, call, prefix));
  },
});

async function deleteIf(
  context: Context,
  client: Client,
  call: Call,
  key: Bytes,
  revision: number,
): Promise<number> {
  const { isTrue } = await client
    .transaction()
    .if(compare.modifiedOf(key).is(revision))
    .then(operations.delete(key));
  if (!isTrue) {
    tellProblem(
      context,
      "ConditionFalse",
      `not deleted: the key is missing, or was not last changed at revision ${revision}`,
    );
    return exitStatus.negative;
  }
  printDone(context, call.settings, context.prompt?.isForPeople === true ? "deleted" : "1", { deleted: 1 });
  return exitStatus.done;
}

async function deleteKeys(
  context: Context,
  client: Client,
  { settings }: Call,
  keys: readonly Bytes[],
): Promise<number> {
  let deleted = 0;
  let done = 0;
  try {
    for (const key of keys) {
      if (await client.delete(key)) deleted++;
      else hintAtSemicolon(context, key);
      done++;
    }
  } catch (error) {
    if (done === 0) throw error;
    // Some keys may be deleted already. Use the exit status `unknown`, so that scripts do not assume that nothing changed.
    tellError(
      context,
      error,
      `\nkvraft: only the first ${done} of ${keys.length} keys are surely deleted; ` +
        "repeat the command for the rest",
    );
    return exitStatus.unknown;
  }
  const answer = deleted === 1 ? "deleted" : "key not found";
  const isForPeople = context.prompt?.isForPeople === true && keys.length === 1;
  printDone(context, settings, isForPeople ? answer : `${deleted}`, { deleted });
  return exitStatus.done;
}

async function deletePrefix(
  context: Context,
  client: Client,
  call: Call<"yes">,
  prefix: Bytes,
): Promise<number> {
  if (context.stdin.isTerminal && !call.flags.has("yes")) {
    const count = await client.count({ prefix });
    const keys = count === 1 ? "1 key that begins" : `${count} keys that begin`;
    if (
      count > 0 &&
      (await isDeclined(context, `Delete ${keys} with ${quoteWord(prefix)}? [y/N] `, "deleted"))
    )
      return exitStatus.negative;
  }
  return withUndoHint(context, call.settings, prefix, async (onRevision) => {
    const deleted = await client.deleteRange({ prefix }, { onRevision });
    printDone(context, call.settings, `${deleted}`, { deleted });
    return exitStatus.done;
  });
}

export function isYes(answer: string): boolean {
  return ["y", "yes"].includes(answer.trim().toLowerCase());
}

/** Asks a question that --yes would skip. Unless the answer is yes, says that nothing was `done`, and returns true. */
export async function isDeclined(context: Context, question: string, done = "changed"): Promise<boolean> {
  if (isYes(await context.ask(question))) return false;
  context.stderr.write(`nothing was ${done}\n`);
  return true;
}
