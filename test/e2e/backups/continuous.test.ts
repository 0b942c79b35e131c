// The setting `backup.continuous` and the flag `--to`, with the binary. test/cluster/backup has the faults.
import { afterAll, expect, test } from "bun:test";
import { existsSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { compare, operations } from "../../../src/client/kv-client.ts";
import { checkRoomBeside } from "../../../src/env/storage/shared-disk.ts";
import { kvraft } from "../../support/processes/binary.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";
import { canMount, mountTmpfs } from "../../support/processes/tmpfs.ts";
import { until } from "../../support/wait.ts";
import { planMembers } from "../etcd/as-etcd.ts";
import { startWithHttp } from "../http-cluster.ts";
import { whileServing } from "../recovery/members.ts";
import { MockStore, s3Error } from "../s3/mock-store.ts";
import { awaitSaved } from "./saved.ts";

afterAll(cleanUp);

const snapshot = (...words) => kvraft(["snapshot", ...words.map(String)]);
const says = (code, pattern) => ({ code, stderr: expect.stringMatching(pattern) });
const incrementsIn = (to) =>
  readdirSync(to)
    .filter((name) => name.endsWith(".kvraft-log"))
    .sort();

test("three servers come back at the moment before a mistake, after their saver and then all were lost", async () => {
  const backup = { to: temporaryDirectory(), continuous: "200ms" };
  await using cluster = await Cluster.start({ backup });
  const client = cluster.client({ timeoutMs: 60_000 });
  await awaitSaved(client, await client.put("a", "1"));
  const saver = (await cluster.status()).findIndex((node) => node.backup.isRunning);
  await cluster.kill9(saver);
  const lease = await client.leases.grant({ ttlMs: 3_600_000 });
  const good = await client.put("a", "2", { lease, ttlMs: 3_600_000 });
  const { remainingMs: _, ...record } = await client.getRecord("a");
  await awaitSaved(client, good);
  await client.delete("a");
  await awaitSaved(client, await client.compact());
  for (const index of [0, 1, 2]) if (index !== saver) await cluster.kill9(index);

  expect((await snapshot("list", backup.to)).stdout).toMatch(
    /^MADE.*\n.*kvraft\n\nCHANGES.*\nspan .* to 4 .*\n$/,
  );
  expect(await snapshot("inspect", backup.to)).toMatchObject(says(0, "chose revision 4"));
  const { point } = JSON.parse((await snapshot("inspect", backup.to, "--to", good, "-o", "json")).stdout);
  await using next = new Cluster({ backup });
  const restore = (index, to) => snapshot("restore", backup.to, next.servers[index].configPath, "--to", to);
  const first = await restore(0, point.time);
  expect(first).toMatchObject(says(0, /chose revision 3 of .* ago.*; 0 keys expired since/));
  const [, forOthers] = /the other servers with --to (\S+)/.exec(first.stderr) ?? ["", point.time];
  for (const index of [1, 2]) expect((await restore(index, forOthers)).code).toBe(0);
  for (const server of next.servers) server.start();
  const again = next.client({ timeoutMs: 60_000 });
  expect(await again.getRecord("a")).toMatchObject(record);
  await again.leases.revoke(lease);
  expect(await again.get("a")).toBeUndefined();

  // The new cluster saves into the same directory, from its first write on.
  const revision = await again.put("b", "1");
  await awaitSaved(again, revision);
  const asked = await snapshot("inspect", backup.to, "--to", "latest");
  expect(asked).toMatchObject(says(2, "the backups are of 2 clusters; name a file"));
  const [file] = /\S+-i\w+\.kvraft/.exec(asked.stderr);
  expect((await snapshot("inspect", file, "--to", "latest")).stdout).toContain(`revision ${revision},`);
  expect(await snapshot("inspect", backup.to)).toMatchObject(
    says(2, /kvraft snapshot inspect \S+ --to latest\n/),
  );
});

test("a restore has the effects of conditions on numbers and of bounded counters", async () => {
  const backup = { to: temporaryDirectory(), continuous: "100ms" };
  await using cluster = await Cluster.start({ nodes: 1, backup });
  const client = cluster.client({ timeoutMs: 60_000 });
  await awaitSaved(client, await client.put("stock", "10"));
  const conditions = [
    compare.numberOf("stock").isGreater(2),
    compare.keysOf({ prefix: "orders/" }).isLess(2),
  ];
  for (const id of [1, 2, 3])
    await client
      .transaction()
      .if(...conditions)
      .then(operations.add("stock", -3, { min: 0 }), operations.put(`orders/${id}`, ""));
  expect(await client.increment("stock", -5, { min: 0 }).catch(({ code }) => code)).toBe("ErrOutOfBounds");
  await awaitSaved(client, await client.put("end", ""));
  await cluster.kill9(0);

  await using next = new Cluster({ nodes: 1 });
  expect((await snapshot("restore", backup.to, next.servers[0].configPath)).code).toBe(0);
  next.servers[0].start();
  const records = await next.client({ timeoutMs: 60_000 }).scan().toArray();
  expect(records.map(({ keyText, valueText }) => `${keyText}=${valueText}`).join()).toBe(
    "end=,orders/1=,orders/2=,stock=4",
  );
});

test("without --to, a directory means its latest state, a file means itself, and a rollback asks", async () => {
  const [to, out] = [temporaryDirectory(), temporaryDirectory()];
  await using cluster = await Cluster.start({ nodes: 1, backup: { to, continuous: "100ms" } });
  const client = cluster.client({ timeoutMs: 60_000 });
  const rollBack = (...words) => cluster.cli(["rollback", "late", "--yes", "--backup", ...words]);
  await awaitSaved(client, 1);
  await until("the first incremental backup", () => incrementsIn(to).length > 0);
  const full = `${to}/${readdirSync(to).find((name) => name.endsWith(".kvraft"))}`;
  expect((await rollBack(to)).code).toBe(0);
  await awaitSaved(client, await client.put("late", "acknowledged"));

  expect((await kvraft(["export", "--backup", to])).stdout).toContain("acknowledged");
  expect(await kvraft(["export", "--backup", full])).toMatchObject({
    ...says(0, "later changes exist"),
    stdout: "",
  });
  expect((await snapshot("convert", to, `${out}/etcd.db`, "--format", "etcd")).code).toBe(0);
  expect((await kvraft(["export", "--backup", `${out}/etcd.db`])).stdout).toContain("acknowledged");
  await using next = new Cluster({ nodes: 1 });
  expect((await snapshot("restore", to, next.servers[0].configPath)).code).toBe(0);
  next.servers[0].start();
  expect(await next.client({ timeoutMs: 60_000 }).get("late")).toBe("acknowledged");

  expect(await rollBack(to)).toMatchObject(
    says(2, /later changes exist, up to revision 2 .*--to 1 for the full backup/),
  );
  expect(await client.get("late")).toBe("acknowledged");
  for (const words of [[to, "--to", "1"], [full]]) {
    await client.put("late", "again");
    expect([(await rollBack(...words)).code, await client.get("late")]).toEqual([0, undefined]);
  }
  writeFileSync(`${to}/unreadable.kvraft`, "x");
  expect(await kvraft(["export", "--backup", to])).toMatchObject(says(2, "may be the newest"));
});

test("the lag is shown, a moment becomes a file, and a broken chain changes nothing", async () => {
  const [to, out] = [temporaryDirectory(), temporaryDirectory()];
  await using cluster = new Cluster({ nodes: 1, backup: { to, continuous: "100ms" } });
  const [url] = await startWithHttp(cluster);
  const client = cluster.client({ timeoutMs: 60_000 });
  await awaitSaved(client, 1);
  await awaitSaved(client, await client.put("a", "1"));
  await awaitSaved(client, 1 + (await client.put("brief", "1", { ttlMs: 50 })));
  await awaitSaved(client, await client.put("b", "1"));
  expect((await cluster.cli(["status"])).stdout).toMatch(/continuous backup: up to revision 5, lag \d+s/);
  expect(await (await fetch(`${url}/metrics`)).text()).toMatch(/^kvraft_backup_lag_seconds [\d.]+$/m);
  expect(await cluster.stop(0)).toBe(0);

  expect(await snapshot("convert", to, `${out}/3.kvraft`, "--to", 3)).toMatchObject(says(0, "1 key expired"));
  expect((await snapshot("inspect", `${out}/3.kvraft`)).stdout).toMatch(/revision 3,.*content: 2 keys/s);
  const forEtcd = await snapshot("convert", to, `${out}/5.db`, "--to", "latest", "--format", "etcd");
  expect(forEtcd.stdout).toContain("at revision 5,");
  expect(await snapshot("inspect", to, "--to", "24h")).toMatchObject(says(2, "the first saved state is"));

  const third = `${to}/${incrementsIn(to)[2]}`;
  expect(statSync(third).mode & 0o777).toBe(0o600);
  expect(await snapshot("inspect", third)).toMatchObject(says(2, "it is an incremental backup"));
  const restore = [
    "restore",
    to,
    cluster.servers[0].configPath,
    "--data-dir",
    `${out}/data`,
    "--to",
    "latest",
  ];
  writeFileSync(third, "damaged");
  expect(await snapshot(...restore)).toMatchObject(says(1, /checksum fails.*use --to 2\n/));
  rmSync(third);
  expect(await snapshot("convert", to, `${out}/x`, "--to", 5)).toMatchObject(
    says(1, /is missing.*use --to 2\n/),
  );
  expect((await snapshot("list", to)).stdout).toMatch(/span .* 1 to 2 .*\ngap .* 2 to 5 /);
  // Scripts take each line for a backup.
  expect(JSON.parse((await snapshot("list", to, "-o", "json")).stdout).changes).toMatchObject([
    { kind: "span", fromRevision: 1, toRevision: 2 },
    { kind: "gap", fromRevision: 2, toRevision: 5 },
  ]);
  expect(readdirSync(out).sort()).toEqual(["3.kvraft", "5.db"]);
});

test("a bucket that refuses for a while costs no change, and a restore says when rotation takes its files", async () => {
  using store = new MockStore();
  const env = { AWS_ENDPOINT_URL: store.url, AWS_ACCESS_KEY_ID: "key", AWS_SECRET_ACCESS_KEY: "secret" };
  const settings = { ...env, KVRAFT_BACKUP_TO: "s3://bucket/a", KVRAFT_BACKUP_CONTINUOUS: "100ms" };
  const write = async (client) => {
    await awaitSaved(client, 1);
    store.fault = ({ method }) => method === "PUT" && s3Error(403, "AccessDenied");
    await client.put("a", "1");
    await until("the problem", async () =>
      (await client.status())[0].backup.problem?.includes("AccessDenied"),
    );
    store.fault = undefined;
    for (const key of "bcd") await awaitSaved(client, await client.put(key, "1"));
    expect((await client.status())[0].backup.problem).toBeUndefined();
  };
  await whileServing(planMembers(["a"]), write, {}, settings);
  const inspect = () => kvraft(["snapshot", "inspect", "s3://bucket/a", "--to", "latest"], { env });

  // No increment is answered until three were asked for, so a restore that reads them in turn would hang.
  const [asked, enough] = [[], Promise.withResolvers()];
  store.fault = ({ url }, pass) => {
    if (!url.endsWith(".kvraft-log") || url.includes("?")) return false;
    if (asked.push(url) === 3) enough.resolve();
    return enough.promise.then(pass);
  };
  expect((await inspect()).stdout).toContain("content: 4 keys");
  store.fault = ({ url }) => url === asked.sort().at(-1) && s3Error(404, "NoSuchKey");
  expect(await inspect()).toMatchObject(says(1, /was removed meanwhile.*use --to 4\n/));
});

test.skipIf(!existsSync("/proc/self/task")).each(["SIGTERM", "SIGINT"])(
  "the last writes are saved when %s reaches all processes, as from systemd or a terminal",
  async (signal) => {
    const to = temporaryDirectory();
    await using cluster = await Cluster.start({ nodes: 1, backup: { to, continuous: "10m" } });
    const [client, { pid }] = [cluster.client({ timeoutMs: 60_000 }), cluster.servers[0]];
    await cluster.awaitStatus("a backup", ([node]) => node?.backup?.last !== undefined);
    await client.put("last", "1");
    process.kill(Number(readFileSync(`/proc/${pid}/task/${pid}/children`, "utf8")), signal);
    expect(await cluster.stop(0)).toBe(0);
    expect((await snapshot("inspect", to, "--to", "latest")).stdout).toContain("content: 1 key");
  },
);

test("a named backup leads on to later chains, and is the way around a corrupt one", async () => {
  const to = temporaryDirectory();
  await using cluster = await Cluster.start({
    nodes: 1,
    backup: { to, every: "1s", keep: 1000, continuous: "100ms" },
  });
  const client = cluster.client({ timeoutMs: 60_000 });
  const backupOf = (revision) =>
    cluster.awaitStatus("a backup", ([node]) => node?.backup?.last?.endsWith(`-r${revision}.kvraft`));
  await backupOf(1);
  for (const key of "ab") await backupOf(await client.put(key, "1"));
  await cluster.stop(0);
  const fulls = readdirSync(to)
    .filter((name) => name.endsWith(".kvraft"))
    .sort()
    .map((name) => `${to}/${name}`);
  for (const moment of ["latest", new Date().toISOString(), 3])
    expect((await snapshot("inspect", fulls[0], "--to", moment)).stdout).toContain("content: 2 keys");

  for (const path of fulls) if (path.endsWith("-r3.kvraft")) writeFileSync(path, "damaged");
  const sound = fulls.findLast((path) => path.endsWith("-r2.kvraft"));
  expect((await snapshot("inspect", sound, "--to", 3)).stdout).toContain("content: 2 keys");
});

test("the backups of one cluster id are listed oldest first, whatever their incarnations", async () => {
  const to = temporaryDirectory();
  const names = [..."f0a"].map(
    (digit, day) => `kvraft-${"1".repeat(16)}-2026011${day}T000000Z-r5-i${digit.repeat(16)}.kvraft`,
  );
  for (const name of names) writeFileSync(`${to}/${name}`, "");
  expect((await snapshot("list", to)).stdout.match(/kvraft-.*/g)).toEqual(names);
});

test.skipIf(!canMount)(
  "increments leave room on the disk of the data, but may fill another one",
  async () => {
    const disk = mountTmpfs("10m");
    await checkRoomBeside(disk, disk, 8_000_000);
    await checkRoomBeside(temporaryDirectory(), disk, 10_000_000);
    expect(await checkRoomBeside(disk, disk, 10_000_000).catch(String)).toContain(
      "which the data directory needs",
    );
  },
);
