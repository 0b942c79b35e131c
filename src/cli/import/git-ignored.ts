import { existsSync, realpathSync } from "node:fs";
import { dirname, join } from "node:path";

/**
 * Returns those of the paths below `directory` that git ignores, or undefined if the directory is in a repository about
 * which git cannot be asked. A directory that is ignored as a whole, such as a build's output, was chosen on purpose.
 */
export function ignoredByGit(directory: string, paths: readonly string[]): string[] | undefined {
  if (paths.length === 0) return [];
  const ignored = Bun.which("git") === null ? undefined : checkIgnore(directory, ["", ...paths]);
  if (ignored === undefined) return isInRepository(realpathSync(directory)) ? undefined : [];
  return ignored.length > paths.length ? [] : ignored.filter((path) => path !== "");
}

function checkIgnore(directory: string, paths: readonly string[]): string[] | undefined {
  // The setting fsmonitor names a program, which a directory from elsewhere must not start.
  const command = ["git", "-c", "core.fsmonitor=false", "check-ignore", "-z", "--stdin"];
  const { stdout, exitCode } = Bun.spawnSync(command, {
    cwd: directory,
    // A path that begins with a colon would be a pattern.
    stdin: Buffer.from(paths.map((path) => `./${path}\0`).join("")),
    stderr: "ignore",
    timeout: 10_000,
  });
  // The status is 1 if no path is ignored.
  if (exitCode !== 0 && exitCode !== 1) return undefined;
  return stdout
    .toString()
    .split("\0")
    .slice(0, -1)
    .map((path) => path.slice(2));
}

function isInRepository(directory: string): boolean {
  const parent = dirname(directory);
  return existsSync(join(directory, ".git")) || (parent !== directory && isInRepository(parent));
}
