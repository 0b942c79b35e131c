/**
 * A primary with two standbys, of which one takes over under faults. The other one has a quota that is always exceeded. Its
 * operator points it at the successor, and does what it advises.
 */
import { defaultLimits } from "../../../../src/config/defaults.ts";
import { Prng } from "../../../../src/env/prng.ts";
import { assert } from "../../../../src/lib/assert.ts";
import { Faults } from "./faults.ts";
import type { Site } from "./site.ts";
import { expected, Sites } from "./sites.ts";

export async function runSuccessorWorld(seed: number): Promise<Record<string, number>> {
  const prng = new Prng(seed ^ 0x5cce55);
  const world = new Sites(seed);
  const [a, b] = [..."ab"].map((name) => world.add(name, prng.pick([1, 3])));
  const c = world.add("c", prng.pick([1, 1, 3]), { limits: { ...defaultLimits, quotaBytes: 1 } });
  const isForced = prng.chance(1, 2);
  await world.run(async () => {
    await begin(world, a, [b, c]);
    const faults = new Faults(world);
    world.beside(faults.run());
    await write(world, a, prng.int(0, 30));
    await (isForced ? failOver(world, faults, a, b) : switchOver(world, b));
    await write(world, b, prng.int(0, 10));
    if (prng.chance(1, 4)) await b.client().compact().catch(expected);
    c.follow(b);
    c.crash();
    c.start();
    await write(world, b, prng.int(0, 10));
    await faults.end();
    await takeAdvice(world, b, c);
    assert(b.record.role === "primary", "the successor stays the primary");
  });
  return world.counts;
}

async function begin(world: Sites, primary: Site, standbys: Site[]): Promise<void> {
  primary.start();
  await write(world, primary, 1, 20_000);
  await world.until("the first cluster is formed", () => primary.isWhole);
  primary.follow(standbys[0]);
  primary.crash();
  primary.start();
  for (const site of standbys) {
    site.follow(primary);
    site.start();
  }
  await world.until("the seeds end", () => standbys.every(({ record, isWhole }) => record && isWhole));
  await write(world, primary, 3, 20_000);
  await world.until(
    "a standby applies what its source has committed",
    () => standbys.every((site) => hasAllOf(site, primary)),
    15_000,
  );
}

async function write(world: Sites, site: Site, count: number, timeoutMs = 500): Promise<void> {
  await using client = site.client({ timeoutMs });
  for (let at = 0; at < count; at++) {
    await client.put(`k/${world.prng.int(1, 5)}`, `${world.nowMs}`).catch(expected);
    await world.sleep(world.prng.int(0, 200));
  }
}

function switchOver(world: Sites, standby: Site): Promise<void> {
  const isPromoted = async () => (await world.promote(standby)) && standby.record.role === "primary";
  return world.until("the standby is promoted", isPromoted, 300_000);
}

/** Faults hit the old primary while it comes back. */
async function failOver(world: Sites, faults: Faults, old: Site, standby: Site): Promise<void> {
  await faults.end();
  old.crash();
  const isPromoted = async () => (await world.promote(standby, true)) && standby.record.role === "primary";
  await world.until("a forced promotion works", isPromoted);
  faults.isOn = true;
  old.start();
  const untilMs = world.nowMs + world.prng.int(0, 5000);
  for (; world.nowMs < untilMs; await world.sleep(500)) faults.at("the return of a primary", old);
  await faults.end();
  await world.until("an old primary comes back fenced", () => old.record.role === "fenced");
}

async function takeAdvice(world: Sites, primary: Site, standby: Site): Promise<void> {
  const isSettled = async () => {
    const plan = await world.ask(standby, { type: "plan" });
    if (plan instanceof Error) return false;
    if (plan.obstacle === undefined) return hasAllOf(standby, primary) && !world.count("successors followed");
    // `kvraft standby promote` adds the advice to use --force unless another cluster runs.
    assert(
      plan.isOtherRunning && !plan.obstacle.includes("--force"),
      `no advice makes a second primary: ${plan.obstacle}`,
    );
    return plan.obstacle.includes("has replaced its source") && !world.count("successors named");
  };
  await world.sleep(5000);
  await world.until("the second standby follows or names the successor", isSettled, 60_000);
}

function hasAllOf(standby: Site, primary: Site): boolean {
  const revision = primary.leader?.member?.status.revision;
  return revision !== undefined && standby.leader?.member?.status.revision === revision;
}
