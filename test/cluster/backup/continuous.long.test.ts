import { afterAll, expect, test } from "bun:test";
import { readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { formatBackupName } from "../../../src/backup/backup-name.ts";
import { decodeIncrement, encodeIncrement } from "../../../src/backup/chain/increment.ts";
import { chainPrefix, formatIncrementName, shortChecksum } from "../../../src/backup/chain/increment-name.ts";
import { backupMemberSideOf } from "../../../src/backup/schedule/backup-member-calls.ts";
import { attachedPrefix } from "../../../src/kv/keys.ts";
import { cleanUp } from "../../support/state/directories.ts";
import { continuousMs, Site } from "./site.ts";

afterAll(cleanUp);

/** Returns a site whose chain has one increment for each of the revisions 1 to 4. */
async function withChain(seed = 1, settings = {}) {
  const site = new Site(seed, settings);
  await site.settle();
  for (const key of "abc") await site.put(key).then(() => site.settle());
  const [chain] = site.store.chains;
  const paths = chain.path.map(({ name }) => site.store.pathOf(name));
  return { site, world: site.world, client: site.client, chain, paths };
}

const revisionAt = async (site, point = {}) => (await site.restore(point)).backup.revision;
const refusalOf = (site, point = {}) =>
  site.restore(point).then(
    () => "restored",
    (error) => error.message,
  );

test("a write is saved within two rounds, also beside full backups, and every member knows the lag", async () => {
  const { site, world } = await withChain(1, { everyMs: 2_000 });
  for (let round = 0; round < 12; round++) {
    const revision = await site.put("a");
    await world.run(2 * continuousMs);
    expect(await site.stretches()).toEqual([["span", 1, revision]]);
  }
  expect(site.store.chains.length).toBeGreaterThan(2);
  for (const { lagMs } of site.statuses) expect(lagMs).toBeLessThan(1_000);
});

test("a cluster that only renews leases writes nothing, and a lock stays pinned", async () => {
  const { site, world, client } = await withChain();
  await world.wait(client.lock("door", { ttlMs: 1_000 }));
  await site.settle();
  const names = readdirSync(site.settings.to);
  await world.run(3_000);
  expect(readdirSync(site.settings.to)).toEqual(names);
  const attached = (await site.restore()).rows.filter(({ storeKey }) => storeKey?.[0] === attachedPrefix);
  expect(attached.map(({ value }) => [...value])).toEqual([[1]]);
});

test("a lock that the full backup holds stays pinned under later increments", async () => {
  const { site, world, client } = await withChain(1, { everyMs: 3_000 });
  await world.wait(client.lock("door", { ttlMs: 60_000 }));
  await world.until(() => site.saver.server.monitor.backups.status.last.includes("-r5."), "a full backup");
  const revision = await site.put("later");
  await site.settle();
  const attached = (await site.restore({ revision })).rows.filter(
    ({ storeKey }) => storeKey?.[0] === attachedPrefix,
  );
  expect(attached.map(({ value }) => [...value])).toEqual([[1]]);
});

test("a time parts writes that are milliseconds apart, and gives the same backup as its revision", async () => {
  const { site, world } = await withChain();
  const revision = await site.put("good");
  await world.run(20);
  const timeMs = world.clock.wallMs();
  await world.run(20);
  await site.put("bad");
  await site.settle();
  expect((await site.restore({ timeMs })).backup).toEqual((await site.restore({ revision })).backup);
  expect(await refusalOf(site, { timeMs: 5 })).toContain("the first saved state is revision 1");
  expect(await refusalOf(site, { revision: 99 })).toContain("the last saved state is revision 6");
});

test("a time brings back a user whose deletion has made no revision, but no signing key", async () => {
  const { site, world, client } = await withChain();
  await world.wait(client.users.add("root", "long-enough-password"));
  await world.wait(client.users.add("anna", null));
  await site.settle();
  const timeMs = world.clock.wallMs();
  await world.wait(client.users.delete("anna"));
  await world.wait(client.users.grant("root", "admin"));
  await world.wait(client.auth.enable());
  await site.settle();
  expect([...(await site.restore({ timeMs })).machine.users.byName.keys()]).toEqual(["anna", "root"]);
  const { byName, meta, signingKeys } = (await site.restore()).machine.users;
  expect([byName.size, meta.isEnabled, signingKeys]).toEqual([1, true, []]);
});

test("a missing, corrupt or foreign increment ends a restore with the last moment that can be reached", async () => {
  const [{ site, chain, paths }, other] = [await withChain(), await withChain(2)];
  const [path, whole] = [paths[2], readFileSync(paths[2])];
  const { timeMs, checksum } = other.chain.path[2];
  const disguised = site.store.pathOf(formatIncrementName({ ...chain.path[2], timeMs, checksum }));
  const cases = [
    ["checksum fails", () => writeFileSync(path, whole.subarray(0, -1))],
    ["checksum fails", () => writeFileSync(path, "")],
    ["that of another incremental backup", () => writeFileSync(path, readFileSync(other.paths[2]))],
    ["incremental backup 3 of .* is missing", () => rmSync(path)],
    ["another chain", () => [rmSync(paths[3]), renameSync(other.paths[2], disguised)]],
  ];
  for (const [why, harm] of cases) {
    harm();
    expect(await refusalOf(site)).toMatch(new RegExp(`${why}.*use --to 2$`));
    expect(await revisionAt(site, { revision: 2 })).toBe(2);
  }
});

test("where two members have saved the same revisions, a restore takes the branch that reaches furthest", async () => {
  const { site, chain, paths } = await withChain();
  const [second, third] = [1, 2].map((at) => decodeIncrement(readFileSync(paths[at])));
  const { writer: rival } = backupMemberSideOf(
    site.settings.to,
    async () => site.store.storage,
    () => 0,
  );
  await rival.addBlock(1, Bun.zstdDecompressSync(third.blocks[0]));
  const tip = { ...second, full: chain.full, bytes: third.bytesBefore };
  await rival.append([1], tip, { ...third, timeMs: third.timeMs + 9_000 }, third);
  expect([await revisionAt(site), await site.stretches()]).toEqual([4, [["span", 1, 4]]]);
  for (const path of paths.slice(2)) rmSync(path);
  expect(await revisionAt(site)).toBe(3);
});

test("an increment that continues another branch is refused, although its name fits the chain", async () => {
  const { site, chain, paths } = await withChain();
  const last = decodeIncrement(readFileSync(paths[3]));
  const { parts, checksum } = encodeIncrement({ ...last, previous: "ab".repeat(32) }, () => last.blocks);
  rmSync(paths[3]);
  writeFileSync(
    site.store.pathOf(formatIncrementName({ ...chain.path[3], checksum: shortChecksum(checksum) })),
    Buffer.concat([...parts]),
  );
  expect(await refusalOf(site)).toMatch(/another chain.*use --to 3$/);
});

test("a lease of the full backup that has long run out takes no change from a restore", async () => {
  const { site, world, client } = await withChain(1, { everyMs: 3_000 });
  const lease = await world.wait(client.leases.grant({ ttlMs: 4_000 }));
  await world.wait(client.put("leased", "1", { lease }));
  await world.until(() => site.saver.server.monitor.backups.status.last.includes("-r5."), "a full backup");
  const revision = await site.put("later");
  await world.run(5_000);
  expect((await site.restore({ revision })).backup).toMatchObject({ revision, keys: 5, leases: 1 });
  expect((await site.restore()).backup).toMatchObject({ revision: revision + 1, keys: 4 });
});

test("a renamed full backup keeps its increments, and a missing one is a gap", async () => {
  const { site, chain } = await withChain();
  renameSync(site.store.pathOf(chain.name), site.store.pathOf("kept.kvraft"));
  expect(await revisionAt(site)).toBe(4);
  await site.store.storage.remove("kept.kvraft");
  expect(await refusalOf(site)).toContain("the full backup of");
  expect(await site.stretches()).toEqual([["gap", 1, 4]]);
});

test("a member does not continue after a corrupt increment", async () => {
  const { site, paths } = await withChain();
  site.saver.crash();
  writeFileSync(paths[3], "");
  await site.put("d");
  await site.settle();
  expect(await revisionAt(site)).toBe(5);
});

test("a member that cannot see the chain begins with a full backup", async () => {
  const { site } = await withChain();
  site.saver.crash();
  for (const name of readdirSync(site.settings.to)) await site.store.storage.remove(name);
  await site.put("d");
  await site.settle();
  expect((await site.restore()).backup).toMatchObject({ revision: 5, keys: 4 });
});

test("a saver that is cut off for long makes way, and the chain has no gap", async () => {
  const { site, world } = await withChain();
  const { saver } = site;
  saver.mute(true);
  await site.put("d");
  await world.run(6_000);
  expect(site.statuses[saver.place].isRunning).toBe(false);
  saver.mute(false);
  await site.put("e");
  await site.settle();
  expect(await site.stretches()).toEqual([["span", 1, 6]]);
  expect(site.statuses.filter(({ isRunning }) => isRunning)).toHaveLength(1);
});

test("a member that stops saves the last writes", async () => {
  const { site } = await withChain();
  const revision = await site.put("last");
  await site.saver.stop();
  expect(await revisionAt(site)).toBe(revision);
});

test("a saver does not wait for the end of a large command on a member that has stopped", async () => {
  const { site, world } = await withChain();
  const { server } = site.saver;
  const { changes } = server.services.member;
  await world.wait(server.stop());
  expect(() => changes.isReadable).toThrow("has stopped");
});

test("rotation removes whole chains, and none of another incarnation", async () => {
  const { site, world, chain } = await withChain(1, { everyMs: 3_000, keep: 1 });
  const full = { ...chain.full, incarnation: "00000000000000ee" };
  const foreign = [formatBackupName(full), formatIncrementName({ ...chain.path[0], full })];
  for (const name of [...foreign, `${chain.path[0].name}.part`]) writeFileSync(site.store.pathOf(name), "");
  await world.run(6_000);
  expect(await site.store.storage.list(chainPrefix(chain.full))).toEqual([]);
  expect(await refusalOf(site)).toContain("the backups are of 2 clusters");
  for (const name of foreign) rmSync(site.store.pathOf(name));
  expect(await revisionAt(site)).toBe(4);
});

test.each(["with", "without"])(
  "while only increments are refused, %s a chain, full backups keep their pace and their number",
  async (chain) => {
    const site = new Site(1, { everyMs: 5_000, keep: 2 });
    if (chain === "with") await site.settle();
    site.fault = "refused for increments";
    await site.put("a");
    await site.world.run(20_000);
    // The oldest of three goes as soon as its successor is as old as the window.
    await site.until(() => site.store.chains.length === 2, "the rotation", 2_000);
    const fulls = site.store.chains.map(({ full }) => full);
    expect(fulls.map(({ revision }) => revision)).toEqual([2, 2]);
    expect(fulls[1].timeMs - fulls[0].timeMs).toBeGreaterThanOrEqual(5_000);
    expect(site.statuses.map(({ problem }) => problem).join()).toContain("refused");
    // A full backup cannot tell that nothing was written after it.
    expect(await refusalOf(site, { timeMs: site.world.clock.wallMs() })).toContain("use --to latest");
    site.fault = undefined;
    await site.put("b");
    await site.settle();
    expect(await revisionAt(site)).toBe(3);
    expect(site.store.chains.filter(({ name }) => name === undefined)).toEqual([]);
  },
);
