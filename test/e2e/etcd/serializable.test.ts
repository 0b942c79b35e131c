import { afterAll, expect, test } from "bun:test";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { GrpcClient, prefix } from "./clients.ts";

afterAll(cleanUp);

test("a Txn needs no quorum if all its ranges are serializable", async () => {
  await using cluster = await Cluster.start({ etcd: {} });
  using client = new GrpcClient(cluster.etcdAddress(0));
  await client.call("Put", { key: "k/1", value: "1" });
  await client.call("Range", { key: "k/1" });
  for (const index of [1, 2]) await cluster.kill9(index);
  const success = [{ key: "k/1" }, prefix("k")].map((range) => ({
    requestRange: { ...range, serializable: true },
  }));
  const mixed = client.open("Txn", { success, failure: [{ requestRange: { key: "k/1" } }] });
  mixed.stream.end();
  const { responses } = await client.call("Txn", { compare: [{ key: "k/1", version: 1n }], success });
  expect(responses.map(({ responseRange }) => responseRange.count)).toEqual([1n, 1n]);
  expect((await mixed.ended).details).toBe("etcdserver: request timed out");
});
