import { warn } from "../../env/warn.ts";

/** Whether `AbortSignal.timeout` has aborted the signal, also through `AbortSignal.any`. */
export function isTimedOut(signal: AbortSignal | undefined): boolean {
  return (signal?.reason as Error | undefined)?.name === "TimeoutError";
}

/** For other calls such a signal limits only the start, so a program easily takes it for the same here. */
export function warnOfTimeoutSignal(): void {
  warn(
    "KVRAFT_TIMEOUT_SIGNAL",
    "The signal of a timeout has closed a watch of kvraft, which gets no more changes; to limit only the start of a " +
      "watch, use the option timeoutMs",
  );
}
