/** What the packages `kvraft` and `kvraft-client` share in bundling the client. */
import { resolve } from "node:path";
import type { BuildArtifact, BuildConfig } from "bun";

export const clientEntries = { index: "client/kv-client", "cluster-level": "client/level/cluster-level" };

/**
 * Returns one CommonJS bundle for both entry points, so that they share their classes. It exports a function for each, which
 * loads it on demand, because abstract-level is optional.
 */
export async function commonJsBundle(options: Pick<BuildConfig, "external" | "plugins">): Promise<BuildArtifact> {
  const loaders = resolve("src/loaders.cjs");
  const lines = Object.values(clientEntries).map((entry) => `exports["${entry}"] = () => require("./${entry}.ts");\n`);
  const files = { [loaders]: lines.join("") };
  return (await Bun.build({ ...options, entrypoints: [loaders], files, target: "node", format: "cjs" })).outputs[0]!;
}

export function commonJsEntry(bundle: string, entry: string): string {
  return `module.exports = require("${bundle}")["${entry}"]();\n`;
}
