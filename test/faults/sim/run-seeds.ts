import { availableParallelism } from "node:os";
import { unstarvedMs } from "../../support/processor-time.ts";
import { drawPlan } from "./draw-plan.ts";
import { type Report, runPlan } from "./run-plan.ts";

/** A world takes about a second. A world that takes this long is in an endless loop. */
const worldMsMax = 300_000;

/**
 * Runs the worlds of `count` seeds, in one child process for each processor, and passes each report to `onReport`. Throws
 * when a child hangs or dies, and names its seed.
 */
export async function runSeeds(
  first: number,
  count: number,
  onReport: (report: Report) => void,
): Promise<void> {
  let next = first;
  const work = async () => {
    let answer = Promise.withResolvers<Report | undefined>();
    const child = Bun.spawn([process.execPath, import.meta.path], {
      ipc: (report: Report) => answer.resolve(report),
      onExit: () => answer.resolve(undefined),
    });
    while (next < first + count) {
      const seed = next++;
      answer = Promise.withResolvers();
      child.send(seed);
      const limitMs = unstarvedMs(child.pid) + worldMsMax;
      const timer = setInterval(() => unstarvedMs(child.pid) > limitMs && child.kill("SIGKILL"), 10_000);
      const report = await answer.promise;
      clearInterval(timer);
      if (report === undefined) throw new Error(`The world did not end; again: make sim SEED=${seed}`);
      onReport(report);
    }
    child.kill();
  };
  await Promise.all(Array.from({ length: availableParallelism() }, work));
}

if (import.meta.main)
  process.on("message", async (seed: number) => process.send!(await runPlan(drawPlan(seed))));
