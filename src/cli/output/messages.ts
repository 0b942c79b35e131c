/**
 * Errors and notes on stderr. With -o json, each of them is one line with one of these objects:
 *
 *     {"error":{"code":"Deadline","message":"Cannot get: ...","outcome":"not-done"}}
 *     {"note":"this answer is at most 40 ms old"}
 *
 * Only the error of a request has an `outcome`.
 */

import { type Bytes, fromUtf8 } from "../../lib/bytes.ts";
import { withoutControls } from "../../lib/text.ts";
import { UsageError } from "../args.ts";
import type { Context, Output, Settings } from "../context.ts";
import { describeError, exitStatus, failedOutcomeOf, Interruption, reportedCodeOf } from "../exit-status.ts";
import { jsonLine } from "./output.ts";

type WithStderr = Pick<Context, "stderr" | "hasReachedServer">;

/** With -o json, wraps `stderr` so that each write becomes a line `{"note":...}`. Otherwise returns `stderr` itself. */
export function stderrFor(format: Settings["format"], stderr: Output): Output {
  if (format === "plain") return stderr;
  return {
    ...stderr,
    plain: stderr,
    write: (data) => stderr.write(jsonLine({ note: bare(typeof data === "string" ? data : fromUtf8(data)) })),
  };
}

/** Prints an error to stderr, with `more` appended to its message. */
export function tellError(context: WithStderr, error: unknown, more = ""): void {
  const isBrief = error instanceof UsageError && context.stderr.plain !== undefined;
  const given = reportedCodeOf(error) ?? (error instanceof Interruption ? "Interrupted" : "Bug");
  // A timeout without any connection gets the code `Unreachable`, so a script that waited gets the same code as a person.
  const code = given === "Deadline" && context.hasReachedServer?.() === false ? "Unreachable" : given;
  tellProblem(context, code, (isBrief ? error.problem : describeError(error)) + more, failedOutcomeOf(error));
}

/** Prints a problem such as "key not found" to stderr. `code` and `outcome` are printed only with -o json. */
export function tellProblem({ stderr }: WithStderr, code: string, text: string, outcome?: string): void {
  if (stderr.plain === undefined) stderr.write(`${withoutControls(text)}\n`);
  else stderr.plain.write(jsonLine({ error: { code, message: bare(text), outcome } }));
}

/** Tells of a result that is probably not what the user wanted. */
export function tellWarning({ stderr }: WithStderr, text: string): void {
  stderr.write(`kvraft: warning: ${text}\n`);
}

/** Warns if the name of a file promises a compression that the command does not apply. */
export function warnOfCompressedName(context: WithStderr, path: string): void {
  const ending = /\.(gz|tgz|zst|xz|bz2|lz4|zip)$/i.exec(path)?.[0];
  if (ending === undefined) return;
  tellWarning(
    context,
    `the file is not compressed, although it ends with ${ending}; write to - and use a pipe`,
  );
}

/** Reports a missing key, and returns the exit status for it. */
export function keyNotFound(context: WithStderr, key: Bytes, shownKey?: string): number {
  tellProblem(context, "ErrNoKey", shownKey === undefined ? "key not found" : `key not found: ${shownKey}`);
  hintAtSemicolon(context, key);
  return exitStatus.negative;
}

/** Users of SQL end each command with a semicolon, which here becomes a part of the key. */
export function hintAtSemicolon({ stderr }: WithStderr, missingKey: Bytes): void {
  if (stderr.isTerminal && missingKey.at(-1) === 0x3b)
    stderr.write("kvraft: the semicolon counts as a part of the key; a command needs none at its end\n");
}

function bare(text: string): string {
  return text.replaceAll(/^kvraft: /gm, "").trim();
}
