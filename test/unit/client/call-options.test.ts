import { expect, test } from "bun:test";
import { clientEndsOf, KVClient, makeKVClient } from "../../../src/client/kv-client.ts";
import type { Net } from "../../../src/env/net/net.ts";
import { World } from "../../support/simulated/world.ts";
import { Call, FakeCluster } from "./fake-cluster.ts";

// Goal: a call ends when its own time is up or its signal is aborted, and its error says what may have happened.

async function served(count = 3): Promise<World> {
  const world = new World(count);
  world.start();
  await world.until(() => world.leader !== undefined, "a leader");
  await world.run(100);
  return world;
}

const failureOf = (promise: Promise<unknown>) =>
  promise.then(
    () => undefined,
    (error: unknown) => error,
  );

test("a call can have a time limit of its own", async () => {
  const world = await served();
  const client = world.client(5000);
  await world.wait(client.put("a", "1"));
  for (const machine of world.machines) machine.crash("kept");
  for (const call of [client.get("a", { timeoutMs: 50 }), client.put("a", "2", { timeoutMs: 50 })]) {
    const startedMs = world.clock.monotonicMs();
    expect(await world.wait(failureOf(call))).toMatchObject({ name: "KVError" });
    expect(world.clock.monotonicMs() - startedMs).toBeLessThan(150);
  }
  expect(await world.wait(failureOf(client.get("a", { timeoutMs: Number.NaN })))).toBeInstanceOf(TypeError);
  await world.wait(client.close());
});

test("an aborted call ends at once: a read is not-done, and a write that was sent is unknown", async () => {
  const world = await served();
  const client = world.client();
  await world.wait(client.put("a", "1"));
  for (const machine of world.machines) machine.isDiskHung = true;
  const aborter = new AbortController();
  const { signal } = aborter;
  const calls = [
    client.put("a", "2", { signal }),
    client.delete("b", { signal }),
    client.changeMembers({ remove: ["00000000000000ff"] }, { signal }),
  ].map((call) => failureOf(call));
  await world.run(1);
  // A stale read needs no disk, so it could be answered in that millisecond.
  void calls.splice(2, 0, failureOf(client.getStale("a", { signal })));
  aborter.abort();
  const errors = await world.wait(Promise.all(calls));
  expect(errors[0]).toMatchObject({ code: "Aborted", outcome: "unknown" });
  expect(errors[1]).toMatchObject({ code: "Aborted", outcome: "unknown" });
  expect(errors[2]).toMatchObject({ code: "Aborted", outcome: "not-done" });
  expect(errors[3]).toMatchObject({ code: "Aborted", outcome: "unknown" });
  const late = await world.wait(failureOf(client.get("a", { signal })));
  expect(late).toMatchObject({ code: "Aborted", outcome: "not-done" });
  // The client still serves later calls.
  for (const machine of world.machines) machine.isDiskHung = false;
  await world.wait(client.put("c", "3"));
  expect(await world.wait(client.get("c"))).toBe("3");
  await world.wait(client.close());
  await world.stop();
});

test("a change that is aborted while the client connects is not-done, and is never sent", async () => {
  const cluster = new FakeCluster(1);
  const [server] = cluster.servers;
  server!.handle = (request) => (request.command === undefined ? request.refuse("ErrMembers") : request.ok());
  cluster.net.slowMsByPort.set(server!.address.port, 100);
  const aborter = new AbortController();
  const { signal } = aborter;
  const { client } = cluster;
  const call = (promise: Promise<unknown>) => new Call(cluster, promise);
  const kept = [call(client.put("a", "1"))];
  const aborted = [
    call(client.put("b", "2", { signal })),
    call(client.delete("c", { signal })),
    call(client.changeMembers({ remove: ["00000000000000ff"] }, { signal })),
  ];
  kept.push(call(client.put("d", "4")), call(client.put("e", "5")));
  await cluster.run(50);
  expect(server!.hellos).toBe(0);
  aborter.abort();
  await cluster.run(1);
  expect(aborted.map(({ result }) => result)).toEqual(Array(3).fill("not-done/Aborted"));
  await cluster.runUntil(() => kept.every(({ isSettled }) => isSettled));
  await cluster.run(3000);
  expect(kept.map(({ result }) => result)).toEqual(["OK", "OK", "OK"]);
  // The servers apply the numbers of a session without gaps. So the writes behind the aborted ones have a new session.
  expect(server!.take()).toEqual(["put a=1 s1#1", "put d=4 s2#1", "put e=5 s2#2"]);
  await cluster.close();
});

test("a write that waits for a connection again is unknown when an earlier attempt was sent", async () => {
  const cluster = new FakeCluster(1);
  const [server] = cluster.servers;
  const aborter = new AbortController();
  const { signal } = aborter;
  server!.handle = (request) => {
    cluster.net.slowMsByPort.set(server!.address.port, 200);
    request.cut();
  };
  const calls = [
    cluster.client.put("a", "1", { signal }),
    cluster.client.changeMembers({ remove: ["00000000000000ff"] }, { signal }),
  ].map((promise) => new Call(cluster, promise));
  await cluster.runUntil(() => server!.requests.length === 1);
  await cluster.run(100);
  expect(server!.hellos).toBe(1);
  aborter.abort();
  await cluster.run(1);
  expect(calls.map(({ result }) => result)).toEqual(["unknown/Aborted", "unknown/Aborted"]);
  server!.handle = (request) => request.ok();
  const next = new Call(cluster, cluster.client.put("b", "2"));
  await cluster.runUntil(() => next.isSettled);
  expect(next.result).toBe("OK");
  await cluster.close();
});

test("a change whose reply was lost is unknown when it is aborted in the same moment", async () => {
  const cluster = new FakeCluster(1);
  const { clock } = cluster;
  const [server] = cluster.servers;
  const ends = clientEndsOf([server!.address], cluster);
  const client = new KVClient(ends, { env: cluster, timeoutMs: 5000 });
  const aborter = new AbortController();
  const { signal } = aborter;
  server!.handle = (request) => request.cut();
  const change = client.changeMembers({ remove: ["00000000000000ff"] }, { signal });
  const call = new Call(cluster, change);
  // The client handles a failure in a later turn of the event loop. The program aborts the call just before that.
  const soon = clock.soon.bind(clock);
  clock.soon = (run) =>
    soon(() => {
      if (server!.requests.length > 0 && !ends[0]!.isConnected) aborter.abort();
      run();
    });
  await cluster.runUntil(() => call.isSettled);
  expect(call.result).toBe("unknown/Aborted");
  void client.close();
  await cluster.close();
});

test("real servers apply the writes before and behind one that was aborted while the client connects", async () => {
  const world = await served();
  const { clock } = world;
  const net: Net = {
    listen: () => {
      throw new Error("a client does not listen");
    },
    connect: (...given) => {
      let attempt: { cancel(): void } = clock.after(100, () => {
        attempt = world.net.connect(...given);
      });
      return { cancel: () => attempt.cancel() };
    },
  };
  const env = { clock, net };
  const client = new KVClient(clientEndsOf(world.addresses, env), { env, timeoutMs: 5000 });
  const aborter = new AbortController();
  const { signal } = aborter;
  const first = client.put("a", "1");
  const aborted = failureOf(client.put("a", "2", { signal }));
  const others = Array.from({ length: 200 }, (_, at) => client.put(`k${at}`, "3"));
  await world.run(50);
  aborter.abort();
  expect(await world.wait(aborted)).toMatchObject({ code: "Aborted", outcome: "not-done" });
  const startedMs = clock.monotonicMs();
  await world.wait(Promise.all([first, ...others]));
  expect(clock.monotonicMs() - startedMs).toBeLessThan(1000);
  expect(await world.wait(client.get("a"))).toBe("1");
  expect(await world.wait(client.get("k199"))).toBe("3");
  await world.wait(client.close());
  await world.stop();
});

test("aborted reads make room for the reads that wait", async () => {
  const world = await served(1);
  const client = world.client();
  await world.wait(client.put("a", "1"));
  const aborter = new AbortController();
  const aborted = Array.from({ length: 3000 }, () => failureOf(client.get("a", { signal: aborter.signal })));
  const others = Array.from({ length: 3000 }, () => client.get("a"));
  aborter.abort();
  expect(
    new Set((await world.wait(Promise.all(aborted))).map((error) => (error as { code: string }).code)),
  ).toEqual(new Set(["Aborted"]));
  expect(new Set(await world.wait(Promise.all(others)))).toEqual(new Set(["1"]));
  await world.wait(client.close());
  await world.stop();
});

test("a stale read works without a majority, tells the age of the state, and refuses a state that is too old", async () => {
  const world = await served();
  const client = world.client();
  await world.wait(client.put("a", "1"));
  await world.run(200);
  const fresh = await world.wait(client.getStale("a"));
  expect(fresh).toMatchObject({ value: { count: 1 } });
  expect(fresh.ageMs).toBeLessThan(200);
  const [left, ...gone] = world.machines;
  for (const machine of gone) machine.crash("kept");
  await world.run(3000);
  const stale = await world.wait(client.getStale("a"));
  expect(new TextDecoder().decode(stale.value?.value)).toBe("1");
  expect(stale.ageMs).toBeGreaterThan(2000);
  expect(stale.ageMs).toBeLessThan(4000);
  expect(await world.wait(failureOf(client.getStale("a", { maxAgeMs: 1000 })))).toMatchObject({
    code: "ErrStale",
    outcome: "refused",
  });
  expect((await world.wait(client.getStale("missing"))).value).toBeUndefined();
  // After its restart the node has not heard a leader, so the age of its state is unknown.
  left!.crash("kept");
  left!.start();
  await world.run(100);
  expect(await world.wait(client.getStale("a"))).toMatchObject({ ageMs: undefined });
  await world.wait(client.close());
});

test("a call with an argument that is not valid leaves no listener on its signal", async () => {
  const { signal } = new AbortController();
  const listeners = new Set<unknown>();
  const add = signal.addEventListener.bind(signal);
  const remove = signal.removeEventListener.bind(signal);
  signal.addEventListener = (...given: Parameters<typeof add>) => {
    listeners.add(given[1]);
    add(...given);
  };
  signal.removeEventListener = (...given: Parameters<typeof remove>) => {
    listeners.delete(given[1]);
    remove(...given);
  };
  const client = makeKVClient(clientEndsOf([{ host: "127.0.0.1", port: 9 }]));
  for (const call of [client.get(5 as never, { signal }), client.put("a", 5 as never, { signal })])
    await expect(call).rejects.toThrow(TypeError);
  expect(listeners.size).toBe(0);
  await client.close();
});
