import { expect } from "bun:test";
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { binary } from "./binary.ts";

export const releases = join(import.meta.dir, "releases");
/** The releases on whose folders a server starts. Those of 0.1.0 are migrated through a backup. */
export const upgradableReleases = readdirSync(releases).filter((version) => version !== "0.1.0");

/** Runs the `count` commands of a migration that kvraft has printed, as a shell would. */
export async function runPrintedCommands(printed: string, count: number): Promise<void> {
  const commands = printed.match(/(?<= {2})(kvraft|mv) .*/g) ?? [];
  expect(commands, printed).toHaveLength(count);
  const script = ['kvraft() { "$0" "$@"; }', ...commands].join("\n");
  const shell = Bun.spawn(["bash", "-ec", script, binary], { stdout: "ignore", stderr: "pipe" });
  expect(await shell.exited, await shell.stderr.text()).toBe(0);
}
