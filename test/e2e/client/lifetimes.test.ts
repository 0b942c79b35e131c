import { afterAll, beforeAll, expect, test } from "bun:test";
import { join } from "node:path";
import { kvraft } from "../../support/processes/binary.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";

// Goal: leases and times to live survive backups.

const id = "00000000000000a1";
const expires = Date.now() + 86_400_000;
let cluster: Cluster;
let at: string[];

beforeAll(async () => {
  cluster = await Cluster.start({ nodes: 1 });
  at = ["-e", `127.0.0.1:${cluster.ports[0]}`];
  const client = cluster.client();
  await client.leases.grant({ id, ttlMs: 3_600_000 });
  await client.put("held", "1", { lease: id });
  await client.put("timed", "2", { expires });
});

afterAll(async () => {
  await cluster?.[Symbol.asyncDispose]();
  await cleanUp();
});

test("the backups of a running and of a killed server contain leases and times to live", async () => {
  const [online, offline] = [join(temporaryDirectory(), "online"), join(temporaryDirectory(), "offline")];
  expect((await kvraft([...at, "snapshot", "save", online])).code).toBe(0);
  await cluster.kill9(0);
  expect((await kvraft(["doctor", cluster.dataDir(0)])).code).toBe(0);
  expect((await kvraft(["snapshot", "save", offline, "--data-dir", cluster.dataDir(0)])).code).toBe(0);
  for (const backup of [online, offline]) {
    expect((await kvraft(["snapshot", "inspect", backup])).stdout).toContain(
      "leases: 1, keys with a time to live: 1\n",
    );
    await using next = new Cluster({ nodes: 1 });
    expect((await kvraft(["snapshot", "restore", backup, next.servers[0]!.configPath])).code).toBe(0);
    next.servers[0]!.start();
    await next.awaitLeader();
    const client = next.client();
    expect([await client.getRecord("held"), await client.getRecord("timed")]).toMatchObject([
      { lease: id },
      { expires },
    ]);
    await client.leases.revoke(id);
    expect(await client.get("held")).toBeUndefined();
  }
});
