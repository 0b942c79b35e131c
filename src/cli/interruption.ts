import { BunClock } from "../env/bun-clock.ts";
import { withTimeout } from "../env/tasks/waits.ts";
import type { Context } from "./context.ts";
import { Interruption } from "./exit-status.ts";

/**
 * Returns the result of `run`, or rejects with an Interruption as soon as Ctrl-C or SIGTERM arrives. `run` is not
 * cancelled: the caller must stop it and clean up, or `run` must obey its signal.
 */
export async function untilInterrupted<T>(
  context: Context,
  run: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const ended = new AbortController();
  const interrupted = Promise.withResolvers<never>();
  const release = context.onInterrupt((status) => interrupted.reject(new Interruption(status)));
  try {
    return await Promise.race([run(ended.signal), interrupted.promise]);
  } finally {
    ended.abort();
    release();
  }
}

/** After Ctrl-C, a command waits this long for the answer to a write that it has sent. */
const lastWriteMs = 3_000;

/** Waits a short time for work that was told to stop. Returns its error, or "running" if it has not ended. */
export async function endOf(work: Promise<unknown> | undefined): Promise<unknown> {
  const ended = await withTimeout(new BunClock(), lastWriteMs, Promise.allSettled([work]));
  if (ended === undefined) return "running";
  return ended[0].status === "rejected" ? ended[0].reason : undefined;
}

/**
 * Runs a task that normally continues until Ctrl-C, such as `lease renew --keep-alive`. Ctrl-C or SIGTERM aborts the
 * AbortSignal passed to `run`. Waits for `run` to finish, and returns whether it was aborted.
 */
export async function untilStopped(
  context: Context,
  run: (signal: AbortSignal) => Promise<void>,
): Promise<boolean> {
  const stop = new AbortController();
  const release = context.onInterrupt(() => stop.abort());
  try {
    await run(stop.signal);
  } catch (error) {
    if (!stop.signal.aborted) throw error;
  } finally {
    release();
  }
  return stop.signal.aborted;
}
