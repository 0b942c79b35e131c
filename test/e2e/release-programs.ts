import { expect } from "bun:test";
import { chmodSync, existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { binary } from "./binary.ts";

export const releases = join(import.meta.dir, "releases");
/** The releases on whose folders a server starts. Those of 0.1.0 are migrated through a backup. */
export const upgradableReleases = readdirSync(releases).filter((version) => version !== "0.1.0");
/** The version that is being made has its data there, but no program yet. */
export const releasesWithPrograms = upgradableReleases.filter((version) => existsSync(programOf(version)));

export function programOf(version: string): string {
  return join(releases, version, "kvraft.js.gz");
}

/**
 * Writes a script that runs the program of a release. Returns the path of the script. The threads of the program run the
 * file `main.ts` in the folder above it.
 */
export function unpack(version: string, folder: string): string {
  const inner = join(folder, "release", "program");
  mkdirSync(inner, { recursive: true });
  const [program, script] = [join(inner, "main.js"), join(folder, "release", `kvraft-${version}`)];
  writeFileSync(program, Bun.gunzipSync(readFileSync(programOf(version))));
  writeFileSync(join(folder, "release", "main.ts"), 'import "./program/main.js";\n');
  writeFileSync(script, `#!/bin/sh\nexec "${process.execPath}" "${program}" "$@"\n`);
  chmodSync(script, 0o755);
  return script;
}

/** Runs the `count` commands of a migration that kvraft has printed, as a shell would. */
export async function runPrintedCommands(printed: string, count: number): Promise<void> {
  const commands = printed.match(/(?<= {2})(kvraft|mv) .*/g) ?? [];
  expect(commands, printed).toHaveLength(count);
  const script = ['kvraft() { "$0" "$@"; }', ...commands].join("\n");
  const shell = Bun.spawn(["bash", "-ec", script, binary], { stdout: "ignore", stderr: "pipe" });
  expect(await shell.exited, await shell.stderr.text()).toBe(0);
}
