import { expect, test } from "bun:test";
import { repetitions } from "../../support/repetitions.ts";
import { calmWorld } from "./calm-world.ts";
import { withSlowDisks } from "./draw-slow-disks.ts";
import type { Incident } from "./plan.ts";
import { Simulation } from "./simulation.ts";

// Goal: a cluster with slow disks elects a leader within a few terms, and keeps it. Method: worlds with the short
// timeouts and a single incident. The test looks at the leader ten times in each virtual second.

const incidentAtMs = 20_000;
const termsMax = 3;

/** Runs a world in which the machine at each place needs `writeMsOf(place)` for a durable write. */
function run(seed: number, writeMsOf: (place: number) => number, incident: Incident) {
  const plan = withSlowDisks(calmWorld(seed, []), 1000);
  const machines = plan.machines.map((machine, place) => {
    const writeMs = writeMsOf(place);
    return { ...machine, writeMsMin: writeMs, writeMsMax: writeMs };
  });
  const simulation = new Simulation({ ...plan, machines, incidents: [incident], faultsMs: 60_000 });
  const seen: { atMs: number; term: number; name: string }[] = [];
  for (let atMs = 0; atMs < 60_000; atMs += 100)
    simulation.timeline.after(atMs, undefined, () => {
      const leader = simulation.machines.find(({ isLeader }) => isLeader);
      if (leader === undefined) return;
      const term = simulation.termOf(leader);
      if (term !== seen.at(-1)?.term) seen.push({ atMs, term, name: leader.name });
    });
  simulation.run();
  return seen;
}

const kill: Incident = { atMs: incidentAtMs, kind: "kill", target: "leader", forMs: 60_000 };

function expectOneChange(seed: number, seen: ReturnType<typeof run>, terms: number): void {
  const text = `seed ${seed}: ${JSON.stringify(seen)}`;
  expect(seen.length, text).toBe(2);
  expect(seen[0]!.atMs, text).toBeLessThan(incidentAtMs);
  expect(seen[1]!.atMs, text).toBeGreaterThanOrEqual(incidentAtMs);
  expect(seen[1]!.term - seen[0]!.term, text).toBeLessThanOrEqual(terms);
}

test("when each write takes up to a second, a killed leader has one successor within a few terms", () => {
  for (const writeMs of [200, 400, 1000]) {
    for (let seed = 1; seed <= repetitions(3, 12, 1); seed++)
      expectOneChange(
        seed,
        run(seed, () => writeMs, kill),
        termsMax,
      );
  }
});

test("a fast candidate waits for the vote of a slow voter", () => {
  // Three machines found the world of this seed. The two fast ones elect the first leader.
  const seed = [1, 2, 3, 4, 5, 6, 7, 8].find((each) => calmWorld(each, []).founders === 3)!;
  for (const slow of [0, 1, 2])
    expectOneChange(
      seed,
      run(seed, (place) => (place === slow ? 1000 : 1), kill),
      termsMax,
    );
});

test("a transfer of the leadership on slow disks takes one term", () => {
  const transfer: Incident = { atMs: incidentAtMs, kind: "transfer", to: "any" };
  for (let seed = 1; seed <= repetitions(2, 6, 1); seed++)
    expectOneChange(
      seed,
      run(seed, () => 700, transfer),
      1,
    );
});
