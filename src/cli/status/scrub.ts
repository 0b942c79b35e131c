import type { Command } from "../context.ts";
import { exitStatus } from "../exit-status.ts";
import { alignColumns } from "../output/columns.ts";
import { jsonLine } from "../output/output.ts";
import { withClient } from "../with-client.ts";
import { awaitScrubs } from "./await-scrubs.ts";

export const scrubCommand: Command = {
  name: "scrub",
  foreignNames: ["endpoint hashkv", "hashkv", "fsck"],
  summary: "Make each server check all its files now",
  usage: "",
  argumentsMin: 0,
  argumentsMax: 0,
  flags: [],
  details: [
    "Each server reads its log and its store from the disk, and verifies the checksums, while it goes on answering. It also",
    "does so by itself, once a day. With the setting rejoin, a corrupt server then repairs itself. Ctrl-C ends only the",
    "waiting, not the check.",
    "",
    "Exit status:",
    "  0  the files of all servers are intact",
    "  1  a server has found corruption",
    "  3  a server could not be checked",
  ].join("\n"),
  examples: ["kvraft scrub", "kvraft scrub -o json"],
  run: (context, call) =>
    withClient(context, call.settings, async (client) => {
      const verdicts = await awaitScrubs(context, client, await client.scrub());
      context.stdout.write(
        call.settings.format === "json"
          ? jsonLine({
              servers: verdicts.map(({ address, result, bytes, text }) => ({ address, result, bytes, text })),
            })
          : alignColumns(verdicts.map(({ address, result, text }) => [address, result, text])),
      );
      const results = verdicts.map(({ result }) => result);
      if (results.includes("damaged")) return exitStatus.negative;
      return results.includes("unchecked") ? exitStatus.notDone : exitStatus.done;
    }),
};
