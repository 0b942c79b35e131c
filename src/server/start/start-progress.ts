import type { Clock } from "../../env/clock.ts";
import type { ExaminationProgress } from "../../lib/examination.ts";

const progressEveryMs = 5_000;

/** Returns the function that takes the progress of one stage. */
export type StartProgress = (stage: string) => (progress: ExaminationProgress) => void;

/** For long work before the start of a server. It logs how far the work has got, and ends it when the signal says so. */
export function startProgress(
  clock: Clock,
  log: (line: string) => void,
  signal: AbortSignal | undefined,
): StartProgress {
  let dueMs = 0;
  return (stage) =>
    ({ done, total }) => {
      signal?.throwIfAborted();
      if (clock.monotonicMs() < dueMs) return;
      dueMs = clock.monotonicMs() + progressEveryMs;
      log(`${stage}, ${Math.floor((100 * done) / Math.max(1, done, total))} %`);
    };
}
