/** Compares the public names and signatures of the Python clients of two releases, with griffe. */
import { join } from "node:path";
import { $ } from "bun";
import { installPythonPackages } from "../../../support/processes/install.ts";
import { temporaryDirectory } from "../../../support/processes/processes.ts";
import { root } from "../../page-shell.ts";
import { commitOf } from "../release-programs.ts";

const python = join(await installPythonPackages("griffe==2.5.0"), "python");

/** Returns a directory with the release's Python package `kvraft`. */
export async function pythonPackageOf(version: string): Promise<string> {
  const directory = temporaryDirectory();
  await $`git -C ${root} archive ${commitOf(version)} python/src | tar -x -C ${directory}`;
  return join(directory, "python/src");
}

/** Returns what the package in `newDirectory` has removed or changed, and the number of compared names. */
export function comparePythonPackages(
  oldDirectory: string,
  newDirectory: string,
): Promise<{ breaks: string[]; nameCount: number }> {
  return $`${python} ${import.meta.dir}/surface-python.py ${oldDirectory} ${newDirectory}`.json();
}
