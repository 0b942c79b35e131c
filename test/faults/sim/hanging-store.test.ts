import { expect, test } from "bun:test";
import { repetitions } from "../../support/repetitions.ts";
import { calmWorld } from "./calm-world.ts";
import type { Incident, Target } from "./plan.ts";
import { Simulation } from "./simulation.ts";

// Goal: clients get their answers within a limited time while the store of one node hangs, whether this node leads or
// not. Method: the worlds have no other faults, and little data fills the memory of the stores. The test measures each
// operation.

const hangsAtMs = 3000;
/**
 * The leader transfers its leadership after two of the longest election timeouts. The rest is the time to find the next
 * leader.
 */
const answerMsMax = 1200 + 300;

/**
 * Runs a world in which the store of this node hangs for long. Returns the longest time of an operation, and how many
 * leaders had to transfer their leadership.
 */
function run(seed: number, target: Target): { readonly slowestMs: number; readonly hangingLeaders: number } {
  const hang: Incident = { atMs: hangsAtMs, kind: "store-hang", target, forMs: 7000 };
  const plan = calmWorld(seed, [hang]);
  const clients = plan.clients.map((client) => ({
    ...client,
    operations: 80,
    timeoutMs: 20_000,
    thinkMsMax: 200,
  }));
  const limits = { ...plan.limits, memtableBytes: 300, uncommittedBytes: 1 << 20 };
  const simulation = new Simulation({ ...plan, valueBytesMax: 64, clients, limits, faultsMs: 12_000 });
  simulation.run();
  // Earlier operations may have waited until the cluster was formed.
  const waits = simulation.clients.flatMap((client) => client.waits.filter(({ endMs }) => endMs > hangsAtMs));
  return {
    slowestMs: Math.max(...waits.map(({ ms }) => ms)),
    hangingLeaders: simulation.coverage.hangingLeaders,
  };
}

test("a leader whose store hangs transfers its leadership, so clients are answered soon", () => {
  for (let seed = 1; seed <= repetitions(2, 4, 1); seed++) {
    const { slowestMs, hangingLeaders } = run(seed, "leader");
    expect([seed, slowestMs]).toEqual([seed, Math.min(slowestMs, answerMsMax)]);
    // Otherwise the clients had nothing to wait for.
    expect([seed, hangingLeaders]).toEqual([seed, 1]);
  }
});

test("clients get their answers soon while the store of any one node hangs", () => {
  for (const place of [0, 1, 2]) {
    const { slowestMs } = run(5, place);
    expect([place, slowestMs]).toEqual([place, Math.min(slowestMs, answerMsMax)]);
  }
});
