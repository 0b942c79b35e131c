import { isBuilt } from "../../env/is-built.ts";
import { processArguments } from "../argument-bytes.ts";
import type { Context } from "../context.ts";
import { exitStatus, statusWithoutOutput } from "../exit-status.ts";
import { keepTerminalModesAtExit } from "../terminal-modes.ts";
import { leaveDebugger } from "./debugger.ts";
import { processContext } from "./process-context.ts";
import { openOutput } from "./process-output.ts";
import { shortCallIn } from "./short-commands.ts";

/** After Ctrl-C or SIGTERM, a finished command has this many ms to flush its output. Then the process exits. */
const lastOutputMs = 1_000;
/**
 * The long-running commands, which shrink the runtime's memory reservation under strict overcommit (overcommit.ts). The
 * others exit soon, and `import` may need the whole reservation for its JSON.
 */
const lastingCommands = ["server", "etcd", "dev", "watch", "lock", "elect", "top"];
/** The commands that can run a user's program, which gets the caller's open files. */
const commandsWithPrograms = ["lock", "elect", "watch", "repl", "dev"];

/** Runs the command line, and ends the process with its exit status. */
export async function runProgram(): Promise<void> {
  const given = processArguments(process.argv.slice(2));
  const args = /(^|\/)etcd$/.test(process.argv0) ? ["etcd", ...given] : given;
  const shortCall = await shortCallIn(args);
  if (shortCall !== undefined) return run(shortCall, true);
  if (lastingCommands.some((name) => args.includes(name)))
    (await import("../overcommit.ts")).fitStrictOvercommit();
  if (commandsWithPrograms.some((name) => args.includes(name)))
    (await import("../inherited-files.ts")).noteInheritedFiles();
  const { runCommandLine } = await import("./commands.ts");
  return run((context) => runCommandLine(context, args), false);
}

function run(command: (context: Context) => Promise<number>, isShort: boolean): void {
  /** The exit status of the command. Undefined while it still runs. */
  let status: number | undefined;
  let isOutputLost = false;
  let wasInterrupted = false;
  const context = processContext({ exitsSoon: isShort });
  const onInterrupt: typeof context.onInterrupt = (stop) =>
    context.onInterrupt((reason) => {
      wasInterrupted = true;
      stop(reason);
    });

  keepTerminalModesAtExit();
  // An error of stderr is ignored, because there is no other place to report it.
  const stderr = openOutput(2, isShort, () => {});
  const stdout = openOutput(1, isShort, (error) => {
    // The reader has closed the pipe, as `head` does. This is not an error.
    if ("code" in error && error.code === "EPIPE") return;
    isOutputLost = true;
    if (status !== undefined) process.exitCode = statusWithoutOutput(status);
    stderr.write(`kvraft: Cannot write to stdout: ${error.message}\n`);
  });
  const endWhenWritten = () =>
    void stdout
      .written()
      .then(stderr.written)
      .then(() => process.exit());

  // Avoid a top-level `await`: while one is pending, an uncaught exception (a failed assertion) would not stop the server.
  // Set `exitCode` instead of calling `process.exit`, which would lose buffered output.
  void command({ ...context, stdout, stderr, onInterrupt, ...(isBuilt && { leaveDebugger }) }).then(
    (result) => {
      status = result;
      process.exitCode = isOutputLost ? statusWithoutOutput(status) : status;
      if (isShort) endWhenWritten();
      // After a signal, exit explicitly: an interrupted `kvraft import` may still read stdin, which keeps the process alive.
      if (status === exitStatus.interrupted || status === exitStatus.terminated) endWhenWritten();
      // An import that has failed at a malformed line may still read stdin, too.
      if (status === exitStatus.usage) endWhenWritten();
      if (wasInterrupted) setTimeout(() => process.exit(), lastOutputMs).unref();
    },
  );
}
