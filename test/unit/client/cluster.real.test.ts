import { afterAll, expect, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { clientEndsOf, getClientEnds, makeKVClient, tryConnect } from "kvraft";
import { ClientCore } from "../../../src/client/client-core.ts";
import { freePort, RealCluster } from "./real-cluster.ts";

// Three real nodes run in this process, on real sockets and disks. The test imports the library as a user does.

const cluster = new RealCluster();
const { addresses, directory, servers } = cluster;
const start = (me: number) => cluster.start(me);
const stop = (me: number) => cluster.stop(me);
const leader = () => cluster.leader();

afterAll(() => cluster.end());

test("a cluster of three servers puts, gets and deletes, and returns bytes and text unchanged", async () => {
  await cluster.startAll();
  const client = makeKVClient(clientEndsOf(addresses));
  await client.put("greeting", "hello");
  expect(await client.get("greeting")).toBe("hello");
  await client.put("greeting", "\ufeffwith a byte order mark");
  expect(await client.get("greeting")).toBe("\ufeffwith a byte order mark");
  const record = await client.getRecord("greeting");
  expect(record).toMatchObject({ created: 2, modified: 3, count: 2 });
  expect(await client.delete("greeting")).toBe(true);
  expect(await client.delete("greeting")).toBe(false);
  expect(await client.get("greeting")).toBeUndefined();
  const bytes = new Uint8Array([0, 255, 128, 0]);
  await client.put(new Uint8Array(0), bytes);
  expect(await client.getBytes("")).toEqual(bytes);
  const states = (await client.status()).map((node) => node.role).sort();
  expect(states).toEqual(["follower", "follower", "leader"]);
  await client.close();
}, 120_000);

test("getClientEnds() reads the client configuration of the example", async () => {
  const path = join(directory, "client.yml");
  const list = addresses.map(({ host, port }) => `  - ip: ${host}\n    port: ${port}\n`).join("");
  writeFileSync(path, `servers:\n${list}`);
  await using client = makeKVClient(getClientEnds(path));
  await client.put("greeting", "hello");
  expect(await client.get("greeting")).toBe("hello");
});

test("a client uses the timeout of its configuration file, unless its options have one", () => {
  const path = join(directory, "timeout.yml");
  writeFileSync(path, "servers: [{ip: 127.0.0.1, port: 1}]\ntimeout: 1m\n");
  const timeoutOf = (options: object) => new ClientCore(getClientEnds(path), options).timeoutMs;
  expect([timeoutOf({}), timeoutOf({ timeoutMs: 45 })]).toEqual([60_000, 45]);
});

test("each write is applied once when the leader stops among them, and no acknowledged write is lost", async () => {
  const client = makeKVClient(clientEndsOf(addresses), { timeoutMs: 60_000 });
  const writes = 600;
  const before = await client.put("first", "1");
  const answers = Array.from({ length: writes }, (_, at) => client.put(`k${at % 50}`, `${at}`));
  await answers[20];
  const old = await leader();
  await stop(old);
  await Promise.all(answers);
  for (let key = 0; key < 50; key++) expect(await client.get(`k${key}`)).toBe(`${writes - 50 + key}`);
  await start(old);
  const revision = await client.put("last", "1");
  expect(revision - before).toBe(writes + 1);
  while (!(await client.status()).every((node) => node.revision === revision)) await sleep(10);
  await client.close();
}, 120_000);

test("tryConnect() returns a connected end, or the reason why there is no connection", async () => {
  const connected = await tryConnect(addresses[servers.keys().next().value!]!);
  if (!connected.ok) throw new Error(connected.text);
  expect(connected.end.isConnected).toBe(true);
  await connected.end.close();

  const port = freePort();
  const refused = await tryConnect({ host: "127.0.0.1", port });
  expect(refused).toMatchObject({ ok: false, reason: "unreachable" });
  expect(refused.ok ? "" : refused.text).toContain(`Cannot reach 127.0.0.1:${port}`);
});
