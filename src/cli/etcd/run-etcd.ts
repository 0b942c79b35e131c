import { existsSync } from "node:fs";
import { holdsData } from "../../offline/layout.ts";
import { apiVersion } from "../../protocols/etcd/version.ts";
import type { Context } from "../context.ts";
import { exitStatus } from "../exit-status.ts";
import { printVersion } from "../manual/version.ts";
import { runWithLog } from "../server/server.ts";
import { readServerConfig, readServerFile, type ServerSource } from "../server/server-file.ts";
import { ChosenPorts } from "./chosen-ports.ts";
import { flagsOfFile } from "./config-file.ts";
import { type FlagValue, flagsOfArguments, flagsOfVariables, GivenFlags } from "./given-flags.ts";
import { dataDirOfFlags, translateFlags } from "./translate.ts";

export async function runAsEtcd(
  context: Context,
  args: readonly string[],
  help: () => string,
): Promise<number> {
  const ofArguments = flagsOfArguments(args);
  const asked = new GivenFlags(ofArguments);
  ofArguments.delete("print-config");
  if (asked.boolean("help") || asked.boolean("h")) {
    context.stdout.write(help());
    return exitStatus.done;
  }
  if (asked.boolean("version")) {
    context.stdout.write(`etcd Version: ${apiVersion}\n`);
    return printVersion(context, "plain");
  }
  let yaml = "";
  const ports = new ChosenPorts();
  const source: ServerSource = {
    path: "etcd --print-config",
    // The URLs of etcd's flags say what is encrypted, and its users say who may connect.
    flags: new Map(context.environment["KVRAFT_SECURE"] ? [] : [["secure", "false"]]),
    generate: async (warn) => {
      const flags = await ports.fillIn(await gather(context, ofArguments, warn));
      const dataDir = context.environment["KVRAFT_DATADIR"] || dataDirOfFlags(flags);
      yaml = translateFlags(flags, holdsData({ exists: existsSync }, dataDir), warn);
      return yaml;
    },
  };
  if (!asked.boolean("print-config"))
    return runWithLog(context, source, { join: undefined, endsWithStdin: false });
  // Print the generated YAML even if it is invalid, because the error message refers to its line numbers.
  await readServerConfig(context, source).finally(() =>
    context.stdout.write(yaml && `${yaml}secure: false\n`),
  );
  return exitStatus.done;
}

/** A flag overrides its variable, and a file replaces both. */
async function gather(
  context: Context,
  ofArguments: ReadonlyMap<string, FlagValue>,
  warn: (line: string) => void,
): Promise<GivenFlags> {
  const { values, unknown } = flagsOfVariables({ ...context.environment });
  if (unknown.length > 0)
    warn(`These environment variables are no flags of etcd, and are ignored: ${unknown.join(", ")}`);
  for (const [name, { from }] of values)
    if (ofArguments.has(name)) warn(`${from} is ignored, because ${ofArguments.get(name)!.from} is given`);
  const flags = new GivenFlags([...values, ...ofArguments]);
  const path = flags.text("config-file");
  if (path === undefined) return flags;
  const others = [...flags.values].flatMap(([name, { from }]) => (name === "config-file" ? [] : from));
  if (others.length > 0)
    warn(`With a configuration file these are ignored, as in etcd: ${others.join(", ")}`);
  return new GivenFlags(flagsOfFile(await readServerFile(context, path), path, warn));
}
