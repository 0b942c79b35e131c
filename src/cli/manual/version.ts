import { buildOfProgram } from "../../env/program-version.ts";
import type { Command, Context } from "../context.ts";
import { exitStatus } from "../exit-status.ts";
import { jsonLine } from "../output/output.ts";

export const versionCommand: Command = {
  name: "version",
  summary: "Print the version",
  usage: "",
  argumentsMin: 0,
  argumentsMax: 0,
  flags: [],
  examples: ["kvraft version", "kvraft version -o json"],
  run: async (context, call) => printVersion(context, call.settings.format),
};

export function printVersion(context: Context, format: "plain" | "json"): number {
  const { version, commit, runtime } = buildOfProgram();
  context.stdout.write(
    format === "json"
      ? jsonLine({ version, commit, runtime })
      : `kvraft ${version} (${commit}, ${runtime})\n`,
  );
  return exitStatus.done;
}
