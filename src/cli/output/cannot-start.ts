import { messageOf } from "../../lib/error.ts";
import type { Output } from "../context.ts";
import { exitStatus } from "../exit-status.ts";
import { tellProblem } from "./messages.ts";

const startProblems: Readonly<Record<string, string>> = {
  EACCES: "it is not a file that this user may run; see chmod +x",
  ENOEXEC: "it is not a program; a script needs a first line such as #!/bin/sh",
};

/** Prints why a child process could not be started. Returns 127 if the program was not found, else 126, like a shell. */
export function cannotStart(stderr: Output, program: string, error: unknown): number {
  const code = error instanceof Error && "code" in error ? String(error.code) : "";
  if (code === "ENOENT") return notFound(stderr, program);
  tellProblem(
    { stderr },
    "CannotStart",
    `kvraft: Cannot start ${JSON.stringify(program)}: ${startProblems[code] ?? messageOf(error)}`,
  );
  return exitStatus.cannotStart;
}

export function notFound(stderr: Output, program: string): number {
  const why = "there is no such program; for a line of the shell, write sh -c 'LINE'";
  tellProblem({ stderr }, "CannotStart", `kvraft: Cannot start ${JSON.stringify(program)}: ${why}`);
  return exitStatus.notFound;
}
