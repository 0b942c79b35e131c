// Goal: with backup.keyFile, nothing reaches the store in the clear, and the members never disagree about the key.

import { afterAll, expect, test } from "bun:test";
import { readFileSync, truncateSync, writeFileSync } from "node:fs";
import { withoutInhibited } from "../../../src/api/conditions.ts";
import { newKeyFile, noKeys, readKeyFile } from "../../../src/env/storage/backup-keys.ts";
import { cleanUp, temporaryDirectory } from "../../support/state/directories.ts";
import { checkMs, Site } from "./site.ts";

afterAll(cleanUp);

const [first, second] = [await newKeyFile(), await newKeyFile()];

function keysOf(...keys) {
  const path = `${temporaryDirectory()}/key`;
  writeFileSync(path, keys.map(({ text }) => text).join(""));
  return readKeyFile(path);
}

async function begun(keys, settings = {}, config = {}) {
  const site = new Site(1, settings, config, { keys });
  Object.assign(site.store, { keys: await keysOf(first, second), stepMs: 5 });
  return { site, store: site.store, machines: site.world.machines };
}

const isEncrypted = (store, name) =>
  readFileSync(store.pathOf(name), "latin1").startsWith("age-encryption.org/v1\n");
const saved = (site, key) => site.put(key, "the secret").then(() => site.settle());

test("every file is encrypted, a member takes over, the test passes, and a wrong key or byte is named", async () => {
  const { site, store } = await begun(await keysOf(first), { everyMs: 3_000, testEveryMs: 1_000 });
  await saved(site, "a");
  site.saver.crash();
  await saved(site, "b");
  await site.until(
    () => store.chains.length > 2 && site.count("restore test passed") > 2,
    "backups and tests",
  );
  site.destroy();
  expect(store.names.filter((name) => !isEncrypted(store, name))).toEqual([]);
  expect([store.has("the secret"), site.count("continues the chain"), site.count("corrupt")]).toEqual([
    false,
    1,
    0,
  ]);
  expect((await store.restore()).backup.keys).toBe(2);

  const refusal = () =>
    store.restore({ revision: 2 }, store.chains[0].name).catch(({ code, message }) => `${code} ${message}`);
  const path = store.pathOf(store.chains[0].name);
  const whole = readFileSync(path);
  for (const at of [200, whole.length >> 1, whole.length - 1]) {
    writeFileSync(path, whole.with(at, whole[at] ^ 1));
    expect(await refusal()).toMatch(/^CORRUPTION .*was changed or cut short/);
  }
  writeFileSync(path, whole);
  store.keys = noKeys;
  expect(await refusal()).toMatch(/^CONFIG .*it is encrypted; name its key file/);
  store.keys = await keysOf(second);
  expect(await refusal()).toMatch(/^CONFIG .*encrypted with another key/);
});

test("a member that takes over sees that an encrypted backup was cut behind its first chunk", async () => {
  const { site, store } = await begun(await keysOf(first));
  await site.put("large", "x".repeat(500_000));
  await site.settle();
  site.settings.everyMs = 1_000;
  await site.until(() => site.count("made the backup") === 2, "a large backup");
  site.settings.everyMs = 3_600_000;
  await site.world.stop();
  truncateSync(store.pathOf(store.chains.at(-1).name), 300_000);
  await site.restart();
  await site.until(() => site.status.gap?.includes("cut short"), "the gap");
});

test("the key changes and goes only when all voters agree, each time with a new chain and no gap", async () => {
  const { site, store, machines } = await begun(await keysOf(first));
  await site.settle();
  await saved(site, "first");
  const steps = [
    [await keysOf(second, first), second.publicKey],
    [noKeys, undefined],
  ];
  for (const [keys, publicKey] of steps) {
    const [before, backups] = [site.status.encryptedWith, site.count("made the backup")];
    site.keys = keys;
    for (const machine of machines.slice(0, 2)) await site.restart([machine]).then(() => saved(site, "a"));
    await store.run(2 * checkMs);
    expect(site.statuses.map(({ encryptedWith }) => encryptedWith)).toEqual([before, before, before]);
    if (publicKey !== second.publicKey) {
      expect(site.saver).toBe(machines[2]);
      expect(site.statuses[0].problem).toContain("so this server does not save");
    }
    await site.restart([machines[2]]);
    await site.until(() => site.count("made the backup") > backups, "a new chain");
    await saved(site, "b");
    expect(site.statuses.map(({ encryptedWith, problem }) => [encryptedWith, problem])).toEqual(
      Array(3).fill([publicKey, undefined]),
    );
    expect(isEncrypted(store, site.status.last)).toBe(publicKey !== undefined);
  }
  expect([await store.stretches(), site.status.gaps, site.status.fork]).toEqual([
    [["span", 1, 8]],
    0,
    undefined,
  ]);
});

const codesOf = ({ server }) =>
  withoutInhibited(server.monitor.health.conditions()).flatMap(({ code }) =>
    /Key|Failed/.test(code) ? code : [],
  );

test("encryption begins with the first voter that has a key, with a new chain and no gap", async () => {
  const { site, store, machines } = await begun(noKeys);
  await site.settle();
  await site.put("plain").then(() => site.settle());
  site.keys = await keysOf(first);
  await site.restart([machines[0]]);
  await site.until(() => site.count("made the backup") === 2 && site.saver === machines[0], "a new chain");
  await saved(site, "a");
  expect(site.statuses.map(({ lacksKey }) => lacksKey)).toEqual([undefined, true, true]);
  await site.restart(machines.slice(1));
  await saved(site, "b");
  expect([store.has("the secret"), await store.stretches(), site.status.gaps]).toEqual([
    false,
    [["span", 1, 4]],
    0,
  ]);
  expect(site.statuses.flatMap(({ problem, lacksKey }) => problem ?? lacksKey ?? [])).toEqual([]);
});

/** Returns three servers without a record of backups, as after a restore. The last one has lost its key. */
async function withOneKeyLost(config = {}) {
  const site = new Site(1, {}, {}, { isStopped: true });
  const [{ machines }, keys] = [site.world, await keysOf(first)];
  Object.assign(site.store, { keys, stepMs: 5 });
  for (const machine of machines) {
    site.keys = machine === machines[2] ? noKeys : keys;
    site.start(machine, config);
  }
  await site.put("a", "the secret");
  return { site, store: site.store, machines };
}

test("a new cluster in which one voter lacks the key saves nothing in plain text, and names that voter", async () => {
  const { site, store, machines } = await withOneKeyLost();
  await site.settle();
  await store.run(2 * checkMs);
  expect(store.names.filter((name) => !isEncrypted(store, name))).toEqual([]);
  expect(machines.map(codesOf)).toEqual([[], [], ["BackupKeyMissing"]]);
  for (const machine of machines.slice(0, 2)) machine.crash();
  site.keys = noKeys;
  site.start(machines[0]);
  await site.put("b", "the secret");
  await store.run(6_000);
  expect(store.has("the secret")).toBe(false);
});

test("the first backup of a cluster waits a while for a silent voter, which may have a key", async () => {
  const site = new Site(1, {}, {}, { isStopped: true });
  const [{ store }, { machines }] = [site, site.world];
  for (const machine of machines) machine.start();
  await site.put("a", "the secret");
  await site.world.stop();
  for (const machine of machines.slice(0, 2)) site.start(machine);
  await store.run(2.5 * checkMs);
  expect(store.names).toEqual([]);
  await site.settle();
});

test("a voter that is away has not agreed", async () => {
  const { site, store, machines } = await begun(await keysOf(first));
  await saved(site, "a");
  machines[2].crash();
  site.keys = noKeys;
  await site.restart(machines.slice(0, 2));
  await site.put("b", "the secret");
  await store.run(6_000);
  expect([store.has("the secret"), site.saver, site.status.encryptedWith]).toEqual([
    false,
    undefined,
    first.publicKey,
  ]);
});
