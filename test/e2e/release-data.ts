import { expect } from "bun:test";
import { cpSync, mkdirSync, readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { idempotencyOption } from "../../src/client/call-options.ts";
import { binary } from "../support/processes/binary.ts";

export const releases = join(import.meta.dir, "releases");
/** The releases on whose directories a server starts. Those of 0.1.0 are migrated through a backup. */
export const upgradableReleases = readdirSync(releases).filter((version) => version !== "0.1.0");

/** Copies a data directory of a release. Its reserve files hold only padding, so they are not checked in. */
export function copyReleaseData(version: string, name: string, to: string): void {
  cpSync(join(releases, version, name), to, { recursive: true });
  if (Bun.semver.order(version, "0.10.0") < 0) return;
  mkdirSync(join(to, "standby-seed"), { recursive: true });
  for (const file of ["reserve-running", "reserve-start"])
    writeFileSync(join(to, "standby-seed", file), new Uint8Array(2 * 2 ** 20).fill(0xa5));
}

/** Increments a counter with a bound, under an idempotency key that follows from its name. */
export function incrementOnce(client, name: string): Promise<bigint> {
  const idempotency = { key: Buffer.alloc(16, name), fingerprint: Buffer.alloc(8) };
  return client.increment(name, 1, { max: 5, [idempotencyOption]: idempotency });
}

/** Runs the `count` commands of a migration that kvraft has printed, as a shell would. */
export async function runPrintedCommands(printed: string, count: number): Promise<void> {
  const commands = printed.match(/(?<= {2})(kvraft|mv) .*/g) ?? [];
  expect(commands, printed).toHaveLength(count);
  const script = ['kvraft() { "$0" "$@"; }', ...commands].join("\n");
  const shell = Bun.spawn(["bash", "-ec", script, binary], { stdout: "ignore", stderr: "pipe" });
  expect(await shell.exited, await shell.stderr.text()).toBe(0);
}
