import { expect, test } from "bun:test";
import { attemptTimeoutMs, clientCloseGraceMs } from "../../../src/client/client-limits.ts";
import { fromUtf8, toUtf8 } from "../../../src/lib/bytes.ts";
import { encodeKeyRecord, endless } from "../../../src/wire/key-record.ts";
import { Call, FakeCluster } from "./fake-cluster.ts";

/** A value that takes about 3 s on the link of `slowCluster`. */
const large = "v".repeat(300_000);

/** Returns a cluster whose first server has a link of about 100 kB/s to the client. */
async function slowCluster(count = 1) {
  const cluster = new FakeCluster(count);
  const server = cluster.servers[0]!;
  server.handle = (request) =>
    request.ok(request.key === "large" && !request.command ? toUtf8(large) : undefined);
  const first = new Call(cluster, cluster.client.put("first", ""));
  await cluster.runUntil(() => first.isSettled);
  server.take();
  const socket = cluster.net.dialled(server.address.port)[0]!;
  socket.pieceBytesMax = socket.peer!.pieceBytesMax = 50;
  return { cluster, server, client: cluster.client, startedMs: cluster.clock.monotonicMs() };
}

test.each([
  ["put", "OK", (client) => client.put("large", large)],
  ["get", large, (client) => client.get("large")],
])("a %s that takes longer than an attempt is sent once", async (_, result, start) => {
  const { cluster, server, client, startedMs } = await slowCluster();
  const call = new Call(cluster, start(client));
  await cluster.runUntil(() => call.isSettled);
  expect(call.message).toBe("");
  expect(call.result === result).toBe(true);
  expect((await call.settledAtMs) - startedMs).toBeGreaterThan(attemptTimeoutMs);
  await cluster.close();
  expect(server.requests.length).toBe(1);
});

test("small writes that wait behind each other are sent once", async () => {
  const { cluster, server, client, startedMs } = await slowCluster();
  const calls = Array.from(
    { length: 250 },
    (_, at) => new Call(cluster, client.put(`k${at}`, "v".repeat(900))),
  );
  await cluster.runUntil(() => calls.every((call) => call.isSettled));
  expect(calls.filter((call) => call.result !== "OK")).toEqual([]);
  expect(cluster.clock.monotonicMs() - startedMs).toBeGreaterThan(attemptTimeoutMs);
  await cluster.close();
  expect(server.requests.length).toBe(250);
});

test("a transfer ends at the call's timeout, and closing does not wait for its rest", async () => {
  const { cluster, client, startedMs } = await slowCluster();
  const call = new Call(cluster, client.put("large", large.repeat(5), { timeoutMs: 2000 }));
  await cluster.runUntil(() => call.isSettled);
  expect(call.result).toBe("unknown/Deadline");
  expect(call.message).toEndWith("while data was still being transferred; allow a longer timeout");
  await cluster.close();
  expect(cluster.clock.monotonicMs() - startedMs).toBeLessThan(2000 + clientCloseGraceMs + 100);
});

test("the replies to later requests do not prolong an attempt", async () => {
  const { cluster, server, client, startedMs } = await slowCluster(2);
  server.handle = (request) => request.key === "stuck" || request.ok(toUtf8("v"));
  cluster.servers[1]!.handle = (request) => request.ok(toUtf8("elsewhere"));
  const stuck = new Call(cluster, client.get("stuck"));
  while (!stuck.isSettled) {
    new Call(cluster, client.get("other"));
    await cluster.run(50);
  }
  expect(stuck.result).toBe("elsewhere");
  expect((await stuck.settledAtMs) - startedMs).toBeLessThan(attemptTimeoutMs + 100);
  await cluster.close();
});

test.each([
  ["get", (client) => client.get("huge")],
  ["getStale", (client) => client.getStale("huge").then(({ value }) => fromUtf8(value.value))],
])("a %s whose reply would come too late asks another server", async (name, start) => {
  const { cluster, server, client } = await slowCluster(2);
  const answerWith = (text) => (request) => {
    const record = { value: toUtf8(text), created: 1, modified: 1, count: 1, ...endless };
    if (name === "get") request.ok(record.value);
    else request.answer((body) => encodeKeyRecord(body, record));
  };
  server.handle = answerWith(large.repeat(3));
  cluster.servers[1]!.handle = answerWith("elsewhere");
  const call = new Call(cluster, start(client));
  await cluster.runUntil(() => call.isSettled);
  expect(call.result).toBe("elsewhere");
  await cluster.close();
});
