import { afterAll, expect, test } from "bun:test";
import { Cluster } from "../support/processes/cluster.ts";
import { cleanUp } from "../support/processes/processes.ts";
import { hangMs } from "../support/wait.ts";

// Goal: the built binary works at all, for `make test`. Method: each step waits for its result, whichever server leads.

afterAll(cleanUp);

test("three servers keep a write through kill -9, and serve it to the command and through etcd's API", async () => {
  await using cluster = await Cluster.start({ timings: {}, etcd: {} });
  const cli = (...args: string[]) => cluster.cli(["--timeout", `${hangMs}ms`, ...args]);
  expect(await cli("put", "greeting", "hello")).toMatchObject({ code: 0, stdout: "OK\n" });

  for (const index of cluster.ports.keys()) await cluster.kill9(index);
  for (const index of cluster.ports.keys()) cluster.restart(index);
  await cluster.awaitLeader();
  await cluster.awaitEqual();
  expect(await cli("get", "greeting")).toMatchObject({ code: 0, stdout: "hello\n" });

  // A serializable read needs no leader, and every server has applied the write.
  const body = JSON.stringify({ key: btoa("greeting"), serializable: true });
  const response = await fetch(`${cluster.etcdUrls[0]}/v3/kv/range`, { method: "POST", body });
  expect(await response.json()).toMatchObject({ kvs: [{ value: btoa("hello") }] });
});
