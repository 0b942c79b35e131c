import { onCause } from "../../client/watch/delay-warning.ts";
import type { Bytes } from "../../lib/bytes.ts";
import { defineCommand, usageError } from "../args.ts";
import type { Context, Settings } from "../context.ts";
import { exitStatus } from "../exit-status.ts";
import { untilStopped } from "../interruption.ts";
import { printRecord, writeField } from "../kv/record-lines.ts";
import { LineWriter } from "../output/line-writer.ts";
import { decodeArgument } from "../output/output.ts";
import { DelayLines } from "../watch/delay-lines.ts";
import { withClient } from "../with-client.ts";
import { lockFlags, lockStatuses, nameIn, runUnderLock } from "./under-lock.ts";

export const electCommand = defineCommand({
  name: "elect",
  foreignNames: ["campaign", "election", "observe"],
  summary: "Run a command as the leader of an election, or print its leaders",
  usage: "<name> <value> -- <command>...",
  argumentsMin: 1,
  argumentsMax: 2,
  runsProgram: true,
  flags: [
    ...lockFlags,
    { name: "observe", summary: "print the value of each leader until Ctrl-C; takes only the name" },
  ],
  details: [
    "An election is a lock whose holder publishes a value, such as its address. kvraft help lock tells how the command",
    "runs. This has nothing to do with the leader of the kvraft servers.",
    "",
    '--observe prints one line for each leader, and "no leader" on stderr while there is none. With -o json, each line is',
    "the record of the leader's key, or null. The field created is the fencing token. Ctrl-C ends it with status 0.",
    "",
    ...lockStatuses,
  ].join("\n"),
  examples: [
    "kvraft elect locks/scheduler host1:8080 -- ./scheduler",
    "kvraft elect --observe locks/scheduler",
  ],
  run: async (context, call): Promise<number> => {
    const { positionals, flags, settings, program = [] } = call;
    const name = nameIn(call, electCommand);
    if (flags.has("observe")) {
      if (positionals.length === 1 && program.length === 0 && flags.size === 1)
        return observe(context, settings, name);
      throw usageError("elect --observe takes only a name: no value, command, --ttl or --wait", electCommand);
    }
    if (positionals.length < 2)
      throw usageError("elect needs a value after the name, or --observe", electCommand);
    const value = decodeArgument(positionals[1]!, settings.encoding, "value");
    return runUnderLock(context, call, electCommand, (client, options) => client.elect(name, value, options));
  },
});

function observe(context: Context, settings: Settings, name: Bytes): Promise<number> {
  return withClient(context, settings, async (client) => {
    const lines = new LineWriter(context.stdout);
    await untilStopped(context, async (signal) => {
      const options = { signal, [onCause]: new DelayLines(context.stderr).onCauseAlone };
      for await (const leader of client.observe(name, options)) {
        if (leader === undefined && settings.format === "plain") {
          context.stderr.write("no leader\n");
          continue;
        }
        if (leader === undefined) lines.text("null");
        else if (settings.format === "json") printRecord(lines, leader.key, leader, settings);
        else writeField(lines, leader.value, settings);
        await lines.endLine();
        if (!(await lines.flush())) return;
      }
    });
    return exitStatus.done;
  });
}
