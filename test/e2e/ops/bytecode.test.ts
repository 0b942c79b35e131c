import { afterAll, expect, test } from "bun:test";
import { bytecodeBinary, kvraft } from "../../support/processes/binary.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp } from "../../support/processes/processes.ts";

afterAll(cleanUp);

test("the bytecode build serves in one cluster with the binary under test, and each opens the other's directory", async () => {
  await using cluster = new Cluster({ etcd: {} });
  const [first, second] = cluster.servers;
  first.binary = bytecodeBinary;
  for (const server of cluster.servers) server.start();
  await cluster.awaitLeader();
  const put = await kvraft(["-e", cluster.address(0), "put", "a", "1"], { binary: bytecodeBinary });
  expect(put).toMatchObject({ code: 0, stdout: "OK\n" });
  [first.binary, second.binary] = [second.binary, first.binary];
  for (const server of [first, second]) {
    expect(await server.stop()).toBe(0);
    server.start();
    await cluster.awaitEqual();
  }
  const answer = await fetch(`${cluster.etcdUrls[1]}/v3/kv/range`, {
    method: "POST",
    body: JSON.stringify({ key: btoa("a") }),
  });
  expect((await answer.json()).kvs[0].value).toBe(btoa("1"));
});
