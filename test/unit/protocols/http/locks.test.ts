import { expect, test } from "bun:test";
import { HttpWorld } from "./http-world.ts";

// Goal: a lock that is taken over HTTP has one holder, shares its queue with the library, and keeps no key of a request
// that has given up.

async function start(count = 1) {
  const world = await HttpWorld.start(count);
  const client = world.client();
  return {
    world,
    client,
    lease: () => world.wait(client.leases.grant({ ttlMs: 600_000 })),
    queued: () => world.wait(client.count({ prefix: "job/" })),
    waiter: async (lease: string, wait = "1m") => {
      const request = world.send(`POST /v1/locks/job?lease=${lease}&wait=${wait}`);
      await world.run(100);
      expect(request.received).toBe("");
      return request;
    },
  };
}

test("HTTP and the library exclude each other, and get the lock in the order of their arrival", async () => {
  const { world, client, lease, waiter } = await start(3);
  const [first, third] = [await lease(), await lease()];
  const held = await world.ask(`POST /v1/locks/job?lease=${first}&holder=worker-1`);
  expect(held.json).toEqual({ key: `job/${first}`, fence: expect.any(Number) });
  expect(await world.wait(client.leaderOf("job"))).toMatchObject({ created: held.json.fence, lease: first });
  expect((await world.ask("GET /v1/locks")).json.locks).toMatchObject([
    { holder: { value: "worker-1" }, since: expect.stringMatching(/^\d{4}-.*Z$/) },
  ]);
  for (const [prefix, count] of Object.entries({ jo: 1, "job/": 1, [`job/${first[0]}`]: 0, k: 0 }))
    expect((await world.ask(`GET /v1/locks?prefix=${prefix}`)).json.locks).toHaveLength(count);
  await expect(world.wait(client.lock("job", { waitMs: 0 }))).rejects.toMatchObject({ code: "Locked" });
  const second = client.lock("job");
  await world.run(100);
  const last = await waiter(third);
  expect(await world.statusOf(`DELETE /v1/locks/job?lease=${first}`)).toBe(200);
  const lock = await world.wait(second);
  await world.run(100);
  expect(last.received).toBe("");
  await world.wait(lock.release());
  expect([held.json.fence < lock.fence, lock.fence < (await last.end()).json.fence]).toEqual([true, true]);
  expect(await world.statusOf(`DELETE /v1/locks/job?lease=${first}`)).toBe(404);
});

test("a key in the form of etcd's clients holds the lock, and a nested lock or other data does not", async () => {
  const { world, client, lease } = await start();
  const short = await world.wait(client.leases.grant({ id: "00000000000000ab", ttlMs: 60_000 }));
  const own = await lease();
  await world.wait(client.put("job/ab", "", { lease: short }));
  await world.wait(client.put("job/data", "1"));
  expect(await world.statusOf(`POST /v1/locks/job/nested?lease=${own}`)).toBe(200);
  expect(await world.statusOf(`POST /v1/locks/job?lease=${own}`)).toBe(409);
  await world.wait(client.leases.revoke(short));
  expect(await world.statusOf(`POST /v1/locks/6a6f62?lease=${own}&encoding=hex`)).toBe(200);
});

test("a request leaves the queue when its time is over, its client is gone, or its lease ends", async () => {
  const { world, client, lease, queued, waiter } = await start();
  await world.wait(client.lock("job"));
  const own = await lease();
  for (const late of [await world.ask(`POST /v1/locks/job?lease=${own}`), await waiter(own, "1s")]) {
    await late.end();
    expect([late.status, late.json.error.code]).toEqual([409, "Locked"]);
  }
  expect(await queued()).toBe(1);
  (await waiter(own)).socket!.terminate();
  await world.run(100);
  expect(await queued()).toBe(1);
  const ended = await waiter(own);
  await world.wait(client.leases.revoke(own));
  expect([(await ended.end()).status, ended.json.error.code]).toEqual([409, "LockLost"]);
  expect((await world.ask(`POST /v1/locks/job?lease=${own}`)).json.error.code).toBe("ErrNoLease");
  expect((await world.ask("GET /v1/status")).json.nodes[0].watches).toBe(1);
});

test("a repeated request keeps the place and the fence, and the earlier one cannot give the lock away", async () => {
  const { world, client, lease, queued, waiter } = await start();
  const lock = await world.wait(client.lock("job"));
  const own = await lease();
  const earlier = await waiter(own, "1s");
  const { created } = (await world.wait(client.getRecord(`job/${own}`)))!;
  const repeated = await waiter(own);
  expect((await earlier.end()).status).toBe(409);
  expect(await queued()).toBe(2);
  await world.wait(lock.release());
  expect((await repeated.end()).json.fence).toBe(created);
  expect((await world.ask(`POST /v1/locks/job?lease=${own}`)).json.fence).toBe(created);
});

test("a waiter outlasts a change of the leader, and no put parts its key from its lease", async () => {
  const { world, client, lease, queued, waiter } = await start(3);
  const [first, second] = [await lease(), await lease()];
  await world.ask(`POST /v1/locks/job?lease=${first}`);
  const waiting = await waiter(second);
  await world.wait(client.put(`job/${first}`, "changed"));
  world.leader!.crash();
  await world.skip(7);
  await world.wait(client.leases.revoke(first));
  expect([(await waiting.end()).status, await queued()]).toEqual([200, 1]);
});

test("a waiter that cannot leave the queue gets 504, because it may still get the lock", async () => {
  const { world, lease, waiter } = await start(3);
  await world.ask(`POST /v1/locks/job?lease=${await lease()}`);
  const at = world.follower;
  const waiting = await waiter(await lease(), "1s");
  for (const machine of world.machines) if (machine !== at) machine.crash();
  await world.skip(12);
  expect([(await waiting.end()).status, waiting.json.error.outcome]).toEqual([504, "unknown"]);
});

test("a wrong request for a lock says what is wanted", async () => {
  const { world } = await start();
  const lease = "lease=0123456789abcdef";
  for (const [line, text] of [
    ["POST /v1/locks/job", "POST /v1/leases"],
    ["DELETE /v1/locks/job?lease=keep", "POST /v1/leases"],
    [`POST /v1/locks/job?${lease}&wait=10`, "with a unit"],
    [`POST /v1/locks/job?${lease}&wait=2d`, "up to 24h"],
    [`POST /v1/locks/?${lease}`, "name of the lock is empty"],
  ]) {
    const { status, json } = await world.ask(line!);
    expect([status, json.error.message]).toEqual([400, expect.stringContaining(text!)]);
  }
});

test("neither the data below a lock's name nor the values of its queue hide a lock from the list", async () => {
  const { world, client, lease } = await start();
  const large = "v".repeat(1024 * 1024);
  for (const key of ["job/-data", "job/data"]) await world.wait(client.put(key, large));
  const [holder, waiter] = [await lease(), await lease()];
  for (const key of [`job/${holder}`, `job/inner/${holder}`, `other/${holder}`])
    await world.wait(client.put(key, "", { lease: holder }));
  await world.wait(client.put(`job/${waiter}`, "", { lease: waiter }));
  const locks = [
    { name: "job", holder: { lease: holder }, waiters: [{ lease: waiter }] },
    { name: "job/inner", waiters: [] },
    { name: "other", waiters: [] },
  ];
  expect((await world.ask("GET /v1/locks")).json).toMatchObject({ locks, more: false });
  for (const id of [holder, waiter]) await world.wait(client.put(`huge/${id}`, large, { lease: id }));
  expect((await world.ask("GET /v1/locks")).json).toMatchObject({ locks, more: true });
});
