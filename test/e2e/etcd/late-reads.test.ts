import { afterAll, expect, test } from "bun:test";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { failureOf, GrpcClient, prefix } from "./clients.ts";

afterAll(cleanUp);

test("a list whose time is over before its turn gets the error that clients retry", async () => {
  await using cluster = await Cluster.start({ nodes: 1, etcd: {} });
  using etcd = new GrpcClient(cluster.etcdAddress(0));
  await etcd.call("Put", { key: "a/1", value: "v".repeat(200_000) });
  // As a mere header, the time limit of 1 ms binds only the server.
  etcd.headers = { "grpc-timeout": "1m" };
  const outcomes = await Promise.all(
    Array.from({ length: 300 }, () => failureOf(etcd.call("Range", prefix("a")))),
  );
  expect(new Set(outcomes.filter((text) => text !== "no error"))).toEqual(
    new Set(["etcdserver: request timed out"]),
  );
});
