import { expect, test } from "bun:test";
import { HttpWorld } from "./http-world.ts";

// Goal: when members fail, the status of a response says exactly what has happened to the request.

test("increments are applied once, and a stream misses none, while the leader dies", async () => {
  const world = await HttpWorld.start(3);
  const asked = { at: world.follower, body: '{"then":[{"type":"increment","key":"n"}]}' };
  const stream = await world.send("GET /v1/watch?key=n").has("progress");
  const sent = [];
  for (let n = 0; n < 60; n++) {
    sent.push(world.send("POST /v1/txn", asked));
    if (n === 40) world.leader!.crash();
    await world.run(1);
  }
  const sums: number[] = [];
  for (const each of sent) sums.push(Number((await each.end()).json.results[0].value));
  expect(sums.sort((a, b) => a - b)).toEqual(sent.map((_, n) => n + 1));
  await world.run(100);
  expect(stream.events.map(({ value }) => Number(value))).toEqual(sums);
});

test("a new leader does not claim that a member from which it has never heard lacks the whole log", async () => {
  const world = await HttpWorld.start(3);
  world.leader!.crash();
  await world.skip(3);
  const at = world.leader!;
  const { members } = (await world.ask("GET /v1/members", { at })).json;
  expect(members.map(({ lag }: { lag?: number }) => lag).sort()).toEqual([0, 0, undefined]);
  const { body } = await world.ask("GET /metrics", { at });
  expect(body.match(/^kvraft_peer_lag_entries.*/gm)).toEqual([expect.stringMatching(/ 0$/)]);
});

test("without a majority: 504 for a proposed write, 503 for the rest, and streams end", async () => {
  const world = await HttpWorld.start(3);
  const at = world.leader!;
  expect((await world.ask("GET /readyz", { at })).body).toBe("ok\n");
  const stream = await world.send("GET /v1/watch", { at }).has("progress");
  for (const machine of world.machines) machine.mute(machine !== at);
  const proposed = world.send("PUT /v1/kv/proposed", { at });
  await world.skip(2.9);
  const ready = await world.ask("GET /readyz?verbose", { at });
  expect([ready.status, ready.body]).toEqual([
    503,
    expect.stringContaining("[+]member ok\n[-]leader failed: "),
  ]);
  expect([
    await world.statusOf("GET /livez", { at }),
    await world.statusOf("GET /readyz/member", { at }),
  ]).toEqual([200, 200]);
  const [late, read, status] = ["PUT /v1/kv/late", "GET /v1/kv/a", "GET /v1/status"].map((line) =>
    world.send(line, { at }),
  );
  await world.skip(6);
  expect([proposed.status, proposed.json.error.outcome]).toEqual([504, "unknown"]);
  expect([late!.status, late!.header("Retry-After"), read!.status]).toEqual([503, "1", 503]);
  expect(read!.json.error.message).toStartWith("Cannot read: ");
  expect(status!.body.match(/"reachable":false/g)).toHaveLength(2);
  expect((await stream.end()).received).toContain('event: failure\ndata: {"error":{"code":"Unreachable"');
  for (const machine of world.machines) machine.mute(false);
  expect(await world.statusOf("GET /v1/kv/proposed", { at })).toBe(200);
  expect(await world.statusOf("PUT /v1/kv/late", { at })).toBe(201);
});

test("a server without a cluster is live and not ready, and serves keys when the cluster has formed", async () => {
  const world = new HttpWorld(2);
  const at = world.machines[0]!;
  world.serve(at);
  expect([await world.statusOf("GET /livez"), await world.statusOf("GET /readyz")]).toEqual([200, 503]);
  expect([await world.statusOf("OPTIONS /livez"), await world.statusOf("OPTIONS /readyz")]).toEqual([
    200, 503,
  ]);
  expect((await world.ask("GET /v1/status")).json.nodes).toMatchObject([{ role: "waiting" }]);
  const put = world.send("PUT /v1/kv/a");
  world.serve(world.machines[1]!);
  expect((await put.end()).status).toBe(201);
});

test("a server that stops answers the requests under way, and ends its streams in order", async () => {
  const world = await HttpWorld.start(3);
  const at = world.follower;
  const stream = await world.send("GET /v1/watch").has("progress");
  for (const machine of world.machines) machine.isDiskHung = machine !== at;
  const put = world.send("PUT /v1/kv/a");
  await world.run(50);
  await at.stop();
  expect((await put.end()).status).toBe(504);
  expect((await stream.end()).received).toMatch(/event: failure\n.*stopping.*\n\n\r\n0\r\n\r\n$/);
});

test("the bodies of clients that have left count until the cluster answers", async () => {
  const world = await HttpWorld.start(1, {}, { valueBytes: 100_000, clientBytes: 300_000 });
  world.follower.isDiskHung = true;
  const left = world.send("PUT /v1/kv/a", { body: "x".repeat(80_000) });
  await world.run(100);
  left.socket!.terminate();
  expect((await world.ask("PUT /v1/kv/b", { body: "x" })).json.error.message).toContain("80000 bytes wait");
  world.follower.isDiskHung = false;
  await world.run(100);
  expect(await world.statusOf("PUT /v1/kv/b", { body: "x" })).toBe(201);
});

test("beyond the quota, a put gets 507 and a delete passes", async () => {
  const world = await HttpWorld.start(1);
  await world.ask("PUT /v1/kv/a");
  const { server, config } = world.follower;
  server!.reload({ ...config, limits: { ...config.limits, quotaBytes: 1 } });
  await world.skip(3);
  expect([await world.statusOf("PUT /v1/kv/b"), await world.statusOf("DELETE /v1/kv/a")]).toEqual([507, 200]);
});

test("the metrics count a request once, by its own kind, with all the time that it has waited for a leader", async () => {
  const world = await HttpWorld.start(3);
  const at = world.follower;
  for (const line of ["PUT /v1/kv/a", "GET /v1/kv/a", "DELETE /v1/kv/a"]) await world.ask(line, { at });
  for (const machine of world.machines) if (machine !== at) machine.crash();
  await world.run(1500);
  expect(await world.statusOf("PUT /v1/kv/a", { at })).toBe(503);
  const { body } = await world.ask("GET /metrics", { at });
  const value = (name: string) => Number(body.split(`\nkvraft_${name} `)[1]!.split("\n")[0]);
  const ofKind = (part: string, kind: string) =>
    value(`request_duration_seconds_${part}{protocol="http",kind="${kind}"}`);
  expect(["put", "get", "delete", "transaction"].map((kind) => ofKind("count", kind))).toEqual([2, 1, 1, 0]);
  expect(ofKind("sum", "put")).toBeGreaterThan(4);
  expect(value("proposals_failed_total")).toBe(1);
});

test("a transaction whose reply is lost with the leader still gets its large result", async () => {
  const world = await HttpWorld.start(3);
  const [at, leader] = [world.follower, world.leader!];
  const { revision } = (await world.ask("PUT /v1/kv/task", { body: "x".repeat(2048) })).json;
  const other = world.machines.find((machine) => machine !== at && machine !== leader)!;
  // The entry reaches both followers, but the leader hears of it from neither.
  for (const machine of [at, other]) machine.isDiskHung = true;
  const body =
    '{"if":[{"type":"missing","key":"task"}],"then":[{"type":"delete","key":"task"}],"else":[{"type":"get","key":"task"}]}';
  const sent = world.send("POST /v1/txn", { at, body });
  await world.run(30);
  leader.crash();
  for (const machine of [at, other]) machine.isDiskHung = false;
  await sent.end();
  expect([sent.status, sent.json]).toMatchObject([
    200,
    { branch: "else", revision, results: [{ value: "x".repeat(2048) }] },
  ]);
});
