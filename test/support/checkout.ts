/** What tests need from git. A ZIP of the sources has none of it. */
import { cpSync, lstatSync } from "node:fs";
import { join } from "node:path";
import { $ } from "bun";

const root = join(import.meta.dir, "../..");

export function needClone(action: string): void {
  if (!lstatSync(join(root, ".git"), { throwIfNoEntry: false }))
    throw new Error(`Cannot ${action}: this directory has no .git, as in a ZIP; use git clone`);
}

/** Copies the project's files as they are, also if they are not committed. `pathspecs` choose among them. */
export function copyCheckout(copy: string, ...pathspecs: string[]): void {
  needClone("list the files of the project");
  const list = ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard", ...pathspecs];
  for (const path of `${Bun.spawnSync(list, { cwd: root, stderr: "inherit" }).stdout}`.split("\0"))
    if (path !== "" && lstatSync(join(root, path), { throwIfNoEntry: false }))
      cpSync(join(root, path), join(copy, path), { verbatimSymlinks: true });
}

/** Commits all files of a directory, which becomes a repository if it is none. Returns the commit. */
export async function commitAll(directory: string): Promise<string> {
  const git = "git -c user.name=test -c user.email=test@example.org -c commit.gpgsign=false".split(" ");
  await $`git init -q && git add -A && ${git} commit -q --allow-empty -m all`.cwd(directory);
  return (await $`git rev-parse HEAD`.cwd(directory).text()).trim();
}
