import { expect, test } from "bun:test";
import { makeKVClient } from "../../../src/client/kv-client.ts";
import { CrashDisk } from "../../support/simulated/crash-disk.ts";
import { errorOf, onStage } from "./stage.ts";

// Goal: what outlasts an outage ends with a remedy when a cluster with a new id answers, as after a restore.

test.each([
  ["ends a cache if the silent addresses are only defaults", true, /restart this application/],
  ["ends no cache while an address that the user gave is silent", false, /^running$/],
])("a new cluster %s", (_, guessesServers, expected) =>
  onStage(async ({ world, sleep }) => {
    const { addresses, clock, net } = world;
    const client = makeKVClient([addresses[0], { ...addresses[0], port: 9 }], {
      guessesServers,
      env: { clock, net },
    });
    const cache = await client.cache({ onDelay: () => {} });
    const state = () => Promise.race([cache.ended.then(String), sleep(3000).then(() => "running")]);
    world.machines[0].crash();
    expect(await state()).toBe("running");
    world.machines[0].disk = world.add().disk;
    world.machines[0].start();
    expect(await state()).toMatch(expected);
    for (const timeoutMs of guessesServers ? [300, 400, 500, 600] : [])
      expect((await errorOf(client.get("a", { timeoutMs }))).message).toContain("This is cluster");
  })(),
);

test(
  "a new cluster ends a cache that has opened stale, and never had a watch",
  onStage(async ({ world, client, sleep }) => {
    await client.put("flags/a", "1");
    await sleep(100);
    for (const machine of world.machines.slice(1)) machine.crash("kept");
    await sleep(1000);
    const cache = await world.client(1000).cache({ stale: true, timeoutMs: Infinity, onDelay() {} });
    world.machines[0].crash();
    for (const machine of [...world.machines]) machine.disk = new CrashDisk();
    world.start();
    expect(await Promise.race([cache.ended.then(String), sleep(8000)])).toMatch(/restart this application/);
  }, 3),
);
