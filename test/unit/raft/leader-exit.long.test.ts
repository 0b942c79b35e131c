import { expect, test } from "bun:test";
import { Prng } from "../../../src/env/prng.ts";
import { Cluster } from "./cluster.ts";

/** The default timings, in ticks. */
const tuning = { heartbeatTicks: 10, electionTicksMin: 100, electionTicksMax: 200 };

/** Kills a leader. The others notice it at different times, and their messages and writes take a random time. */
function ticksUntilLeader(nodes, seed) {
  const prng = new Prng(seed);
  const cluster = new Cluster(nodes, { tuning, chance: () => prng });
  const [leader, ...others] = cluster.ids;
  cluster.elect(leader);
  cluster.propose(leader, "some get this");
  for (const message of cluster.network.splice(0)) if (prng.chance(1, 2)) cluster.deliver(message);
  cluster.crash(leader);
  const noticedAt = others.map(() => prng.int(0, 12));
  for (let ticks = 0; ; ticks++) {
    if (others.some((id) => cluster.raft(id).isLeader)) return ticks;
    for (const [at, id] of others.entries()) {
      if (noticedAt[at] === ticks) cluster.run(id, (raft) => raft.reportGone(leader));
      cluster.tick(id);
    }
    for (let turn = 0; turn < 2; turn++)
      for (const id of others) {
        if (prng.chance(1, 2)) continue;
        for (const message of cluster.network.filter(({ to }) => to === id)) cluster.deliver(message);
        cluster.finishWrite(id);
      }
  }
}

// Among five nodes, a close election can still fail, as when the loser deposes the winner before it hears of it.
test.each([
  [3, 0],
  [4, 0],
  [5, 2],
])("after a leader of %d nodes exits, at most %d of 1,000 elections wait for a timeout", (nodes, slowMax) => {
  const seeds = Array.from({ length: 1000 }, (_, seed) => seed);
  const slowSeeds = seeds.filter((seed) => ticksUntilLeader(nodes, seed) >= tuning.electionTicksMin);
  expect(slowSeeds.length, `seeds ${slowSeeds}`).toBeLessThanOrEqual(slowMax);
});
