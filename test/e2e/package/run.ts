import { existsSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { temporaryDirectory, track } from "../../support/processes/processes.ts";

export const root = join(import.meta.dir, "../../..");
export const library = join(root, "dist/library");
/** node_modules/.bin/tsc may be the older compiler that rolls up the declarations. */
export const tsc = join(root, "node_modules/typescript/bin/tsc");
/** KVRAFT_NODE names another version of Node.js. */
export const runtimes = { node: process.env["KVRAFT_NODE"] ?? "node", bun: process.execPath };

if (!existsSync(library))
  throw new Error(`Cannot test "${library}": there is no such directory; run make build`);

/** Runs a command, and returns its output. Throws unless it ends by itself with the status 0. */
export async function run(
  command: string[],
  cwd: string,
  variables: Record<string, string> = {},
): Promise<string> {
  const env = { ...process.env, FORCE_COLOR: "0", ...variables };
  const child = track(Bun.spawn(command, { cwd, env, stdout: "pipe", stderr: "pipe", timeout: 880_000 }));
  const [stdout, stderr, status] = await Promise.all([
    child.stdout.text(),
    child.stderr.text(),
    child.exited,
  ]);
  if (status !== 0) throw new Error(`${command.join(" ")} ended with ${status}:\n${stdout}${stderr}`);
  return stdout;
}

/** All that the scripts of the package may use, beside npm or Bun. */
export const shellTools = ["sh", "readlink", "dirname", "sed", "mkdir", "mktemp", "cp", "ln", "mv", "rm"];

/** Returns a directory for the PATH that has only these programs. */
export function pathWith(...programs: string[]): string {
  const directory = temporaryDirectory();
  for (const name of programs)
    symlinkSync(name === "bun" ? process.execPath : Bun.which(name)!, join(directory, name));
  return directory;
}
