import packageJson from "../../package.json" with { type: "json" };
import type { Command, Context } from "./context.ts";
import { exitStatus } from "./exit-status.ts";
import { jsonLine } from "./output/output.ts";

/** The build defines these constants. They do not exist when kvraft runs from source. */
declare const KVRAFT_VERSION: string;
declare const KVRAFT_COMMIT: string;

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

/** Returns the version of this program. */
export function programVersion(): string {
  return typeof KVRAFT_VERSION === "string" ? KVRAFT_VERSION : packageJson.version;
}

export function buildOfProgram(): { version: string; commit: string; runtime: string } {
  const commit = typeof KVRAFT_COMMIT === "string" ? KVRAFT_COMMIT : "source";
  return { version: programVersion(), commit, runtime: `Bun ${Bun.version}` };
}

export function printVersion(context: Context, format: "plain" | "json"): number {
  const { version, commit, runtime } = buildOfProgram();
  context.stdout.write(
    format === "json"
      ? jsonLine({ version, commit, runtime })
      : `kvraft ${version} (${commit}, ${runtime})\n`,
  );
  return exitStatus.done;
}
