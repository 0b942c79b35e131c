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
let hasher: Bun.CryptoHasher;

wrap(Trace, "add", function (add, line) {
  hasher.update(`${typeof line === "string" ? line : line()}\n`);
  add.call(this, line);
});
wrap(Timeline, "at", function (at, atMs, ...rest) {
  hasher.update(`${atMs}\n`);
  return at.call(this, atMs, ...rest);
});

async function runSimulation(seed: number): Promise<void> {
  const { reason } = await runPlan(drawPlan(seed));
  if (reason !== undefined) throw new Error(`Seed ${seed} has failed: ${reason}`);
}

for (const [name, run] of Object.entries({ sim: runSimulation, standby: worlds.kvraft, etcd: worlds.etcd }))
  for (let seed = first; seed < first + (name === "sim" ? count : count / 40); seed++) {
    hasher = new Bun.CryptoHasher("md5");
    await run(seed);
    console.log(name, seed, hasher.digest("hex"));
  }
