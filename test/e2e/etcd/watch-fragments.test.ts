import { afterAll, expect, test } from "bun:test";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";
import { GrpcClient, prefix } from "./clients.ts";

// Goal: no response comes between the fragments of a revision, because etcd's Go client would drop it.

afterAll(cleanUp);

test("the watches of a stream take turns with revisions that together exceed the client's memory", async () => {
  await using cluster = await Cluster.start({ nodes: 1, etcd: {}, limits: { clientBytes: "9MiB" } });
  using client = new GrpcClient(cluster.etcdAddress(0));
  for (let at = 0; at < 60; at++) await client.call("Put", { key: `big/${at}`, value: "v".repeat(100_000) });
  const large = { ...prefix("big"), prevKv: true, fragment: true };
  const call = await client.watch(large);
  for (const createRequest of [large, { key: "big/1" }, large]) call.stream.write({ createRequest });
  await call.response(3);
  await client.call("DeleteRange", prefix("big"));
  await client.call("Put", { key: "big/1", value: "after" });
  const { responses } = call;
  const eventsOf = (id) => responses.flatMap(({ watchId, events }) => (Number(watchId) === id ? events : []));
  const ids = [0, 1, 2, 3];
  await until("all have the put", () => ids.every((id) => `${eventsOf(id).at(-1)?.kv.value}` === "after"));
  expect(ids.map((id) => eventsOf(id).length)).toEqual([61, 61, 2, 61]);
  expect(responses.some(({ fragment }) => fragment)).toBe(true);
  for (const [at, { fragment, watchId }] of responses.entries())
    if (fragment) expect(responses[at + 1].watchId).toBe(watchId);
});

test("Go's user agent, which is all that grpc-proxy sends, gets an oversized revision in fragments", async () => {
  await using cluster = await Cluster.start({ nodes: 1, etcd: {}, limits: { clientBytes: "9MiB" } });
  using client = new GrpcClient(cluster.etcdAddress(0), { "grpc.primary_user_agent": "grpc-go/1.75.0" });
  for (let at = 0; at < 60; at++) await client.call("Put", { key: `big/${at}`, value: "v".repeat(100_000) });
  const call = await client.watch({ ...prefix("big"), prevKv: true });
  await client.call("DeleteRange", prefix("big"));
  await call.until("the revision or an error", () => call.events().length === 60 || call.status);
  expect(call.events()).toHaveLength(60);
});

test("Go's watches get fragments of a revision that is too large only for all of them together", async () => {
  await using cluster = await Cluster.start({ nodes: 1, etcd: {}, limits: { clientBytes: "64MiB" } });
  using client = new GrpcClient(cluster.etcdAddress(0), { "grpc.primary_user_agent": "grpc-go/1.75.0" });
  for (let at = 0; at < 20; at++) await client.call("Put", { key: `big/${at}`, value: "v".repeat(900_000) });
  const createRequest = { ...prefix("big"), prevKv: true };
  const call = await client.watch(createRequest);
  for (let id = 1; id < 5; id++) call.stream.write({ createRequest });
  await call.response(4);
  await client.call("DeleteRange", prefix("big"));
  await call.until("the revision or an error", () => call.events().length === 5 * 20 || call.status);
  expect(call.events()).toHaveLength(5 * 20);
});
