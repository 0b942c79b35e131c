import { KvraftError } from "../lib/error.ts";

/**
 * The exit statuses of all commands. Scripts depend on them, so their meaning must not change.
 *
 * | status | meaning |
 * | --- | --- |
 * | 0 | The command is done, or a server stopped because it was asked to. |
 * | 1 | A negative answer (missing key, false condition, no leader, corruption found), or an internal failure. |
 * | 2 | An argument, configuration, file, data directory or port cannot be used, or a change of the members was refused. |
 * | 3 | No server accepted the request, and nothing was changed. Or a server cannot start yet (address, disk). |
 * | 4 | The server refused the request. |
 * | 5 | The outcome is unknown: the request may have been carried out, or may still be. Or its answer is lost. |
 * | 126, 127 | The command of `lock`, `elect` or `watch --exec` cannot be started, or was not found. |
 * | 130, 143 | A signal ended the command: SIGINT, SIGTERM. |
 */
export const exitStatus = {
  done: 0,
  negative: 1,
  fault: 1,
  usage: 2,
  notDone: 3,
  refused: 4,
  unknown: 5,
  cannotStart: 126,
  notFound: 127,
  interrupted: 130,
  terminated: 143,
} as const;

/** The exit status of a command that Ctrl-C or a signal has ended. */
export type InterruptStatus = typeof exitStatus.interrupted | typeof exitStatus.terminated;

/** Thrown when Ctrl-C or SIGTERM interrupts a command. `status` is the exit status to return. */
export class Interruption extends Error {
  override readonly name = "Interruption";
  readonly status: InterruptStatus;

  constructor(status: InterruptStatus) {
    super("interrupted");
    this.status = status;
  }
}

/**
 * The effect of a failed request. This is the `outcome` of a KVError.
 *
 * - `not-done`: nothing was changed, and a retry may succeed (example: there was no leader)
 * - `refused`: nothing was changed, and a retry would fail again (example: the value is too large)
 * - `done`: the servers have applied the request, and its result is an error (example: the value is not a number)
 * - `unknown`: the request may have been carried out, or may still be
 */
export type FailedOutcome = "not-done" | "refused" | "done" | "unknown";

const statusByOutcome: Readonly<Record<FailedOutcome, number>> = {
  "not-done": exitStatus.notDone,
  refused: exitStatus.refused,
  // Here `done` means that the request ran but gave an error, such as "the value is not a number", and changed nothing.
  done: exitStatus.negative,
  unknown: exitStatus.unknown,
};

/** Returns the exit status for a command that failed with this error. */
export function exitStatusOf(error: unknown): number {
  if (error instanceof Interruption) return error.status;
  const outcome = failedOutcomeOf(error);
  if (outcome === "refused" && isAboutMembers(error)) return exitStatus.usage;
  // The request was applied, but the answer that a script waits for is missing. So this is never a success.
  if (outcome === "done" && reportedCodeOf(error) === "ErrResultGone")
    return (error as { readonly isTrue?: boolean }).isTrue === false
      ? exitStatus.negative
      : exitStatus.unknown;
  if (outcome !== undefined) return statusByOutcome[outcome];
  return error instanceof KvraftError ? exitStatus.usage : exitStatus.fault;
}

/**
 * Returns the exit status for a command whose output could not be written, for example on a full disk. Statuses 0 (done) and
 * 1 (negative answer) become 5 (`unknown`), which warns scripts that the command may have taken effect. Higher statuses are
 * unchanged.
 */
export function statusWithoutOutput(status: number): number {
  return status > exitStatus.negative ? status : exitStatus.unknown;
}

/** Returns the `outcome` field of a KVError, such as "refused". Returns undefined for any other error. */
export function failedOutcomeOf(error: unknown): FailedOutcome | undefined {
  if (!(error instanceof Error) || !("outcome" in error)) return undefined;
  const { outcome } = error;
  return typeof outcome === "string" && outcome in statusByOutcome ? (outcome as FailedOutcome) : undefined;
}

/** Whether `error` is the leader's refusal of a membership change, for example because a learner has not caught up. */
function isAboutMembers(error: unknown): boolean {
  return ["ErrMembers", "ErrBehind"].includes(reportedCodeOf(error) ?? "");
}

export function reportedCodeOf(error: unknown): string | undefined {
  return error instanceof Error && "code" in error ? String(error.code) : undefined;
}

/** Returns the message for the user. An unexpected error is a bug in kvraft, so its message has a stack trace. */
export function describeError(error: unknown): string {
  const isExpected =
    error instanceof KvraftError || error instanceof Interruption || failedOutcomeOf(error) !== undefined;
  if (!(error instanceof Error)) return `kvraft: ${String(error)}`;
  if (!isExpected) return `kvraft: this is a bug in kvraft\n${error.stack ?? error.message}`;
  const problemCount = error.message.split("\n").length;
  // Indented lines are a remedy to paste, and no further problems.
  const isList =
    problemCount > 1 &&
    error instanceof KvraftError &&
    error.code === "CONFIG" &&
    !error.message.includes("\n  ");
  return isList ? `kvraft: ${problemCount} problems\n${error.message}` : `kvraft: ${error.message}`;
}
