import { usageError } from "../args.ts";
import type { Command } from "../context.ts";
import { exitStatus } from "../exit-status.ts";
import { jsonLine } from "../output/output.ts";

export const authResetCommand: Command = {
  name: "auth reset",
  summary: "Disable authentication when no administrator can log in",
  usage: "<data directory>",
  argumentsMin: 1,
  argumentsMax: 1,
  flags: [],
  details: [
    "Stop one server, run this command on its data directory (dataDir), and start the server within an hour.",
    "The server then disables authentication in the whole cluster, once. That needs a majority of the servers.",
    "Keys, users and roles stay. All tokens are revoked. Until `kvraft auth enable`, every client may do everything.",
    "",
    "A secure cluster still requires a login, so there the command only replaces the keys that sign tokens.",
    "`kvraft auth revoke-tokens` does that without a restart.",
    "",
    "Exit status:",
    "  0  the directory is marked",
    "  2  the directory is in use, or is not a data directory",
  ].join("\n"),
  examples: ["kvraft auth reset data/server1"],
  run: async (context, call) => {
    const directory = call.positionals[0]!;
    if (directory === "")
      throw usageError('the data directory is "", must be a path like data/server1', authResetCommand);
    const { realEnv } = await import("../../env/real-env.ts");
    const { writeResetMark } = await import("../../offline/reset-mark.ts");
    writeResetMark(realEnv(), directory);
    const advice =
      "Marked. Start this server within an hour: it will end all tokens, and disable authentication unless it is secure.\n";
    context.stdout.write(
      call.settings.format === "json" ? jsonLine({ folder: directory, marked: true }) : advice,
    );
    return exitStatus.done;
  },
};
