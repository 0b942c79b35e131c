/** Waits of work that a caller awaits. Work that nobody awaits waits in its `Scope`, so that it ends with that. */
import type { Clock } from "../clock.ts";

export function sleep(clock: Clock, ms: number): Promise<void> {
  return new Promise((resume) => clock.after(ms, resume));
}

/** Settles as `work` does, or resolves with undefined after `ms`. The work goes on then. */
export function withTimeout<Result>(
  clock: Clock,
  ms: number,
  work: Promise<Result>,
): Promise<Result | undefined> {
  return new Promise((resolve, reject) => {
    const timer = clock.after(ms, () => resolve(undefined));
    void work.finally(() => timer.cancel()).then(resolve, reject);
  });
}

/** Resolves with true when `isDone` holds, or with false after `msMax`. */
export async function pollUntil(
  clock: Clock,
  isDone: () => boolean,
  everyMs: number,
  msMax: number,
): Promise<boolean> {
  for (const untilMs = clock.monotonicMs() + msMax; !isDone(); await sleep(clock, everyMs))
    if (clock.monotonicMs() >= untilMs) return false;
  return true;
}
