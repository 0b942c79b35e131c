import { expect, test } from "bun:test";
import { defaultEtcd, defaultHistory } from "../../../src/config/defaults.ts";
import { parseServerConfig } from "../../../src/config/server-config.ts";
import { workOf } from "../../../src/wire/command-facts.ts";
import { nobody } from "../../../src/wire/command-head.ts";
import type { TxnOperation } from "../../../src/wire/transaction/transaction.ts";
import { isReady, metric } from "../../support/simulated/scrape.ts";
import { World } from "../../support/simulated/world.ts";

const limits = { quotaBytes: 256 * 1024, segmentBytes: 32 * 1024 };
const history = { ...defaultHistory, leastMs: 600 };
const refusal = { outcome: "refused", code: "ErrQuota" };

/** Returns a cluster that has got its quota after the keys k0 to k29, with 300 kB of values. */
async function fullCluster(count: number, firstQuotaBytes = limits.quotaBytes, settings = {}) {
  const world = new World(count, 1, { ...limits, quotaBytes: 0 });
  for (const machine of world.machines) machine.start({ history, ...settings });
  const client = world.client();
  for (let at = 0; at < 30; at++)
    await world.wait(
      client.put(
        `k${at}`,
        Uint8Array.from({ length: 10_000 }, () => world.prng.u32()),
      ),
    );
  const setQuota = (quotaBytes: number) => {
    for (const { server, config } of world.machines)
      server!.reload({ history, limits: { ...config.limits, quotaBytes } });
  };
  await world.run(history.leastMs);
  setQuota(firstQuotaBytes);
  await world.run(3000);
  const errorOf = (call: Promise<unknown>) =>
    world.wait(
      call.then(
        () => undefined,
        (error: unknown) => error,
      ),
    );
  return { world, client, setQuota, errorOf };
}

test("beyond the quota writes are refused, reads and deletes pass, and all members clear by themselves", async () => {
  const { world, client, errorOf } = await fullCluster(3);
  const leader = world.leader!;
  const text = /holds 0\.\dMiB, and its quota is 256KiB; delete keys/;
  expect(await errorOf(client.put("new", "v"))).toMatchObject({
    ...refusal,
    message: expect.stringMatching(text),
  });
  expect(await errorOf(client.increment("n"))).toMatchObject(refusal);
  expect(await world.wait(client.get("new"))).toBeUndefined();
  expect(metric(leader, 'requests_refused_total{status="ErrQuota"}')).toBe(2);
  expect(leader.warnings).toEqual([expect.stringMatching(text)]);
  expect((await world.wait(client.status()))[0]!.problems).toEqual([expect.stringMatching(text)]);
  expect(isReady(leader)).toBe(true);

  // A delete also passes behind a refused write of the same session.
  const [refused] = await world.wait(Promise.allSettled([client.put("new", "v"), client.delete("k0")]));
  expect(refused).toMatchObject({ reason: refusal });
  expect(await world.wait(client.get("k0"))).toBeUndefined();
  await world.wait(client.deleteRange({ prefix: "k1" }));
  await world.run(4000);
  expect(world.machines.map((machine) => metric(machine, "quota_exceeded"))).toEqual([0, 0, 0]);
  await world.wait(client.put("new", "v"));
  expect(await world.wait(client.get("k29"))).toBeDefined();
});

test("a full node does not merge again and again, still refuses after a restart, and takes a higher quota at once", async () => {
  const { world, client, setQuota, errorOf } = await fullCluster(1);
  const machine = world.leader!;
  await world.run(4000);
  const work = () => [metric(machine, "store_merges_total"), metric(machine, "store_flushes_total")];
  const before = work();
  await world.run(3000);
  expect(work()).toEqual(before);
  machine.crash();
  machine.start({ history, limits: { ...machine.config.limits, ...limits } });
  await world.run(100);
  expect(await errorOf(client.put("new", "v"))).toMatchObject(refusal);
  setQuota(4 * limits.quotaBytes);
  await world.run(60);
  await world.wait(client.put("new", "v"));
});

test("a quota that a shorter log can meet costs no history", async () => {
  const { world, client } = await fullCluster(1, 400 * 1024);
  expect(world.leader!.lines).toContain("The data directory is within its quota again");
  expect(await world.wait(client.getRecord("k0", { revision: 2 }))).toBeDefined();
});

test("a put cannot hide from the quota in an inner branch of a transaction", () => {
  const around = (operation: TxnOperation) => ({
    type: "transaction" as const,
    transaction: { continuesAfterFailure: false, comparisons: [], ifTrue: [], ifFalse: [operation] },
  });
  const fields = { key: Uint8Array.of(1), value: Uint8Array.of(2), returnsPrevious: false };
  const needs = (type: "put" | "delete") =>
    workOf({ ...nobody, timeMs: 0, session: undefined, ...around(around({ type, ...fields })) });
  expect([needs("put"), needs("delete")]).toEqual(["data", "deletion"]);
});

test("only the small put with which Kubernetes prepares a compaction passes a quota", () => {
  const put = (key: string, bytes: number) => ({
    type: "put",
    key: Buffer.from(key),
    value: new Uint8Array(bytes),
  });
  const mark = put("compact_rev_key", 32);
  const branches = [
    [[mark], [{ type: "query" }]],
    [[mark], [{ type: "get" }]],
    [[put("compact_rev_key", 33)], []],
    [[put("other", 1)], []],
    [[mark, put("other", 1)], []],
    [[mark], [put("other", 1)]],
  ];
  expect(
    branches.map(([ifTrue, ifFalse]) => workOf({ type: "transaction", transaction: { ifTrue, ifFalse } })),
  ).toEqual([...["compaction", "compaction", "data", "data", "data", "data"]]);
});

test("a quota that the log alone could fill is no valid setting", () => {
  const text = "me: 0\nservers: [{ip: 127.0.0.1, port: 1}]\nlimits: {quotaBytes: 1MiB, segmentBytes: 16MiB}";
  expect(() => parseServerConfig(text, "f.yml")).toThrow(
    /limits.quotaBytes: found 1MiB; wanted at least 32MiB/,
  );
});

test("many waiting puts beyond the quota are not all sent again after each refusal", async () => {
  const { world, client } = await fullCluster(1);
  const puts = Array.from({ length: 200 }, () => client.put("new", "v"));
  const results = await world.wait(Promise.allSettled([...puts, client.delete("k0")]));
  expect(results.pop()!.status).toBe("fulfilled");
  for (const result of results) expect(result).toMatchObject({ reason: refusal });
  expect(metric(world.leader!, 'requests_refused_total{status="ErrQuota"}')).toBeLessThan(3 * puts.length);
});

test("a node keeps its log for absent members while its quota has room for many memtables and segments", async () => {
  const world = new World(1, 1, { memtableBytes: 4096, segmentBytes: 4096 });
  const machine = world.machines[0]!;
  machine.start();
  const client = world.client();
  for (let at = 0; at < 60; at++) await world.wait(client.put(`k${at}`, "v".repeat(3000)));
  await world.run(1000);
  const entries = metric(machine, "log_entries");
  const quotaBytes = Math.ceil(metric(machine, "data_bytes")! / 0.8);
  machine.server!.reload({ history: defaultHistory, limits: { ...machine.config.limits, quotaBytes } });
  await world.run(3000);
  expect(metric(machine, "log_entries")).toBe(entries);
});

test("with etcd.keepHistory, an exceeded quota costs no history", async () => {
  const etcd = { ...defaultEtcd, listen: [{ host: "sim", port: 2379 }], keepHistory: true };
  const { world, client, errorOf } = await fullCluster(1, limits.quotaBytes, { etcd });
  await world.run(10_000);
  expect(await errorOf(client.put("new", "v"))).toMatchObject(refusal);
  expect(await world.wait(client.getRecord("k0", { revision: 2 }))).toBeDefined();
});

const defragment = ({ server }) => new Promise((done) => server.services.requireMember().quota.reclaim(done));

test("a defragmentation shortens the log, but keeps what a follower lacks", async () => {
  const { world, client } = await fullCluster(3, 0);
  const leader = world.leader!;
  const absent = world.machines.find((machine) => machine !== leader)!;
  await absent.stop();
  await world.wait(client.put("new", "v"));
  await world.wait(defragment(leader));
  absent.start();
  await world.run(3000);
  expect([isReady(absent), metric(absent, "snapshots_installed_total")]).toEqual([true, 0]);
  expect(metric(leader, "log_entries")).toBeLessThan(5);
});

test("crashes during defragmentations lose no write", async () => {
  const { world, client } = await fullCluster(1, 0);
  const [machine] = world.machines;
  for (let round = 0; round < 40; round++) {
    await world.wait(client.put("before", `${round}`));
    void defragment(machine);
    await world.run(round ** 2 / 4);
    if (round % 2 === 1) await world.wait(client.put("during", `${round}`));
    machine.crash();
    machine.start();
    expect(await world.wait(client.get(round % 2 === 1 ? "during" : "before"))).toBe(`${round}`);
  }
});

test("a reload turns automatic compaction off, and on again", async () => {
  const { world, client, errorOf } = await fullCluster(1, 2 ** 30);
  const few = { ...history, revisions: 1, ageMs: 1000 };
  const codeWith = async (history) => {
    world.leader.server.reload({ history, limits: {} });
    await world.run(120_000);
    return (await errorOf(client.getRecord("k0", { revision: 2 })))?.code;
  };
  expect(await codeWith({ ...few, automatic: false })).toBeUndefined();
  expect(await codeWith(few)).toBe("ErrCompacted");
});
