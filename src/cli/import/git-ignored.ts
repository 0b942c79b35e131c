/** Returns those of the paths below `directory` that git ignores. Without git or a repository, there are none. */
export function ignoredByGit(directory: string, paths: readonly string[]): string[] {
  if (paths.length === 0 || Bun.which("git") === null) return [];
  // The setting fsmonitor names a program, which a directory from elsewhere must not start.
  const command = ["git", "-c", "core.fsmonitor=false", "check-ignore", "-z", "--stdin"];
  const { stdout } = Bun.spawnSync(command, {
    cwd: directory,
    // A path that begins with a colon would be a pattern.
    stdin: Buffer.from(paths.map((path) => `./${path}\0`).join("")),
    stderr: "ignore",
    timeout: 10_000,
  });
  return stdout
    .toString()
    .split("\0")
    .slice(0, -1)
    .map((path) => path.slice(2));
}
