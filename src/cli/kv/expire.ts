import type { Call, Command, Context } from "../context.ts";
import { exitStatus } from "../exit-status.ts";
import { keyNotFound } from "../output/messages.ts";
import { decodeArgument, printDone } from "../output/output.ts";
import { withBriefClient } from "../with-client.ts";
import { parseTtl } from "./lifetime-flags.ts";

const statuses = [
  "",
  "Exit status:",
  "  0  the key is changed",
  '  1  the key does not exist; stderr says "key not found"',
];

export const expireKeyCommand: Command = {
  name: "expire",
  foreignNames: ["pexpire", "expireat"],
  summary: "Let the servers delete a key after some time",
  usage: "<key> <duration>",
  argumentsMin: 2,
  argumentsMax: 2,
  takesBytes: true,
  keyArguments: 1,
  flags: [],
  details: [
    "Gives the key a new TTL (time to live), from 10ms to 10 years. Its value and its lease stay.",
    ...statuses,
  ].join("\n"),
  examples: ["kvraft expire session/alice 30m"],
  run: async (context, call) => setTtl(context, call, parseTtl(call.positionals[1]!, expireKeyCommand)),
};

export const persistCommand: Command = {
  name: "persist",
  summary: "Remove the TTL of a key",
  usage: "<key>",
  argumentsMin: 1,
  argumentsMax: 1,
  takesBytes: true,
  keyArguments: 1,
  flags: [],
  details: [
    "The value of the key stays. A key with a lease still expires with that lease.",
    ...statuses,
  ].join("\n"),
  examples: ["kvraft persist session/alice"],
  run: (context, call) => setTtl(context, call, undefined),
};

async function setTtl(
  context: Context,
  { positionals, settings }: Call,
  ttlMs: number | undefined,
): Promise<number> {
  const key = decodeArgument(positionals[0]!, settings.encoding, "key");
  return withBriefClient(context, settings, async (client) => {
    const exists = await (ttlMs === undefined ? client.persist(key) : client.expire(key, ttlMs));
    if (exists) printDone(context, settings, "OK", { ok: true });
    else keyNotFound(context, key);
    return exists ? exitStatus.done : exitStatus.negative;
  });
}
