import { runInSlices } from "../../env/in-slices.ts";
import type { ExaminationProgress } from "../../lib/examination.ts";
import type { Context } from "../context.ts";
import { ProgressLine, percentOf } from "../output/progress-line.ts";

/** Runs the steps to their end or until `signal`, and shows their progress after `verb`. */
export async function showSteps<T>(
  context: Context,
  verb: string,
  steps: Generator<ExaminationProgress, T>,
  signal?: AbortSignal,
): Promise<T> {
  const line = new ProgressLine(context.stderr);
  return await runInSlices(steps, (progress) => {
    signal?.throwIfAborted();
    line.show(() => `${verb}: ${percentOf(progress)}`);
  }).finally(() => line.clear());
}
