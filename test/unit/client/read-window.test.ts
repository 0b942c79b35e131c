import { expect, test } from "bun:test";
import { readsInFlightMax } from "../../../src/client/client-limits.ts";
import { toUtf8 } from "../../../src/lib/bytes.ts";
import { Call, FakeCluster, type Request } from "./fake-cluster.ts";

const answer = (request: Request) => request.ok(toUtf8(`of ${request.key}`));
const gets = (cluster: FakeCluster, count: number) =>
  Array.from({ length: count }, (_, at) => new Call(cluster, cluster.client.get(`k${at}`)));

test("the number of reads in flight is limited, and each read gets its own value", async () => {
  const cluster = new FakeCluster(1, { timeoutMs: 60_000 });
  const [server] = cluster.servers;
  const calls = gets(cluster, 3 * readsInFlightMax + 3);
  await cluster.run(50);
  expect(server!.requests).toHaveLength(readsInFlightMax);
  server!.handle = answer;
  for (const request of server!.requests) answer(request);
  await cluster.runUntil(() => calls.every((call) => call.isSettled));
  expect(calls.map(({ result }) => result)).toEqual(calls.map((_, at) => `of k${at}`));
  expect(server!.requests.map(({ key }) => key)).toEqual(calls.map((_, at) => `k${at}`));
  await cluster.close();
});

test("a read that was never sent before its deadline is not-done, and the error says why", async () => {
  const cluster = new FakeCluster(1, { timeoutMs: 300 });
  const calls = gets(cluster, readsInFlightMax + 2);
  await cluster.run(400);
  expect(calls.map(({ result }) => result)).toEqual(calls.map(() => "not-done/Deadline"));
  expect(calls[0]!.message).toContain("did not answer within");
  expect(calls.at(-1)!.message).toBe(
    `Cannot get: the read was never sent, because ${readsInFlightMax} other reads were in flight until its deadline`,
  );
  await cluster.close();
});

test("closing the client ends all reads at once, those in flight and those that wait", async () => {
  const cluster = new FakeCluster(1, { timeoutMs: 60_000 });
  const calls = gets(cluster, readsInFlightMax + 2);
  await cluster.run(20);
  await cluster.close();
  await cluster.run(1);
  expect(calls.map(({ result }) => result)).toEqual(calls.map(() => "not-done/Closed"));
  const late = new Call(cluster, cluster.client.get("late"));
  await cluster.run(1);
  expect(late.result).toBe("not-done/Closed");
});

test("a read fails at once while the client is closing, although the window is still full", async () => {
  const cluster = new FakeCluster(1, { timeoutMs: 60_000 });
  gets(cluster, readsInFlightMax);
  await cluster.run(20);
  const closing = cluster.client.close();
  const late = new Call(cluster, cluster.client.get("late"));
  // The simulated clock stands still, so the connection has not closed yet.
  await new Promise((resolve) => setImmediate(resolve));
  expect(late.result).toBe("not-done/Closed");
  await cluster.run(20);
  await closing;
});

test("closing the client ends 30,000 waiting reads without an overflow of the stack", async () => {
  const cluster = new FakeCluster(1, { timeoutMs: 60_000 });
  const [server] = cluster.servers;
  server!.handle = (request) => request.refuse("ErrWrongLeader");
  const calls = gets(cluster, 30_000);
  await cluster.run(100);
  await cluster.close();
  await cluster.run(20);
  expect(new Set(calls.map(({ result }) => result))).toEqual(new Set(["not-done/Closed"]));
  const late = gets(cluster, 30_000);
  await cluster.run(20);
  expect(new Set(late.map(({ result }) => result))).toEqual(new Set(["not-done/Closed"]));
});

test("a small value does not keep its large chunk of input in memory", async () => {
  const cluster = new FakeCluster(1);
  const [server] = cluster.servers;
  const sizes: Record<string, number> = { small: 10, large: 60_000 };
  const values = new Map<string, Uint8Array>();
  const reads = ["small", "large", "small", "large"].map((key) =>
    cluster.client.getBytes(key).then((value) => values.set(key, value!)),
  );
  await cluster.runUntil(() => server!.requests.length === reads.length);
  for (const request of server!.requests) request.ok(new Uint8Array(sizes[request.key]!));
  await cluster.runUntil(() => values.size === 2);
  await cluster.run(20);
  expect(values.get("large")!.length).toBe(60_000);
  expect([values.get("small")!.length, values.get("small")!.buffer.byteLength]).toEqual([10, 10]);
  await cluster.close();
});
