import { expect, test } from "bun:test";
import { Prng } from "../../../src/env/prng.ts";
import { repetitions } from "../../support/repetitions.ts";
import type { Coverage } from "./coverage.ts";
import { CoverageSum } from "./coverage-sum.ts";
import { withLaggards } from "./draw-field-faults.ts";
import { type DrawOptions, drawPlan } from "./draw-plan.ts";
import { describePlan, type IncidentKind, incidentKinds, type Plan } from "./plan.ts";
import { type Report, runPlan } from "./run-plan.ts";
import { seedOf } from "./seeds.ts";
import { shrink } from "./shrink.ts";
import { addStoreWork, noStoreWork } from "./sim-workers.ts";

// Goal: whole nodes and clients keep their promises through every fault that we can think of. Each run must be safe
// while everything fails, and must make progress again when a majority is healed. Method: random worlds in virtual time
// (see DESIGN.md).

/**
 * Events that need several accidents at once. They have tests of their own, and must happen within 2000 runs of `make
 * sim`.
 */
const rare = new Set([
  ...["wentOn", "hopeless", "behind", "repeated", "succeeded", "refusedMistakes"],
  ...["reuse", "lag-handover", "claims", "claimedVoters", "forbiddenAtApply"],
]);

/** Only seeds above 1,000 draw these faults, so they have a test of their own. */
const linkFlaws = ["mtu-hole", "throttle", "firewall"];
const laterKinds = [...linkFlaws, "uncommitted-terms"];

function mustPass(seed: number, options: DrawOptions = {}): Promise<Report> {
  return mustPassPlan(drawPlan(seed, options));
}

async function mustPassPlan(plan: Plan): Promise<Report> {
  const report = await runPlan(plan);
  if (report.reason === undefined) return report;
  const world = describePlan(report.plan).join("\n");
  const events = report.lastEvents.slice(-30).join("\n");
  throw new Error(
    `${report.reason}\n${world}\n${events}\n${report.stack}\nagain: make sim SEED=${plan.seed}`,
  );
}

/** The history of each of the hundred worlds. A later test runs some of them again. */
const histories = new Map<number, Pick<Report, "fingerprint" | "events">>();

test("a hundred worlds keep what is promised", async () => {
  const kinds = new Set<IncidentKind>();
  const sizes = new Set<number>();
  let acknowledged = 0;
  const storeWork = noStoreWork();
  const coverage = new CoverageSum();
  for (let seed = 1; seed <= 100; seed++) {
    const report = await mustPass(seed);
    histories.set(seed, { fingerprint: report.fingerprint, events: report.events });
    for (const { kind } of report.plan.incidents) kinds.add(kind);
    sizes.add(report.plan.machines.length);
    acknowledged += report.acknowledged;
    addStoreWork(storeWork, report.storeWork);
    coverage.add(report);
  }
  // A simulator with few events finds few bugs.
  expect(incidentKinds.filter((kind) => !kinds.has(kind))).toEqual(laterKinds);
  expect(coverage.missing.filter((name) => !rare.has(name))).toEqual(laterKinds);
  expect([...sizes].sort()).toEqual([1, 2, 3, 4, 5, 6, 7, 8, 9]);
  expect(acknowledged).toBeGreaterThan(10_000);
  expect(storeWork.flushes).toBeGreaterThan(2000);
  expect(storeWork.unfinishedSteps).toBeGreaterThan(2000);
  expect(storeWork.mergeSteps - storeWork.unfinishedSteps).toBeGreaterThan(1000);
  expect(storeWork.resumedMerges).toBeGreaterThan(5);
  expect(coverage.timesOf("begunAnew")).toBeGreaterThan(50);
  expect(coverage.timesOf("dropped")).toBeGreaterThan(5000);
  expect(coverage.timesOf("joint")).toBeGreaterThan(10);
  expect(coverage.timesOf("learners")).toBeGreaterThan(40);
  expect(coverage.timesOf("toldRemoved")).toBeGreaterThan(20);
  expect(coverage.timesOf("wiped")).toBeGreaterThan(20);
  expect(coverage.timesOf("restoredAgain")).toBeGreaterThan(2);
  expect(coverage.timesOf("forgotten")).toBeGreaterThan(0);
  expect(coverage.timesOf("setBack")).toBeGreaterThan(2);
  expect(coverage.timesOf("condemned")).toBeGreaterThan(2);
  expect(coverage.timesOf("forgetful")).toBeGreaterThan(2);
  expect(coverage.timesOf("handedOver")).toBeGreaterThan(30);
  expect(coverage.timesOf("mistakes")).toBeGreaterThan(2);
  expect(coverage.timesOf("addressChanges")).toBeGreaterThan(10);
  expect(coverage.timesOf("sharedAddresses")).toBeGreaterThan(5);
  expect(coverage.timesOf("hangingLeaders")).toBeGreaterThan(0);
  expect(coverage.timesOf("hopeless")).toBeLessThan(5);
  expect(coverage.timesOf("transactions")).toBeGreaterThan(200);
  for (const name of ["expiredLeases", "expiredKeys", "renewals"])
    expect(coverage.timesOf(name)).toBeGreaterThan(20);
  expect(coverage.timesOf("pastReads")).toBeGreaterThan(50);
  expect(coverage.timesOf("compactedReads")).toBeGreaterThan(20);
});

test.each(linkFlaws)("the fault %s has an effect in worlds that keep what is promised", async (flaw) => {
  const coverage = new CoverageSum();
  for (let seed = 1001; seed <= 1300 && coverage.timesOf(flaw) === 0; seed++) {
    const plan = drawPlan(seed);
    if (plan.incidents.some(({ kind }) => kind === flaw)) coverage.add(await mustPassPlan(plan));
  }
  expect(coverage.timesOf(flaw)).toBeGreaterThan(0);
});

/** Runs one world after the other until this event happens. Each of them must pass. */
async function search(name: keyof Coverage, runsMax: number, world: (seed: number) => Plan): Promise<number> {
  for (let seed = 1; seed <= runsMax; seed++) {
    const report = await mustPassPlan(world(seed));
    if (report.coverage[name] > 0) return seed;
  }
  return 0;
}

test("a cluster that has lost the data of a majority stops, and gives no wrong answer", async () => {
  const world = (seed: number): Plan => ({
    ...drawPlan(seed, { kinds: ["bit-rot", "kill", "isolate"] }),
    isCareless: true,
  });
  expect(await search("hopeless", 40, world)).toBeGreaterThan(0);
});

test("a log that has grown during the installation of a snapshot continues after it", async () => {
  const world = (seed: number): Plan => withLaggards(drawPlan(seed, { isStandard: true }), new Prng(seed));
  expect(await search("wentOn", 300, world)).toBeGreaterThan(0);
});

test("reserved members are claimed and become voters while servers crash", async () => {
  const sum = { claims: 0, claimedVoters: 0 };
  for (let seed = 1; seed <= 4; seed++) {
    const { coverage } = await mustPass(seed, {
      kinds: ["join", "remove", "kill", "power-cut"],
      hasReservations: true,
    });
    sum.claims += coverage.claims;
    sum.claimedVoters += coverage.claimedVoters;
  }
  expect(sum.claimedVoters).toBeGreaterThan(0);
  expect(sum.claims).toBeGreaterThan(sum.claimedVoters);
});

test("worlds whose seeds come from this commit keep what is promised", async () => {
  const commit = Bun.spawnSync(["git", "rev-parse", "HEAD"]).stdout.toString().trim();
  const first = seedOf(commit === "" ? "c0ffee" : commit);
  for (let seed = first; seed < first + repetitions(4, 10); seed++) await mustPass(seed);
});

test("one seed gives one history, and another seed gives another history", async () => {
  const historyOf = async (seed: number) => histories.get(seed) ?? (await mustPass(seed));
  // The last two have HTTP clients, for which the servers open sessions of their own.
  for (const seed of [3, 5, 11, 2015, 2035]) {
    const first = await historyOf(seed);
    const second = await mustPass(seed);
    expect(second.fingerprint).toBe(first.fingerprint);
    expect(second.events).toBe(first.events);
  }
  expect((await historyOf(4)).fingerprint).not.toBe((await historyOf(3)).fingerprint);
});

test("clients of etcd read, write, watch and renew through the faults, and one seed gives one history", async () => {
  const options = { hasEtcdClients: true, hasLeases: true };
  const reports = [];
  for (let seed = 1; seed <= 12; seed++) reports.push(await mustPass(seed, options));
  for (const name of ["etcdCalls", "etcdLists", "etcdEvents", "etcdRenewals"])
    expect(
      reports.reduce((sum, { coverage }) => sum + (coverage[name] ?? 0), 0),
      name,
    ).toBeGreaterThan(10);
  const { plan, fingerprint } = reports.find(({ coverage }) => coverage.etcdCalls > 0);
  expect((await mustPass(plan.seed, options)).fingerprint).toBe(fingerprint);
});

test("no write is applied twice when leaders commit nothing, and an earlier one returns", async () => {
  for (let seed = 1; seed <= 20; seed++) await mustPass(seed, { kinds: ["uncommitted-terms"] });
});

test("a failing world is made smaller, and the rest still fails", async () => {
  const needs = (plan: Plan) =>
    plan.incidents.some(({ kind }) => kind === "pause") && plan.clients.length >= 2
      ? "as planned"
      : undefined;
  const plan = drawPlan([...Array(200).keys()].find((seed) => needs(drawPlan(seed)) !== undefined)!);
  const small = await shrink(plan, async (candidate) => needs(candidate));
  expect(needs(small)).toBe("as planned");
  expect(small.incidents.map(({ kind }) => kind)).toEqual(["pause"]);
  expect(small.clients.map(({ operations }) => operations)).toEqual([1, 1]);
  expect(small.weather.lossPerMille + small.weather.delayPerMille + small.weather.duplicatePerMille).toBe(0);
});

test("a seed is a number or a commit hash", () => {
  expect(seedOf("42")).toBe(42);
  expect(seedOf("d2dffd4")).toBe(0xd2dffd4);
  expect(seedOf("d2dffd4c0ffee00000000000000000000000000")).toBe(0xd2dffd4c0ffe);
  expect(() => seedOf("xyz")).toThrow('Cannot read the seed "xyz"');
});
