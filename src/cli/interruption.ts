import type { Context } from "./context.ts";
import { Interruption } from "./exit-status.ts";

/**
 * Runs a long task. When Ctrl-C or a signal interrupts it, rejects with an Interruption at once. The task itself continues,
 * so the caller must stop it. The caller can then clean up, and tell how far the task came.
 */
export async function untilInterrupted<T>(context: Context, run: () => Promise<T>): Promise<T> {
  const interrupted = Promise.withResolvers<never>();
  const release = context.onInterrupt((status) => interrupted.reject(new Interruption(status)));
  try {
    return await Promise.race([run(), interrupted.promise]);
  } finally {
    release();
  }
}

/**
 * Runs a task for which Ctrl-C is the usual end. Ctrl-C or a signal aborts `signal`, and the task must then stop. Resolves
 * with true in that case, and with false when the task has ended by itself.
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
