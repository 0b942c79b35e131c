import type { GivenLifetime } from "../../client/arguments/given-lifetime.ts";
import { compare } from "../../client/writes/comparisons.ts";
import { operations } from "../../client/writes/operations.ts";
import { defaultTimeoutMs } from "../../config/config.ts";
import type { Bytes } from "../../lib/bytes.ts";
import { KvraftError } from "../../lib/error.ts";
import { abridged, shellWord } from "../../lib/text.ts";
import { checkText, defineCommand, usageError } from "../args.ts";
import type { Call, Client, Context } from "../context.ts";
import { exitStatus } from "../exit-status.ts";
import { inputBytesMax, readAll } from "../input.ts";
import { tellProblem } from "../output/messages.ts";
import { decodeArgument, decodeContent, printDone } from "../output/output.ts";
import { withBriefClient } from "../with-client.ts";
import { lifetimeFlags, lifetimeIn } from "./lifetime-flags.ts";
import { numberFlag } from "./range-flags.ts";

export const putKeyCommand = defineCommand({
  name: "put",
  aliases: ["set"],
  foreignNames: ["store", "write", "insert", "add", "update", "setnx", "create", "mset", "setex"],
  summary: "Store a value under a key",
  usage: "<key> <value>",
  argumentsMin: 1,
  argumentsMax: 2,
  takesBytes: true,
  keyArguments: 1,
  flags: [
    {
      name: "value",
      value: "VALUE",
      summary: "store exactly this text, even when it is - or begins with @",
      takesBytes: true,
    },
    { name: "if-absent", summary: "store the value only if the key does not exist" },
    {
      name: "if-revision",
      value: "N",
      summary: "store the value only if the key was last changed at revision N; 0: does not exist",
    },
    ...lifetimeFlags,
  ],
  details: [
    "The value is one of these:",
    "",
    "  put KEY VALUE    the text VALUE",
    "  put KEY @FILE    only in a shell: the content of a file",
    "  put KEY -        only in a shell: everything from stdin; - may be left out when stdin is a pipe or a file",
    "",
    `After --, a value that is - or begins with @ is refused. A script writes --value="$text", which is always the text.`,
    "",
    "Every byte is stored, also a newline at the end. Prints OK when the value is stored. Keys and values may be any",
    "bytes on Linux. On other systems, use --hex or --base64 for bytes that are not UTF-8 text. In the REPL, the",
    "value is always the text itself.",
    "",
    "With -o json, prints the new revision of the key. It is also the field modified of kvraft get -o json. To change a",
    "value safely, read it, and store the new value with --if-revision.",
    "",
    "Without --ttl and --lease, the key loses the TTL and the lease that it had.",
    "",
    "Exit status:",
    "  0  the value is stored",
    "  1  the condition of --if-absent or --if-revision is false, or the lease does not exist; nothing was changed",
  ].join("\n"),
  examples: [
    "kvraft put greeting 'hello, world'",
    "kvraft put photo @photo.jpg",
    "date | kvraft put now",
    'kvraft put --value="$value" -- "$key"',
    "kvraft put --ttl 30m session/alice token",
    "kvraft put --if-absent owner alice",
    "kvraft put --if-revision 120 greeting hi",
  ],
  run: async (context, call): Promise<number> => {
    // Validate the arguments before connecting, so that a typo is reported at once.
    const key = decodeArgument(call.positionals[0]!, call.settings.encoding, "key");
    const revision = numberFlag(call, "if-revision", putKeyCommand, 0);
    if (revision !== undefined && call.flags.has("if-absent"))
      throw usageError("--if-absent and --if-revision cannot be used together", putKeyCommand);
    const lifetime = lifetimeIn(call, putKeyCommand);
    const value = await readValue(context, call);
    return withBriefClient(context, call.settings, async (client) => {
      const wanted = call.flags.has("if-absent") ? 0 : revision;
      const stored =
        wanted === undefined
          ? await client.put(key, value, lifetime)
          : await putIf(client, key, value, wanted, lifetime);
      if (stored === undefined)
        return refuse(
          context,
          wanted === 0 ? "the key exists" : `the key was not last changed at revision ${wanted}`,
        );
      printDone(context, call.settings, "OK", { ok: true, revision: stored });
      return exitStatus.done;
    });
  },
});

/**
 * Stores the value only if the key was last changed at the revision `wanted`. With 0, the key must not exist. Returns the
 * new revision, or undefined if nothing was stored.
 */
async function putIf(
  client: Client,
  key: Bytes,
  value: Bytes,
  wanted: number,
  lifetime: GivenLifetime,
): Promise<number | undefined> {
  const { isTrue, revision } = await client
    .transaction()
    .if(compare.modifiedOf(key).is(wanted))
    .then(operations.put(key, value, lifetime));
  return isTrue ? revision : undefined;
}

function refuse(context: Context, reason: string): number {
  tellProblem(context, "ConditionFalse", `not stored: ${reason}`);
  return exitStatus.negative;
}

async function readValue(context: Context, call: Call<"value">): Promise<Bytes> {
  const { encoding } = call.settings;
  const literal = call.flags.get("value");
  const text = call.positionals[1];
  if (literal !== undefined && text !== undefined)
    throw usageError("put found two values, an argument and --value; give only one", putKeyCommand);
  // At the prompt of `repl` and `dev`, the value is taken literally: `-` and `@file` have no special meaning.
  const word = literal ?? (context.prompt && text);
  if (typeof word === "string") return decodeArgument(word, encoding, "value");
  if (context.prompt !== undefined) throw usageError("put needs a value", putKeyCommand);
  if (call.isLastAfterDashes && (text === "-" || text?.startsWith("@")))
    throw usageError(
      `put found the value ${JSON.stringify(abridged(text.toWellFormed()))} after --, which could be text or ` +
        (text === "-"
          ? "stdin; leave it out to read stdin"
          : "a file; write put -- KEY < FILE to store a file") +
        ", or write --value=TEXT before -- to store the text",
      putKeyCommand,
    );
  if (text === undefined && !context.stdin.hasContent)
    throw usageError("put needs a value: as an argument, on stdin, or as @file", putKeyCommand);
  if (text === undefined || text === "-")
    return decodeContent(await readAll(context.stdin), encoding, "stdin");
  if (!text.startsWith("@")) return decodeArgument(text, encoding, "value");
  const path = text.slice(1);
  checkText(path, putKeyCommand);
  const content = await context.readFile(path, inputBytesMax, call.settings.timeoutMs ?? defaultTimeoutMs);
  if (content === undefined)
    throw new KvraftError(
      "NOT_FOUND",
      `Cannot read ${JSON.stringify(path)}: there is no such file; ` +
        `write --value ${shellWord(text)} to store the text itself`,
    );
  return decodeContent(content, encoding, "file");
}
