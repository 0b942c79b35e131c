import { afterAll, describe, expect, test } from "bun:test";
import { randomBytes } from "node:crypto";
import { mkdirSync, rmSync, statfsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { KVClient } from "../../../src/client/kv-client.ts";
import { Cluster, steadyTimings } from "../../support/processes/cluster.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";
import { canMount, mountTmpfs, resizeTmpfs } from "../../support/processes/tmpfs.ts";
import { hangMs, until } from "../../support/wait.ts";
import { failureOf, GrpcClient } from "../etcd/clients.ts";
import { fill, takeAllBlocks, untilItWrites, value } from "./filling.ts";

// Clients or other programs fill real disks. No server ends, and writes resume when there is space again.

afterAll(cleanUp);

const isSlow = process.env["SLOW"] === "1";
const mebibyte = 1024 * 1024;

async function expectKeys(client: KVClient, keys: readonly string[]): Promise<void> {
  const found = await Array.fromAsync(client.scan({ prefix: "k/" }), ({ keyText }) => keyText);
  expect(found).toEqual(expect.arrayContaining([...keys]));
}

async function conditionOf(cluster: Cluster, index: number, code: string): Promise<string | undefined> {
  const nodes = await cluster.status();
  return nodes[index]!.conditions?.find((each) => each.code === code)?.message;
}

function takeAllInodes(disk: string): void {
  Bun.spawnSync(["mount", "-o", "remount,nr_inodes=200", disk]);
  mkdirSync(join(disk, "filler"));
  for (let number = 0; statfsSync(disk).ffree > 0; number++)
    try {
      writeFileSync(join(disk, "filler", String(number)), "");
    } catch (error) {
      // The server has taken the last one.
      expect(error.code).toBe("ENOSPC");
    }
}

function expectAllRun(cluster: Cluster): void {
  expect(cluster.servers.map(({ isRunning }) => isRunning)).not.toContain(false);
}

describe.if(canMount)("on small disks", () => {
  test("three members fill their disks again and again, with backups on, and a deletion frees them", async () => {
    const megabytes = isSlow ? 64 : 24;
    const disks = [0, 1, 2].map(() => mountTmpfs(`${megabytes}m`)!);
    const backup = { to: temporaryDirectory(), every: "2s", keep: 1, continuous: "200ms" };
    await using cluster = await Cluster.start({ dataDir: (index) => join(disks[index]!, "data"), backup });
    const client = cluster.client({ timeoutMs: hangMs });
    const lease = await client.leases.grant({ ttlMs: 3_600_000 });
    const tellsWhatHoldsTheSpace = async () =>
      /(is|nearly) full.*: .* free, .* reserved for deletions and compaction; store /.test(
        (await cluster.cli(["status"])).stdout.replace(/\s+/g, " "),
      );
    for (let round = 0; round < (isSlow ? 10 : 2); round++) {
      const keys = await fill(client, 0.6 * megabytes * mebibyte, tellsWhatHoldsTheSpace);
      await cluster.awaitEqual();
      await expectKeys(client, keys);
      await client.leases.renew(lease);
      await client.deleteRange({ prefix: "k/" });
      await client.compact();
      await untilItWrites(client);
      expectAllRun(cluster);
    }
  }, 600_000);

  test("a full follower that has missed a deletion frees its space before it takes the writes behind it", async () => {
    const disks = [0, 1, 2].map(() => mountTmpfs("16m")!);
    await using cluster = await Cluster.start({ dataDir: (index) => join(disks[index]!, "data") });
    const client = cluster.client({ timeoutMs: hangMs });
    await fill(client, 9 * mebibyte);
    await cluster.awaitEqual();
    // A full member defragments after a compaction. The samples of the one run that remains will not show its garbage.
    await client.compact();
    const storeSizes = async () => (await cluster.status()).map(({ disk }) => disk?.storeBytes).join();
    await until("the merges have ended", async () => {
      const before = await storeSizes();
      await Bun.sleep(4_000);
      return before === (await storeSizes());
    });
    const follower = ((await cluster.awaitLeader()) + 1) % 3;
    await cluster.stop(follower);
    await client.deleteRange({ prefix: "k/" });
    await client.compact();
    for (let bytes = 0; bytes < 4 * mebibyte; bytes += value.length)
      await untilItWrites(client, `again/${bytes}`);
    cluster.restart(follower);
    // It waits for merges, which have a low priority.
    await cluster.awaitEqual(3 * hangMs);
    expectAllRun(cluster);
  }, 600_000);

  test("five voters and a learner fill their disks, stay in step, and all free them", async () => {
    const disks = Array.from({ length: 6 }, (_, index) => mountTmpfs(`${16_384 - 128 * index}k`)!);
    await using cluster = await Cluster.start({ nodes: 5, dataDir: (index) => join(disks[index]!, "data") });
    cluster.join(cluster.add(), 0);
    await cluster.awaitEqual();
    const client = cluster.client({ timeoutMs: hangMs });
    await expectKeys(client, await fill(client, 9 * mebibyte));
    await client.deleteRange({ prefix: "k/" });
    await client.compact();
    // No member has space for these beside the deleted keys.
    for (let bytes = 0; bytes < 8 * mebibyte; bytes += value.length)
      await untilItWrites(client, `again/${bytes}`);
    await cluster.awaitEqual();
    expectAllRun(cluster);
  }, 600_000);

  test("a lease that ends after all the deletions that fit still leaves a way out", async () => {
    const disk = mountTmpfs("16m")!;
    await using cluster = await Cluster.start({ nodes: 1, dataDir: () => join(disk, "data") });
    const client = cluster.client({ timeoutMs: hangMs });
    const lease = await client.leases.grant({ ttlMs: 3_600_000 });
    const nameOf = (directory: string, group: number) =>
      `${directory}/${group}/${randomBytes(100).toString("hex")}`;
    const putGroup = (group: number) =>
      Promise.all(
        Array.from({ length: 100 }, (_, at) =>
          client.put(
            nameOf(at % 5 === 0 ? "leased" : "k", group),
            "v".repeat(300),
            at % 5 === 0 ? { lease } : {},
          ),
        ),
      );
    const isRefused = (call: Promise<unknown>) =>
      call.then(
        () => false,
        (error) => void expect(error.code).toBe("ErrQuota") ?? true,
      );
    let [groups, deleted] = [0, 0];
    while (!(await isRefused(putGroup(groups))) || groups < 50) groups++;
    while (!(await isRefused(client.deleteRange({ prefix: `k/${deleted}/` })))) deleted++;
    expect(deleted).toBeWithin(1, groups);
    await client.leases.revoke(lease);
    await client.compact();
    await untilItWrites(client);
  });

  test("a disk that is full of the longest names takes writes after they are deleted", async () => {
    const disk = mountTmpfs("16m")!;
    await using cluster = await Cluster.start({ nodes: 1, dataDir: () => join(disk, "data") });
    const client = cluster.client({ timeoutMs: hangMs });
    const succeeds = (call: Promise<unknown>) =>
      call.then(
        () => true,
        (error) => void expect(error.code).toBe("ErrQuota"),
      );
    const names: string[] = [];
    const nameOf = () => `k/${100 + names.length}/${randomBytes(32_000).toString("hex")}`;
    await until("the disk is full", async () => {
      for (let name = nameOf(); await succeeds(client.put(name, "v")); name = nameOf()) names.push(name);
      return names.length >= 16;
    });
    for (const name of names)
      await until("a name is deleted", async () => {
        await succeeds(client.compact());
        return succeeds(client.delete(name));
      });
    await client.compact();
    await untilItWrites(client);
  });

  test.each([
    [
      "its quota",
      "256m",
      { quotaBytes: "8MiB", segmentBytes: "1MiB", memtableBytes: "1MiB", valueBytes: "128KiB" },
    ],
    ["a full disk", "16m", {}],
  ])("at %s, Kubernetes may record the revision that it will compact", async (_, size, limits) => {
    const disk = mountTmpfs(size)!;
    const etcd = { requestBytes: "128KiB" };
    await using cluster = await Cluster.start({ nodes: 1, dataDir: () => join(disk, "data"), limits, etcd });
    using grpc = new GrpcClient(cluster.etcdAddress(0));
    const record = (key, value) =>
      grpc.call("Txn", {
        compare: [{ key, target: 0, version: 0n }],
        success: [{ requestPut: { key, value } }],
        failure: [{ requestRange: { key } }],
      });
    const client = cluster.client({ timeoutMs: hangMs });
    await fill(client, 6 * mebibyte, async () =>
      (await failureOf(record("other", "12345"))).includes("space exceeded"),
    );
    expect(await record("compact_rev_key", "12345")).toMatchObject({ succeeded: true });
  });

  test.each(["ttl", "lease"])(
    "a disk that is full of long keys with a %s takes writes after they end",
    async (kind) => {
      const disk = mountTmpfs("16m")!;
      await using cluster = new Cluster({ nodes: 1, dataDir: () => join(disk, "data") });
      const clock = join(cluster.directory, "clock");
      writeFileSync(clock, "0");
      cluster.servers[0]!.environment = { KVRAFT_TEST_CLOCK: clock };
      cluster.restart(0);
      const client = cluster.client({ timeoutMs: hangMs });
      const lease = await client.leases.grant({ ttlMs: 3_600_000 });
      const options = kind === "ttl" ? { ttlMs: 3_600_000 } : { lease };
      const put = () => client.put(`k/${randomBytes(150).toString("hex")}`, "v", options);
      await until("the disk is full", async () => {
        const outcomes = await Promise.allSettled(Array.from({ length: 200 }, put));
        return outcomes.some(({ reason }) => reason?.code === "ErrQuota");
      });
      if (kind === "lease") await client.leases.revoke(lease);
      else {
        await cluster.stop(0);
        writeFileSync(clock, "7200000");
        cluster.restart(0);
      }
      await until("all keys have ended", async () => (await client.count({ prefix: "k/" })) === 0);
      await until("most of the disk is free again", async () => {
        await client.compact().catch(() => {});
        return (await cluster.status())[0]!.disk!.storeBytes < 2 * mebibyte;
      });
      await untilItWrites(client);
    },
  );

  test("the log that a leader keeps for a voter with a full disk gives way to the quota", async () => {
    const disks = [0, 1, 2].map((index) => (index === 2 ? mountTmpfs("32m")! : temporaryDirectory()));
    const limits = { quotaBytes: "12MiB", segmentBytes: "1MiB", memtableBytes: "1MiB", valueBytes: "128KiB" };
    await using cluster = await Cluster.start({ dataDir: (index) => join(disks[index]!, "data"), limits });
    const client = cluster.client({ timeoutMs: hangMs });
    for (let number = 0; number < 30; number++) await client.put(`k/${number}`, value);
    await cluster.awaitEqual();
    // The member frees space by compacting its log, so one fill may leave it full for only a moment.
    await until("member 2 is left behind", async () => {
      takeAllBlocks(disks[2]!);
      return (await cluster.status())[2]!.disk?.isLeftBehind;
    });
    await until("the others have dropped the entries that member 2 lacks", async () => {
      for (let number = 0; number < 10; number++) await untilItWrites(client);
      await client.compact().catch(() => {});
      const [first, second, behind] = await cluster.status();
      return Math.min(first!.firstIndex!, second!.firstIndex!) > behind!.lastIndex! + 1;
    });
    await untilItWrites(client);
  });

  test("a server that has filled its disk starts again after a kill, and takes writes on a larger disk", async () => {
    const disk = mountTmpfs("16m")!;
    await using cluster = await Cluster.start({ nodes: 1, dataDir: () => join(disk, "data") });
    const client = cluster.client({ timeoutMs: hangMs });
    const keys = await fill(client, 10 * mebibyte);
    for (let start = 0; start < 2; start++) {
      await cluster.kill9(0);
      cluster.restart(0);
      await cluster.awaitLeader();
    }
    await expectKeys(client, keys);
    expect(resizeTmpfs(disk, "64m")).toBe(true);
    await untilItWrites(client);
    await until("the server is healthy", async () => (await cluster.status())[0]!.conditions?.length === 0);
  });

  test.each([
    ["block", takeAllBlocks, /free, .* other files/],
    ["inode", takeAllInodes, /no free inodes/],
  ])(
    "when another program takes the last %s of the leader, the others go on, and it catches up",
    async (_, take, why) => {
      const disks = [0, 1, 2].map(() => mountTmpfs("64m")!);
      await using cluster = await Cluster.start({
        dataDir: (index) => join(disks[index]!, "data"),
        timings: steadyTimings,
      });
      const client = cluster.client({ timeoutMs: hangMs });
      const victim = await cluster.awaitLeader();
      // Just after the formation, the leader may still wait to redial a follower, and then knows no quorum with space.
      await until("the leader is connected to both followers", () =>
        cluster.ports.every(
          (_, index) =>
            index === victim || cluster.logOf(victim).includes(`connected to ${cluster.address(index)}`),
        ),
      );
      take(disks[victim]!);
      // A quorum has space, so not even the first of these writes is refused.
      for (let number = 0; number < 10; number++) await client.put("first", value);
      const isLeftBehind = async () =>
        (await conditionOf(cluster, victim, "DiskFull"))?.includes("goes on without");
      await until("the member is left behind", async () => (await isLeftBehind()) === true);
      expect(await conditionOf(cluster, victim, "DiskFull")).toMatch(why);
      await untilItWrites(client);
      const keys = Array.from({ length: 40 }, (_, number) => `k/${number}`);
      for (const key of keys) await client.put(key, value);
      expect(await cluster.awaitLeader()).not.toBe(victim);
      rmSync(join(disks[victim]!, "filler"), { recursive: true });
      await cluster.awaitEqual();
      await expectKeys(client, keys);
      expectAllRun(cluster);
    },
  );

  test("a server starts on a disk that another program has filled, says why it cannot write, and goes on", async () => {
    const disk = mountTmpfs("32m")!;
    await using cluster = await Cluster.start({ nodes: 1, dataDir: () => join(disk, "data") });
    const client = cluster.client({ timeoutMs: hangMs });
    await client.put("k/kept", "safe");
    await cluster.kill9(0);
    takeAllBlocks(disk);
    cluster.restart(0);
    await cluster.awaitLeader();
    expect(await client.get("k/kept")).toBe("safe");
    await expect(client.put("k/new", randomBytes(500_000))).rejects.toThrow(
      /disk .* is full|disk has no space/,
    );
    expect(await conditionOf(cluster, 0, "DiskLow")).toContain("other files");
    rmSync(join(disk, "filler"));
    await untilItWrites(client);
    expectAllRun(cluster);
  });

  test("a paused snapshot gives way when the files that it keeps would fill the disk", async () => {
    const disk = mountTmpfs("32m")!;
    await using cluster = await Cluster.start({ nodes: 1, dataDir: () => join(disk, "data") });
    const client = cluster.client({ timeoutMs: hangMs });
    await fill(client, 20 * mebibyte);
    const snapshot = await client.snapshot();
    await client.deleteRange({ prefix: "k/" });
    await client.compact();
    await fill(client, 20 * mebibyte);
    await expect(Array.fromAsync(snapshot)).rejects.toThrow("nearly full");
    expectAllRun(cluster);
  });
});
