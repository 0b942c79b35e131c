import { join } from "node:path";
import { installOnce, runInstaller } from "../../support/processes/install.ts";

/** Returns the words that run a program with the permissions that the manual names. */
async function installDeno(version: string): Promise<string[]> {
  const directory = await installOnce(`npm-deno-${version}`, (directory) =>
    runInstaller("npm", "install", "--no-audit", "--no-fund", "--prefix", directory, `deno@${version}`),
  );
  const permissions = ["--allow-net", "--allow-read", "--allow-env", "--allow-sys"];
  return [join(directory, "node_modules/.bin/deno"), "run", ...permissions];
}

/** `oldestDeno` is the oldest one that the manual names. */
export const [deno, oldestDeno] = await Promise.all([installDeno("2.9.11"), installDeno("2.8.0")]);
