// Goal: no client waits in vain at a member that the cluster has left behind, whatever its protocol.
import { afterAll, expect, test } from "bun:test";
import { rmSync } from "node:fs";
import { join } from "node:path";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";
import { canMount, mountTmpfs } from "../../support/processes/tmpfs.ts";
import { hangMs, until } from "../../support/wait.ts";
import { GrpcClient } from "../etcd/clients.ts";
import { startWithHttp } from "../http-cluster.ts";
import { takeAllBlocks, value } from "./filling.ts";

afterAll(cleanUp);

test.if(canMount)(
  "a member with a full disk ends watches and waits for locks, and forwards the rest",
  async () => {
    const disks = [temporaryDirectory(), temporaryDirectory(), mountTmpfs("16m")!];
    await using cluster = new Cluster({ dataDir: (index) => join(disks[index]!, "data"), etcd: {} });
    const url = (await startWithHttp(cluster))[2];
    const client = cluster.client({ timeoutMs: hangMs });
    using etcd = new GrpcClient(cluster.etcdAddress(2));
    const grant = async () => BigInt(`0x${await client.leases.grant({ ttlMs: 3_600_000 })}`);
    await etcd.call("Lock", { name: "job", lease: await grant() });
    const lock = etcd.open("Lock", { name: "job", lease: await grant() });
    lock.stream.end();
    const lease = await client.leases.grant({ ttlMs: 3_600_000 });
    const httpLock = fetch(`${url}/v1/locks/job?lease=${lease}&wait=10m`, { method: "POST" });
    await until("both wait for the lock", async () => (await client.count({ prefix: "job/" })) === 3);
    const watch = await etcd.watch({ key: "news" });
    const events = (await fetch(`${url}/v1/watch?key=news`)).text();
    // This client begins at the member that will be full.
    using native = cluster
      .client({ timeoutMs: hangMs }, cluster.ports.toReversed())
      .watch({ key: "news", from: 2 });
    await native.started;

    await until("the member is left behind", async () => {
      takeAllBlocks(disks[2]!);
      await client.put("large", value);
      const [first, , behind] = await cluster.status();
      return behind!.disk?.isLeftBehind && behind!.lastIndex! + 10 < first!.lastIndex!;
    });
    await client.put("news", "second");
    const stopped = { code: 14, details: "etcdserver: server stopped" };
    expect([await watch.ended, await lock.ended]).toEqual([stopped, stopped]);
    expect(await etcd.open("Watch", { createRequest: { key: "news" } }).ended).toEqual(stopped);
    expect((await native[Symbol.asyncIterator]().next()).value.events[0].valueText).toBe("second");
    expect(await (await httpLock).json()).toMatchObject({
      error: { message: expect.stringContaining("does not catch up") },
    });
    expect(await events).toContain("event: failure");
    // What needs this member's own state fails at once, with the code at which clients try another member.
    for (const [method, request] of [["MemberList", { linearizable: true }], ["LeaseLeases"], ["Snapshot"]])
      await expect(etcd.call(method, request)).rejects.toMatchObject({
        code: 14,
        message: expect.stringContaining("behind its cluster"),
      });
    expect(cluster.logOf(2)).not.toContain("disk quota");
    await etcd.call("Put", { key: "forwarded", value: "yes" });
    expect(await (await fetch(`${url}/v1/kv/forwarded`)).text()).toBe("yes");

    rmSync(join(disks[2]!, "filler"));
    await cluster.awaitEqual();
    await until("the member serves watches again", async () => {
      const again = etcd.open("Watch", { createRequest: { key: "news", startRevision: 2n } });
      await again.until("an answer", () => again.status ?? again.events().length > 0);
      return again.status === undefined;
    });
  },
);
