// Goal: the rollbacks that rollback-chaos.landing.long.test.ts does not make: by kubeadm, after a migration from etcd, and with a change
// of the members.
import { afterAll, describe, expect, test } from "bun:test";
import { existsSync, readdirSync } from "node:fs";
import { $ } from "bun";
import { version } from "../../../../package.json";
import { binary } from "../../../support/processes/binary.ts";
import { Cluster } from "../../../support/processes/cluster.ts";
import { cleanUp, temporaryDirectory } from "../../../support/processes/processes.ts";
import { until } from "../../../support/wait.ts";
import { planMembers } from "../../etcd/as-etcd.ts";
import { clientOf, directoryOf, refusalOf, serve, whileServing } from "../../recovery/members.ts";
import { patient, recordsOf } from "../../standby/sites.ts";
import { floorRelease, notFinalized, programOf, underRelease } from "../release-programs.ts";
import { RealEtcd } from "../standby/real-etcd.ts";
import { EtcdStandby, quick, recordAt } from "../standby/standbys.ts";

afterAll(cleanUp);

const small = {
  KVRAFT_LIMITS_MEMTABLEBYTES: "256KiB",
  KVRAFT_LIMITS_SEGMENTBYTES: "256KiB",
  KVRAFT_LIMITS_VALUEBYTES: "64KiB",
  KVRAFT_ETCD_REQUESTBYTES: "64KiB",
  KVRAFT_LIMITS_LOGTAILENTRIES: "10",
};

async function change(cluster, index, program): Promise<void> {
  expect(await cluster.stop(index)).toBe(0);
  Object.assign(cluster.servers[index], { binary: program }).start();
  await cluster.awaitCaughtUp(index);
}

/** On a busy machine, a member may miss the second that it has for its answer. */
function upgradeStatusOf(cluster) {
  return until("all members answer", async () => {
    const outcome = await cluster.cli(["upgrade", "status"]);
    return outcome.code === 0 && outcome;
  });
}

async function fill(client, name, count): Promise<void> {
  await Promise.all(
    Array.from({ length: count }, (_, at) => client.put(`${name}/${at}`, `${at}`.padEnd(8000))),
  );
}

const ways = {
  into: (backup, data) => $`cp -r ${backup} ${data}`,
  over: (backup, data) => $`cp -r ${backup}/a.etcd/. ${data}`,
  "in place of": (backup, data) => $`rm -r ${data}/member && cp -r ${backup}/a.etcd/member ${data}`,
};

describe.each([floorRelease])("with %s", async (oldVersion) => {
  const old = await programOf(oldVersion);
  const underOld = await underRelease(oldVersion);

  // Once the log is compacted, a copy over the remaining files leaves a gap between its segments and the later ones.
  for (const [way, isCompacted] of [
    ["into", true],
    ["over", false],
    ["over", true],
  ] as const)
    test(`kubeadm's backup is copied ${way} the directory ${isCompacted ? "after" : "before"} a compaction of the log, and nothing of it is lost`, async () => {
      const [member] = planMembers(["a"]);
      const [data, backup] = [directoryOf(member), temporaryDirectory()];
      const prepare = async (client) => {
        const lease = await client.leases.grant({ ttlMs: 3_600_000 });
        await client.put("held", "1", { lease });
        await client.users.add("ann", "long-secret");
        await fill(client, "before", 10);
        await client.put("held", "2", { lease });
        await $`cp -r ${data} ${backup}`;
        return recordsOf(client);
      };
      const before = await whileServing([underOld(member)], prepare, {}, small);
      const upgraded = await serve([member], {}, small);
      await using client = clientOf([member]);
      const log = `${data}/member/snap/db/log`;
      const firstSegments = readdirSync(log).filter((name) => name.endsWith(".log"));
      const count = isCompacted ? 200 : 1;
      await until("the log is compacted", async () => {
        await fill(client, "during", count);
        return !isCompacted || !firstSegments.some((name) => existsSync(`${log}/${name}`));
      });
      await upgraded[0].kill("SIGTERM");

      await ways[way](backup, data);
      if (way === "over" && isCompacted) {
        expect(await refusalOf(underOld(member))).toContain("its files are of different moments");
        await ways["in place of"](backup, data);
      }
      const check = async (after) => {
        const records = await recordsOf(after);
        const during = records.filter(({ keyText }) => keyText.startsWith("during"));
        expect(records.filter((record) => !during.includes(record))).toEqual(before);
        if (way === "into") expect(during).toHaveLength(count);
        expect(await after.get("held", { revision: 2 })).toBe("1");
        expect((await after.users.list()).map(({ name }) => name)).toEqual(["ann"]);
        await fill(after, "after", 50);
      };
      await whileServing([underOld(member)], check, {}, small);
    });

  test("a cluster that was migrated from etcd is rolled back before and after its promotion", async () => {
    await using etcd = await RealEtcd.start({ flags: quick });
    const there = etcd.client();
    const { ID } = await there.call("LeaseGrant", { TTL: 3600 });
    await there.call("Put", { key: "held", value: "1", lease: ID });
    await there.call("UserAdd", { name: "ann", password: "long-secret" });
    await using cluster = await EtcdStandby.of(etcd, { nodes: 3, limits: { agreementEntries: 16 } });
    const client = cluster.client(patient);
    const changeAll = async (program, write) => {
      for (const index of [0, 1, 2]) {
        await change(cluster, index, program);
        for (let at = 0; at < 20; at++) await write(`k${at}`);
      }
    };
    const writeThere = (key) => there.call("Put", { key, value: "of etcd" });
    await changeAll(old, writeThere);
    await changeAll(binary, writeThere);
    const last = await recordAt(there, "k19");
    await until("the promotion", () => cluster.standby("promote --yes").catch(() => false));
    await changeAll(old, (key) => client.put(key, "of kvraft"));

    expect(await client.get("k19", { revision: Number(last.modRevision) })).toBe("of etcd");
    expect((await client.getRecord("k19")).count).toBe(9);
    expect((await client.getRecord("held")).lease).toBe(ID.toString(16).padStart(16, "0"));
    expect((await client.users.list()).map(({ name }) => name)).toEqual(["ann"]);
    await expect(writeThere("fenced")).rejects.toThrow("corrupt");
    await etcd.kill(0);
    const detaches = async () => (await cluster.cli(["standby", "detach"], { binary: old })).code === 0;
    await until("etcd is detached", detaches);
    await changeAll(binary, (key) => client.put(key, "again"));
    expect(await client.get("held")).toBe("1");
    expect(await cluster.cli(["health", "--wait", "60s"], patient)).toMatchObject({ code: 0 });
  }, 600_000);

  test("during a rollback, a server of that release gets a snapshot and replaces a member", async () => {
    const limits = {
      memtableBytes: "64KiB",
      segmentBytes: "64KiB",
      valueBytes: "16KiB",
      keyBytes: 256,
      logTailEntries: 1,
    };
    await using cluster = await Cluster.start({ nodes: 1, limits, settings: notFinalized });
    const client = cluster.client(patient);
    await fill(client, "k", 100);
    await cluster.awaitStatus("a compacted log", ([{ firstIndex }]) => firstIndex > 2);
    const added = cluster.add();
    cluster.servers[added].binary = old;
    cluster.join(added, 0);
    await cluster.awaitEqual();
    const status = await upgradeStatusOf(cluster);
    expect(status.stdout.match(/(?<=^\S+ +)[\d.]+(?= )/gm).sort()).toEqual([version, oldVersion].sort());
    expect(cluster.logOf(added)).toContain("Installed the state");
    expect(
      await cluster.cli([
        "member",
        "replace",
        `${cluster.address(0)}=${cluster.address(added)}`,
        "--timeout",
        "60s",
      ]),
    ).toMatchObject({ code: 0 });
    expect(await cluster.client(patient, [cluster.ports[added]]).count({ prefix: "k/" })).toBe(100);
  });
});
