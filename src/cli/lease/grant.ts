import { defineCommand } from "../args.ts";
import { exitStatus } from "../exit-status.ts";
import { parseLeaseId, parseTtl } from "../kv/lifetime-flags.ts";
import { jsonLine } from "../output/output.ts";
import { withBriefClient } from "../with-client.ts";

export const leaseGrantCommand = defineCommand({
  name: "lease grant",
  foreignNames: ["lease create", "lease new", "lease add"],
  summary: "Make a lease, and print its id",
  usage: "<duration>",
  argumentsMin: 1,
  argumentsMax: 1,
  flags: [
    { name: "id", value: "ID", summary: "use these 16 hexadecimal digits as the id (default: random)" },
  ],
  details: [
    "A lease expires when nobody has renewed it for the duration, which is from 10ms to 10 years. Then the servers delete",
    "all keys that were stored with put --lease ID, in one step. Time without a leader does not count.",
    "",
    "Exit status:",
    "  0  the lease is granted",
    "  1  a lease with this id exists, or there are too many leases",
  ].join("\n"),
  examples: ["kvraft lease grant 30s"],
  run: async (context, { positionals, flags, settings }): Promise<number> => {
    const ttlMs = parseTtl(positionals[0]!, leaseGrantCommand);
    const given = flags.get("id");
    const id = typeof given === "string" ? parseLeaseId(given, leaseGrantCommand) : undefined;
    return withBriefClient(context, settings, async (client) => {
      const lease = await client.leases.grant({ ttlMs, id });
      context.stdout.write(settings.format === "json" ? jsonLine({ lease, ttlMs }) : `${lease}\n`);
      return exitStatus.done;
    });
  },
});
