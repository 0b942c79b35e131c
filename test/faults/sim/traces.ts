/**
 * `make traces`: prints one hash for each seed, over every line of its trace and the time of every event. A change of
 * structure alone leaves the output as it is, so compare it before and after. RUNS is the number of seeds of `make sim`.
 * One world of each kind of standby follows for every 40 of them. Every eighth seed of `make sim` has a quorum recovery.
 */
import { drawPlan } from "./draw-plan.ts";
import { runPlan } from "./run-plan.ts";
import { worlds } from "./standby/worlds.ts";
import { Timeline } from "./timeline.ts";
import { Trace } from "./trace.ts";
import { wrap } from "./wrap.ts";

const [first, count] = [Number(process.env["FROM"] ?? 2001), Number(process.env["RUNS"] ?? 200)];
let [ofLines, ofTimes] = [0, 0];

wrap(Trace, "add", function (add, line) {
  ofLines = Bun.hash.crc32(typeof line === "string" ? line : line(), ofLines);
  add.call(this, line);
});
wrap(Timeline, "at", function (at, atMs, owner, run) {
  ofTimes = (Math.imul(ofTimes, 31) + ((atMs * 1024) | 0)) | 0;
  return at.call(this, atMs, owner, run);
});

async function runSimulation(seed: number): Promise<void> {
  const { reason } = await runPlan(drawPlan(seed));
  if (reason !== undefined) throw new Error(`Seed ${seed} has failed: ${reason}`);
}

for (const [name, run] of Object.entries({ sim: runSimulation, standby: worlds.kvraft, etcd: worlds.etcd }))
  for (let seed = first; seed < first + (name === "sim" ? count : count / 40); seed++) {
    [ofLines, ofTimes] = [0, 0];
    await run(seed);
    console.log(name, seed, ofLines, ofTimes >>> 0);
  }
