import { afterEach, expect, test } from "bun:test";
import { readdirSync } from "node:fs";
import { clientEndsOf, type KVClient } from "../../../src/client/kv-client.ts";
import { toUtf8 } from "../../../src/lib/bytes.ts";
import { method } from "../../../src/rpc/method.ts";
import { encodeRequestHead } from "../../../src/rpc/request.ts";
import { encodeCommand } from "../../../src/wire/command.ts";
import { nobody } from "../../../src/wire/command-head.ts";
import { statusOf } from "../../../src/wire/result-status.ts";
import * as limits from "../../../src/wire/state-limits.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { isThorough } from "../../support/repetitions.ts";
import { until } from "../../support/wait.ts";
import { awaitFollowing, nameSource, startAll } from "../standby/sites.ts";
import { LimitedCluster } from "./cgroups.ts";
import { notFinalized, previousRelease, programOf } from "./release-programs.ts";

// Goal: with the manual's minimum of memory, each limit of the state is served or refused, and the kernel kills nobody.
// Method: a leader, a follower and a standby each get a cgroup of 256 MiB, and a client watches all keys with their
// previous values. The rows that take long run with SLOW=1.

// Together, the data directories of all rows take more than 25 GB.
afterEach(cleanUp);

const timeoutMs = 300_000;
/** This only ends a row that hangs. The row of the sessions needs eight minutes on a core of its own. */
const rowMsMax = 1_800_000;
const mebibyte = 2 ** 20;
const base64 = (text: string): string => Buffer.from(text).toString("base64");
const rangeOf = (prefix: string) => ({ key: base64(`${prefix}/`), range_end: base64(`${prefix}0`) });

interface Keys {
  readonly count: number;
  readonly nameBytes: number;
  readonly valueBytes?: number;
  readonly prefix?: string;
  readonly lease?: string;
  /** So many names in a row differ only at their end. */
  readonly groupSize?: number;
}

function nameOf(number: number, { nameBytes, prefix = "k", groupSize = 1 }: Keys): string {
  const digits = (each: number): string => `${each}`.padStart(7, "0");
  const end = groupSize === 1 ? "" : digits(number);
  return `${prefix}/${digits(Math.floor(number / groupSize))}`.padEnd(nameBytes - end.length, "n") + end;
}

async function fill(client: KVClient, keys: Keys): Promise<void> {
  const { count, nameBytes, valueBytes = 20, lease } = keys;
  const step = Math.max(1, Math.min(2_000, Math.floor(mebibyte / (nameBytes + valueBytes))));
  const value = "v".repeat(valueBytes);
  for (let from = 0; from < count; from += step) {
    const names = Array.from({ length: Math.min(step, count - from) }, (_, at) => nameOf(from + at, keys));
    await client.batch(names.map((key) => ({ type: "put", key, value, ...(lease && { lease }) })));
  }
}

async function inLanes(
  count: number,
  lanes: number,
  run: (number: number) => Promise<unknown>,
): Promise<void> {
  let next = 0;
  const lane = async (): Promise<void> => {
    while (next < count) await run(next++);
  };
  const failure = (await Promise.allSettled(Array.from({ length: lanes }, lane))).find(
    ({ status }) => status === "rejected",
  );
  if (failure !== undefined) throw failure.reason;
}

/** Calls etcd's API, which deletes a range in one revision. */
async function callEtcd(cluster: LimitedCluster, path: string, body: object, index = 0) {
  const response = await fetch(`${cluster.etcdUrls[index]}/v3/${path}`, {
    method: "POST",
    body: JSON.stringify(body),
  });
  return response.json();
}

/** Deletes the keys `k/` in one revision, and returns that. etcd's limit of 7 s may end the call, but not the deletion. */
async function deleteAll(
  cluster: LimitedCluster,
  path = "kv/deleterange",
  body: object = rangeOf("k"),
): Promise<number> {
  const revision = (await cluster.awaitEqual(timeoutMs))[0]!.revision! + 1;
  const { error = "etcdserver: request timed out" } = await callEtcd(cluster, path, body);
  expect(error).toBe("etcdserver: request timed out");
  await cluster.awaitStatus("the deletion", (nodes) => nodes[0]!.revision === revision, timeoutMs);
  return revision;
}

async function started(mebibytes: readonly number[]): Promise<LimitedCluster> {
  const cluster = new LimitedCluster(mebibytes);
  startAll(cluster);
  await cluster.awaitLeader();
  await cluster.awaitEqual();
  return cluster;
}

interface World {
  readonly cluster: LimitedCluster;
  readonly client: KVClient;
  /** Runs `act`, until a watch of the keys `k/` has had this many deletions with their previous values. */
  watching(count: number, act: () => Promise<unknown>): Promise<void>;
}

function row(name: string, isSlow: boolean, run: (world: World) => Promise<void>): void {
  const runRow = async (): Promise<void> => {
    await using cluster = await started([256, 256]);
    await using standby = new LimitedCluster([256]);
    nameSource(standby, cluster);
    startAll(standby);
    await awaitFollowing(standby);
    const client = cluster.client({ timeoutMs });
    const watching = async (count: number, act: () => Promise<unknown>): Promise<void> => {
      const from = (await cluster.awaitEqual(timeoutMs))[0]!.revision! + 1;
      const watch = async (): Promise<void> => {
        let seen = 0;
        for await (const { events } of client.watch({
          prefix: "k/",
          from,
          previous: true,
          types: ["delete", "expired"],
        })) {
          seen += events.filter(({ previous }) => previous !== undefined).length;
          if (seen === count) return;
        }
      };
      await Promise.all([watch(), act()]);
    };
    const kills = (): number[] => [...cluster.kills, ...standby.kills];
    const work = async (): Promise<void> => {
      await run({ cluster, client, watching });
      await cluster.awaitEqual(timeoutMs);
      await awaitFollowing(standby, timeoutMs);
      for (const each of [cluster, standby]) {
        await Promise.all(each.servers.map((_, index) => each.kill9(index)));
        startAll(each);
      }
      await client.put("after", "restart");
      await cluster.awaitEqual(timeoutMs);
      await awaitFollowing(standby, timeoutMs);
    };
    let isDone = false;
    await Promise.race([
      work().finally(() => (isDone = true)),
      until("the end, or a kill", () => isDone || kills().some(Boolean), rowMsMax),
    ]);
    console.log(`${name}: peak ${cluster.measurePeak()} MiB, at the standby ${standby.measurePeak()} MiB`);
    expect(kills()).toEqual([0, 0, 0]);
  };
  test.skipIf(isSlow && !isThorough)(`in 256 MiB: ${name}`, runRow, rowMsMax);
}

for (const [count, nameBytes, isSlow] of [
  [30_000, 4_000, false],
  [200_000, 526, true],
  [limits.scannedKeysMax, 134, true],
  [2_000, 65_536, true],
] as const)
  row(`a deletion of ${count} names of ${nameBytes} bytes`, isSlow, async ({ cluster, client, watching }) => {
    await fill(client, { count, nameBytes });
    await watching(count, () => deleteAll(cluster));
  });

for (const [count, nameBytes, groupSize] of [
  [24_000, 4_000, 24_000],
  [24_000, 4_000, 50],
  [24_000, 4_000, 2],
  [2_000, 64_000, 2_000],
  [2_000, 64_000, 2],
] as const)
  row(
    `a deletion of ${count} names of ${nameBytes} bytes, in groups of ${groupSize} that differ only at their end`,
    true,
    async ({ cluster, client, watching }) => {
      await fill(client, { count, nameBytes, groupSize });
      await watching(count, () => deleteAll(cluster));
    },
  );

for (const [count, nameBytes] of [
  [30_000, 4_000],
  [2_000, 64_000],
] as const)
  row(`${count} versions of a name of ${nameBytes} bytes`, true, async ({ cluster, client }) => {
    const key = "k/".padEnd(nameBytes, "n");
    await inLanes(count, 16, (at) => client.put(key, `${at}`));
    // A defragmentation puts all versions into one file.
    for (const index of [0, 1])
      expect(await callEtcd(cluster, "maintenance/defragment", {}, index)).not.toHaveProperty("error");
  });

row("a transaction of many ranges", true, async ({ cluster, client, watching }) => {
  const prefixes = Array.from({ length: 128 }, (_, at) => `k/${at}`);
  for (const prefix of prefixes) await fill(client, { count: 560, nameBytes: 2_000, prefix });
  const success = prefixes.map((prefix) => ({ request_delete_range: rangeOf(prefix) }));
  await watching(128 * 560, () => deleteAll(cluster, "kv/txn", { success }));
});

row("a deletion that returns 16 MiB of previous values", true, async ({ cluster, client }) => {
  await fill(client, { count: limits.returnedRowsMax, nameBytes: 20, valueBytes: 290 });
  await deleteAll(cluster, "kv/deleterange", { ...rangeOf("k"), prev_kv: true });
});

row("the revocation and the expiry of the largest leases", true, async ({ client, watching }) => {
  for (const [count, nameBytes] of [
    [limits.wideLeaseKeysMax, 200],
    [500, 65_536],
  ] as const) {
    const revoked = await client.leases.grant({ ttlMs: timeoutMs });
    await fill(client, { count, nameBytes, lease: revoked });
    await watching(count, () => client.leases.revoke(revoked));
    const lease = await client.leases.grant({ ttlMs: 15_000 });
    const renewal = setInterval(() => void client.leases.renew(lease).catch(() => {}), 1_000);
    await watching(count, () =>
      fill(client, { count, nameBytes, lease }).finally(() => clearInterval(renewal)),
    );
  }
});

/** A refusal among many writes of one client may show as an unknown outcome, so single writes then get its text. */
async function untilRefused(client: KVClient, load: Promise<void>): Promise<void> {
  const messageOf = (work: Promise<void>): Promise<string> => work.then(String, String);
  expect(await messageOf(load)).toMatch(/unknown|leases and their keys/);
  const attach = async (at: number) => {
    const lease = await client.leases.grant({ ttlMs: 3_600_000 });
    await client.put(`k/last/${at}`.padEnd(60_000, "n"), "", { lease });
  };
  expect(await messageOf(inLanes(100, 1, attach))).toMatch(
    /leases and their keys may take 64.0MiB, because \S+ has 256.0MiB of memory; revoke leases/,
  );
}

row("leases, until they are refused", true, async ({ client }) => {
  await untilRefused(
    client,
    inLanes(limits.leasesMax, 200, () => client.leases.grant({ ttlMs: 3_600_000 })),
  );
});

row("leases with a key each, until they are refused", true, async ({ client }) => {
  const grant = async (at: number) =>
    client.put(`k/${at}`, "", { lease: await client.leases.grant({ ttlMs: 3_600_000 }) });
  await untilRefused(client, inLanes(limits.leasesMax, 200, grant));
});

for (const nameBytes of [20, 4_000])
  row(`leased names of ${nameBytes} bytes, until they are refused`, true, async ({ cluster, client }) => {
    const count = Math.floor((12 * mebibyte) / (nameBytes + limits.attachedOverheadBytes));
    const fillLease = async (at: number) =>
      fill(client, {
        count,
        nameBytes,
        prefix: `k/${at}`,
        lease: await client.leases.grant({ ttlMs: 3_600_000 }),
      });
    await untilRefused(client, inLanes(10, 1, fillLease));
    await deleteAll(cluster);
  });

row("all sessions, with results that nobody acknowledges", true, async ({ cluster }) => {
  const leader = await cluster.awaitLeader();
  const bornMs = (await cluster.status())[leader]!.leaseTimeMs!;
  const [end] = clientEndsOf([{ host: "127.0.0.1", port: cluster.ports[leader]! }]);
  const key = toUtf8("k");
  // All 256 results in each session would take a quarter of an hour. These would take 250 MiB if all were in memory.
  await inLanes(limits.sessionsMax, 32, async (at) => {
    const send = (sequence: number) =>
      end!.call(
        method.put,
        (body) => {
          encodeRequestHead(body, timeoutMs);
          const session = {
            name: `${at}`.padEnd(limits.sessionNameBytesMax, "s"),
            sequence,
            acknowledged: 0,
            bornMs,
          };
          encodeCommand(body, { type: "put", ...nobody, timeMs: 0, session, key, value: key });
        },
        timeoutMs,
      );
    const replies = await Promise.all(Array.from({ length: 64 }, (_, number) => send(number + 1)));
    expect(new Set(replies.map((reply) => reply.ok && statusOf(reply.body[0]!)))).toEqual(new Set(["OK"]));
  });
  await end!.close();
});

row("all users and roles", true, async ({ client }) => {
  await inLanes(limits.rolesMax - 1, 32, (at) => client.roles.add(`r${at}`));
  await inLanes(limits.usersMax, 32, (at) => client.users.add(`u${at}`, null));
  const grant = (at: number) => client.roles.grant(`r${at % 4_000}`, "read", `${at}`.padEnd(500, "p"));
  await expect(inLanes(4_000, 32, grant)).rejects.toThrow(/bytes|MiB/);
});

row("undo and rollback of a large deletion", true, async ({ cluster, client }) => {
  const count = 200_000;
  await fill(client, { count, nameBytes: 526 });
  for (const isUndo of [true, false]) {
    const revision = await deleteAll(cluster);
    const args = isUndo ? ["undo", `${revision}`] : ["rollback", "--prefix", "k/", "--to", `${revision - 1}`];
    expect(await cluster.cli([...args, "--yes", "--timeout", "5m"], { timeoutMs })).toMatchObject({
      code: 0,
    });
    expect(await client.count({ prefix: "k/" })).toBe(count);
  }
});

// The rows with such names take long, so this test looks at the indexes instead of waiting for them to fill the memory.
test("the indexes of 32 MB of names that differ only at their end take less than 3 MiB, also after their deletion", async () => {
  await using cluster = await started([256]);
  const client = cluster.client({ timeoutMs });
  await fill(client, { count: 8_000, nameBytes: 4_000, groupSize: 8_000 });
  await deleteAll(cluster);
  expect(await client.count({ prefix: "k/" })).toBe(0);
  const metrics = await (await fetch(`${cluster.etcdUrls[0]}/metrics`)).text();
  const indexBytes = Number(/^kvraft_memory_bytes\{part="run_indexes"\} (\d+)/m.exec(metrics)?.[1]);
  expect(indexBytes).toBeWithin(1, 3 * mebibyte);
  expect(cluster.kills).toEqual([0]);
});

test("leases follow the member with the least memory, also when its limit changes", async () => {
  await using cluster = await started([2048, 2048]);
  const follower = 1 - (await cluster.awaitLeader());
  const conditions = async () =>
    (await cluster.status()).map((node) => node.conditions?.map(({ code }) => code));
  cluster.setLimit(follower, 256);
  await until("the new limit", () => cluster.logOf(follower).includes("The memory limit has changed"));
  const client = cluster.client({ timeoutMs });
  const attach = async (at: number) =>
    fill(client, {
      count: 500,
      nameBytes: 16_000,
      prefix: `k/${at}`,
      lease: await client.leases.grant({ ttlMs: 3_600_000 }),
    });
  await untilRefused(client, inLanes(17, 4, attach));
  await cluster.awaitEqual();
  expect((await conditions())[follower]).toContain("MemoryLow");
  expect((await conditions())[1 - follower]).not.toContain("MemoryLow");
  // Without a lease, writes go on. They would fill the memtables of 2 GiB.
  await inLanes(16, 16, (at) =>
    fill(client, { count: 20, nameBytes: 20, valueBytes: mebibyte, prefix: `v/${at}` }),
  );
  await cluster.awaitEqual();
  console.log(`After the limit has fallen: peak of the larger member ${cluster.measurePeak()} MiB`);
  expect(cluster.kills).toEqual([0, 0]);
  cluster.setLimit(follower, 1024);
  await until("a lease", () =>
    attach(20).then(
      () => true,
      () => false,
    ),
  );
  expect((await conditions())[follower]).not.toContain("MemoryLow");
});

test("a member that is killed in a large deletion says so, and recovers, also under the previous release", async () => {
  await using cluster = new LimitedCluster([2048, 2048, 2048], {
    limits: { memtableBytes: "1MiB", agreementEntries: 1 },
    settings: notFinalized,
  });
  startAll(cluster);
  const leader = await cluster.awaitLeader();
  const [victim, count] = [(leader + 1) % 3, 20_000];
  const server = cluster.servers[victim]!;
  const [present, previous] = [server.binary, await programOf(previousRelease)];
  const client = cluster.client({ timeoutMs });
  const isNoted = (): boolean => readdirSync(`${cluster.dataDir(victim)}/standby-seed`).includes("work");
  for (const binary of [present, previous]) {
    await fill(client, { count, nameBytes: 1_000 });
    await cluster.awaitEqual(timeoutMs);
    const files = (): number => readdirSync(`${cluster.dataDir(victim)}/store`).length;
    const deletion = callEtcd(cluster, "kv/deleterange", rangeOf("k"), leader);
    // The process runs only for moments, so that it cannot finish the deletion between two looks.
    let filesBefore = Infinity;
    await until("a spill", async () => {
      cluster.resume(victim);
      await Bun.sleep(5);
      cluster.pause(victim);
      if (isNoted()) filesBefore = Math.min(filesBefore, files());
      return isNoted() && files() > filesBefore + 20;
    });
    await cluster.kill9(victim);
    await deletion;
    server.binary = binary;
    cluster.restart(victim);
    await inLanes(10, 1, (at) => client.put("after", `${at}`));
    await cluster.awaitEqual(timeoutMs);
    await using own = cluster.client({ timeoutMs }, [cluster.ports[victim]!]);
    expect((await own.getStale("k/0019999".padEnd(1_000, "n"))).value).toBeUndefined();
  }
  expect(server.log).toMatch(
    /killed while it applied entry \d+, which changes many keys.* has 2(\.0)? ?GiB of memory.*raise the limit/,
  );
  // The members compare their hashes after each entry, and one that differs ends.
  expect(cluster.servers.map(({ isRunning }) => isRunning)).toEqual([true, true, true]);
});
