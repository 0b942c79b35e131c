import { mkdirSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { binary } from "../../support/processes/binary.ts";
import { atEnd } from "../../support/processes/processes.ts";
import { Shell } from "../page-shell.ts";
import type { Machine } from "./machines.ts";

/** Opens a shell on the machine, with kvraft in its PATH. `variables` are such as `A=b`. */
export function shellOn(
  { directory, launcher }: Pick<Machine, "directory" | "launcher">,
  ...variables: string[]
): Shell {
  const path = join(directory, ".path");
  mkdirSync(path);
  symlinkSync(binary, join(path, "kvraft"));
  const shell = new Shell(directory, path, [...launcher, "env", ...variables]);
  atEnd(() => shell.end());
  return shell;
}
