/** A primary and its standby, which are switched over and back under faults. In the end, a promotion may be forced. */

import { Prng } from "../../../../src/env/prng.ts";
import { assert } from "../../../../src/lib/assert.ts";
import { emptyBytes } from "../../../../src/lib/bytes.ts";
import { Faults } from "./faults.ts";
import { Programs } from "./programs.ts";
import { login, type Site } from "./site.ts";
import { expected, Sites } from "./sites.ts";

/** So little history that a long cut leaves a gap. */
const shortHistory = { revisions: 150, ageMs: 8000, bytes: 1024 * 1024, leastMs: 4000 };

/** Resolves with what has happened in the world, or rejects with its failure. */
export async function runStandbyWorld(seed: number): Promise<Record<string, number>> {
  const prng = new Prng(seed ^ 0x57a9db);
  const lossy = prng.chance(1, 4) && { lossPerMille: 3, duplicatePerMille: 5, delayPerMille: 10 };
  const world = new Sites(seed, lossy || {});
  const settings = prng.chance(1, 3) ? { history: shortHistory } : {};
  for (const name of prng.chance(1, 8) ? "abc" : "ab") world.add(name, prng.pick([1, 3, 3]), settings);
  const use = {
    hasUsers: prng.chance(1, 4),
    hasLarge: prng.chance(1, 8),
    hasMany: prng.chance(1, 30),
    compacts: prng.chance(1, 5),
  };
  await world.run(async () => {
    const [faults, programs] = [new Faults(world), new Programs(world)];
    await begin(world, use.hasUsers);
    programs.start(use);
    world.beside(faults.run());
    await world.sleep(prng.int(0, 1000));
    const standbys = world.sites.slice(1);
    for (const site of standbys) startSeed(world, faults, site);
    await world.until("a seed ends", () => standbys.every(({ record }) => record), 30_000).catch(() => {});
    if (standbys.length > 1) await race(world, standbys);
    else for (let rounds = prng.int(1, 4); rounds > 0; rounds--) await switchOver(world, faults);
    await faults.end();
    const primary = await settle(world);
    await programs.end();
    if (standbys.length > 1) return;
    const standby = world.sites.find((site) => site !== primary);
    await verify(world, faults, primary, standby);
    if (prng.chance(1, 4)) await failOver(world, primary, standby);
  });
  return world.counts;
}

async function begin(world: Sites, hasUsers: boolean): Promise<void> {
  const [first, second] = world.sites;
  first.start();
  await using client = first.client({ timeoutMs: 20_000 });
  await client.put("first", "1", { lease: await client.leases.grant({ ttlMs: 3_600_000 }) });
  if (hasUsers) {
    await client.users.add(login.user, login.password);
    await client.users.grant(login.user, "admin");
    await client.auth.enable();
  }
  await world.until("the first cluster is formed", () => first.isWhole);
  first.follow(second);
  first.crash();
  first.start();
  for (const site of world.sites.slice(1)) site.follow(first);
}

function startSeed(world: Sites, faults: Faults, site: Site): void {
  faults.duringSeed(site.machines[0]);
  faults.at("the start of a seed", site);
  for (const machine of site.machines)
    world.beside(world.sleep(world.prng.int(0, 200)).then(() => machine.start()));
}

async function switchOver(world: Sites, faults: Faults): Promise<void> {
  const { prng, sites } = world;
  await world.sleep(prng.int(0, 1500));
  const standby = sites.find(({ record }) => record?.role === "following") ?? prng.pick(sites);
  if (await reseedAfterGap(world, faults, standby)) return;
  const [answer] = await Promise.all([world.promote(standby), prng.chance(1, 2) && world.abortSoon(standby)]);
  if (!(answer instanceof Error))
    assert(answer.role === "primary", "a promotion that succeeds makes a primary");
}

async function race(world: Sites, standbys: Site[]): Promise<void> {
  await world.sleep(world.prng.int(0, 1500));
  world.count("races");
  await Promise.all(
    standbys.map((site) => world.sleep(world.prng.int(0, 30)).then(() => world.promote(site))),
  );
}

/** A standby may need a new seed only if its source has really compacted what it lacks. */
async function reseedAfterGap(world: Sites, faults: Faults, standby: Site): Promise<boolean> {
  if (standby.record?.trouble?.kind !== "diverged") return false;
  const source = world.sites.find((site) => site !== standby);
  // The standby still owes its source the lifting of a fence.
  if (!standby.leader?.member || !source.leader?.member || source.record.role !== "primary") return true;
  // A paused member may still take itself for the leader, so each member is asked.
  const newest = ({ machines }: Site, field: string) =>
    Math.max(...machines.map(({ member }) => member?.status[field] ?? 0));
  assert(
    newest(source, "compactRevision") > newest(standby, "revision"),
    `only a gap halts a standby: ${standby.record.trouble.text}`,
  );
  world.count("gaps");
  standby.wipe();
  startSeed(world, faults, standby);
  return true;
}

/** Without faults, the operator finishes or aborts what is under way. Then exactly one cluster takes writes. */
async function settle(world: Sites): Promise<Site> {
  const { sites, prng } = world;
  const isSettled = async () => {
    for (const site of sites.filter(({ record }) => record?.role === "following" && record.attempt))
      await (prng.chance(1, 2) ? world.promote(site) : world.ask(site, { type: "abort" }));
    const primary = sites.find(({ record }) => record?.role === "primary");
    if (primary === undefined || sites.some(({ record }) => record?.role === "following" && record.attempt))
      return false;
    await using client = primary.client();
    return !((await client.put("settled", "1").catch(expected)) instanceof Error);
  };
  await world.until("one cluster takes writes", isSettled, 60_000);
  await world.sleep(prng.int(0, 2000));
  return sites.find(({ record }) => record?.role === "primary");
}

async function verify(world: Sites, faults: Faults, primary: Site, standby: Site): Promise<void> {
  const hasAll = async () => {
    if (await reseedAfterGap(world, faults, standby)) return false;
    const { role, trouble } = standby.record ?? {};
    const revision = primary.leader?.member.status.revision;
    const isLevel = standby.machines.every(({ member }) => member?.status.revision === revision);
    return standby.isWhole && role === "following" && trouble === undefined && isLevel;
  };
  await world.until("the standby has all of the primary", hasAll, 90_000);
  const compare = async () => {
    const { differingCount = 0, keys } = await world.ask(standby, {
      type: "compare",
      revision: 0,
      start: emptyBytes,
    });
    assert(differingCount === 0, "verify finds no difference");
    return keys > 0;
  };
  await world.until("verify works", compare);
  await world.until(
    "the primary knows that nobody else takes writes",
    () => primary.record.other === undefined,
  );
}

async function failOver(world: Sites, primary: Site, standby: Site): Promise<void> {
  const { revision } = standby.leader.member.status;
  primary.crash();
  await world.until(
    "a forced promotion works",
    async () => (await world.promote(standby, true)).role === "primary" || standby.record.role === "primary",
  );
  await using client = standby.client({ timeoutMs: 20_000 });
  assert((await client.put("forced", "1")) > revision + 2 ** 32, "the revision jumps");
  standby.crash();
  standby.start();
  assert((await client.get("first")) === "1", "a lease outlives a promotion");
  await client.put("forced", "2");
  const changes = await Array.fromAsync(client.versions("forced"));
  assert(changes.length === 2, "the history goes on after the jump");
  // An old primary holds its writes back for 2 s, and a lost frame can delay the other site's answer for longer.
  world.weather.lossPerMille = 0;
  primary.start();
  await using old = primary.client({ timeoutMs: 20_000 });
  const refusal = await old.put("stale", "1").catch(expected);
  assert(refusal.code === "ErrFenced", "an old primary comes back fenced");
}
