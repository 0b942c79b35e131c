import { versionJson } from "../../json/records.ts";
import type { Command } from "../context.ts";
import { exitStatus } from "../exit-status.ts";
import { writeLines } from "../output/line-writer.ts";
import { keyNotFound } from "../output/messages.ts";
import { decodeArgument, jsonText } from "../output/output.ts";
import { withClient } from "../with-client.ts";
import { limitFlag, numberFlag, revisionFlag } from "./range-flags.ts";
import { writeField } from "./record-lines.ts";

export const historyCommand: Command = {
  name: "history",
  foreignNames: ["versions", "log", "revisions"],
  summary: "Print the old values of a key, the newest first",
  usage: "<key>",
  argumentsMin: 1,
  argumentsMax: 1,
  takesBytes: true,
  keyArguments: 1,
  flags: [limitFlag, { ...revisionFlag, summary: "begin with the version of revision N" }],
  details: [
    "Prints one line for each version: the revision, put or delete, and the value. A revision is a number that each",
    "change of the database raises. kvraft get --revision N reads any key as it was at that moment.",
    "",
    "Old versions are kept for an hour by default (the setting history of the servers).",
    "",
    "Exit status:",
    "  0  there are versions",
    '  1  no version is kept; stderr says "key not found"',
  ].join("\n"),
  examples: ["kvraft history greeting", "kvraft history greeting --limit 5 -o json"],
  run: async (context, call) => {
    const { settings } = call;
    const key = decodeArgument(call.positionals[0]!, settings.encoding, "key");
    const limit = numberFlag(call, "limit", historyCommand);
    const revision = numberFlag(call, "revision", historyCommand);
    return withClient(context, settings, async (client) => {
      const versions = client.versions(key, {
        ...(limit === undefined ? {} : { limit }),
        ...(revision === undefined ? {} : { revision }),
      });
      const count = await writeLines(context.stdout, versions, (lines, version) => {
        const type = version.isDeleted ? "delete" : "put";
        if (settings.format === "json")
          return lines.text(jsonText(versionJson(key, version, settings.encoding)));
        lines.text(`${version.revision}`);
        lines.text(type);
        if (!version.isDeleted) writeField(lines, version.value, settings);
      });
      if (count === 0) keyNotFound(context);
      return count === 0 ? exitStatus.negative : exitStatus.done;
    });
  },
};
