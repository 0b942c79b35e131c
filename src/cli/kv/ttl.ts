import { lifetimeFields } from "../../protocols/json/records.ts";
import type { Command } from "../context.ts";
import { exitStatus } from "../exit-status.ts";
import { keyNotFound } from "../output/messages.ts";
import { decodeArgument, jsonField, jsonLine } from "../output/output.ts";
import { withBriefClient } from "../with-client.ts";
import { formatRemaining } from "./lifetime-flags.ts";

export const ttlCommand: Command = {
  name: "ttl",
  foreignNames: ["pttl", "expiretime"],
  summary: "Print how long a key still lives",
  usage: "<key>",
  argumentsMin: 1,
  argumentsMax: 1,
  takesBytes: true,
  keyArguments: 1,
  flags: [],
  details: [
    "Prints the seconds until the key expires or its lease ends, whichever comes first, like 9.5s. Prints none for a key",
    "that does not end by itself. With -o json, the time is in the field remainingMs.",
    "",
    "Exit status:",
    "  0  the key exists",
    '  1  the key does not exist; stderr says "key not found"',
  ].join("\n"),
  examples: ["kvraft ttl session/alice"],
  run: async (context, { positionals, settings }) => {
    const key = decodeArgument(positionals[0]!, settings.encoding, "key");
    return withBriefClient(context, settings, async (client) => {
      const record = await client.getRecord(key);
      if (record === undefined) return keyNotFound(context, key);
      let { remainingMs } = record;
      if (record.lease !== undefined)
        remainingMs = Math.min(
          remainingMs ?? Infinity,
          (await client.leases.show(record.lease))?.remainingMs ?? 0,
        );
      const fields = { ...jsonField("key", key, settings.encoding), ...lifetimeFields(record), remainingMs };
      const text = remainingMs === undefined ? "none" : formatRemaining(remainingMs);
      context.stdout.write(settings.format === "json" ? jsonLine(fields) : `${text}\n`);
      return exitStatus.done;
    });
  },
};
