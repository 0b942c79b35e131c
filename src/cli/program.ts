import { isBuilt } from "../env/own-program.ts";
import { processArguments } from "./argument-bytes.ts";
import { runCommandLine } from "./commands.ts";
import { leaveDebugger } from "./debugger.ts";
import { exitStatus, statusWithoutOutput } from "./exit-status.ts";
import { processContext } from "./process-context.ts";
import { keepTerminalModesAtExit } from "./terminal-modes.ts";

/** After Ctrl-C or SIGTERM, a finished command has this many ms to flush its output. Then the process exits. */
const lastOutputMs = 1_000;

/** Exits the process after stdout and stderr have been flushed. */
function endWhenWritten(): void {
  process.stderr.write("", () => process.stdout.write("", () => process.exit()));
}

/** Runs the command line, and ends the process with its exit status. */
export function runProgram(): void {
  /** The exit status of the command. Undefined while it still runs. */
  let status: number | undefined;
  let isOutputLost = false;
  let wasInterrupted = false;
  const context = processContext();
  const onInterrupt: typeof context.onInterrupt = (stop) =>
    context.onInterrupt((reason) => {
      wasInterrupted = true;
      stop(reason);
    });

  keepTerminalModesAtExit();
  process.stdout.on("error", (error) => {
    // The reader has closed the pipe, as `head` does. This is not an error.
    if ("code" in error && error.code === "EPIPE") return;
    isOutputLost = true;
    if (status !== undefined) process.exitCode = statusWithoutOutput(status);
    process.stderr.write(`kvraft: Cannot write to stdout: ${error.message}\n`);
  });
  // Without a listener, an error of stderr would end the process. The error is ignored, because there is no other place
  // to report it.
  process.stderr.on("error", () => {});

  // Avoid a top-level `await`: while one is pending, an uncaught exception (a failed assertion) would not stop the server.
  // Set `exitCode` instead of calling `process.exit`, which would lose buffered output.
  void runCommandLine(
    { ...context, onInterrupt, ...(isBuilt && { leaveDebugger }) },
    processArguments(process.argv.slice(2)),
  ).then((result) => {
    status = result;
    process.exitCode = isOutputLost ? statusWithoutOutput(status) : status;
    // After a signal, exit explicitly: an interrupted `kvraft import` may still read stdin, which keeps the process alive.
    if (status === exitStatus.interrupted || status === exitStatus.terminated) endWhenWritten();
    // So would a request to S3 that was given up, because Bun cannot cancel it.
    if (status === exitStatus.usage) endWhenWritten();
    if (wasInterrupted) setTimeout(() => process.exit(), lastOutputMs).unref();
  });
}
