// Goal: --force-new-cluster brings a survivor back, and does no harm elsewhere. test/faults/sim/force-world.ts has the
// crashes. CONTROL names an etcd for the test with learners.
import { afterAll, expect, test } from "bun:test";
import { cpSync, readdirSync, readFileSync, rmSync, statfsSync, writeFileSync } from "node:fs";
import { kvraft } from "../../support/processes/binary.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";
import { canMount, mountTmpfs } from "../../support/processes/tmpfs.ts";
import { until } from "../../support/wait.ts";
import { planMembers } from "../etcd/as-etcd.ts";
import { clientOf, directoryOf, refusalOf, serve, whileServing } from "./members.ts";

afterAll(cleanUp);

const forced = { "force-new-cluster": true };
const root = { user: "root", password: "secret" };
const call = async ({ url }, path, body = {}) =>
  (await fetch(`${url}/v3/${path}`, { method: "POST", body: JSON.stringify(body), keepalive: false })).json();
/** A linearizable read, after which the member has all writes. */
const readAll = (member) => call(member, "kv/range", { key: "AA==", range_end: "AA==" });

test("the survivor of three keeps its keys, leases and revision, and grows, although the flag stays in its unit", async () => {
  const [a, b, c] = planMembers(["a", "b", "c"]);
  const before = await whileServing([a, b, c], async (client) => {
    await call(a, "lease/grant", { ID: 7, TTL: 600 });
    await call(a, "kv/put", { key: btoa("leased"), lease: 7 });
    for (const value of ["1", "2"]) await client.put("kept", value);
    return readAll(c);
  });
  await using first = await serve([c], forced);
  expect(first[0].log()).toMatch(
    /forcing a new cluster: .*%.*Forced the new cluster .* 2 keys .*Move the data directory of each old member aside/s,
  );
  const after = await readAll(c);
  expect(after).toMatchObject({ kvs: before.kvs, header: { revision: before.header.revision } });
  expect(after.header.cluster_id).not.toBe(before.header.cluster_id);
  expect((await call(c, "cluster/member/list")).members).toMatchObject([
    { name: "c", peerURLs: [c.peerUrl], clientURLs: [c.url] },
  ]);
  const oldDirectory = /The old files are in "(.*?)"/.exec(first[0].log())[1];
  expect((await kvraft(["doctor", oldDirectory], { cwd: c.cwd })).stdout).toContain("is whole");

  await whileServing([a, b], (client) => client.put("old", "1"));
  rmSync(`${directoryOf(a)}/member`, { recursive: true });
  await until(
    "a is added",
    async () => (await call(c, "cluster/member/add", { peerURLs: [a.peerUrl] })).member,
  );
  await using joined = await serve([a], { "initial-cluster-state": "existing" });
  expect((await readAll(a)).kvs).toEqual(before.kvs);
  await call(a, "lease/revoke", { ID: 7 });

  await Promise.all([joined[0].kill(), first[0].kill()]);
  await using again = c.start(forced);
  await again.logs("--force-new-cluster is ignored");
  await using _ = await serve([a]);
  expect(await readAll(a)).toMatchObject({ count: "1", header: { cluster_id: after.header.cluster_id } });
});

test("a force is refused while the cluster works, but a copy at another address may be read", async () => {
  const members = planMembers(["a", "b", "c"]);
  await whileServing(members, async (client, servers) => {
    await client.put("kept", "yes");
    await readAll(members[0]);
    await servers[0].kill();
    expect(await refusalOf(members[0], forced)).toMatch(/still works.*Start without --force-new-cluster/);
    const [reader] = planMembers(["reader"]);
    cpSync(directoryOf(members[0]), directoryOf(reader), { recursive: true });
    expect(await whileServing([reader], (own) => own.get("kept"), forced)).toBe("yes");
    [servers[0]] = await serve([members[0]]);
    expect((await call(members[0], "cluster/member/list")).members).toHaveLength(3);
  });
});

test("on an empty directory and a cluster of one, the flag changes nothing, and is spent until a start without it", async () => {
  const [member] = planMembers(["a"]);
  const ids = new Set();
  for (const [flags, words] of [
    [forced, "changes nothing, because the data directory has no cluster"],
    [forced, "start once without it"],
    [{}, "ready"],
    [forced, "changes nothing, because this is the only member"],
  ]) {
    await using servers = await serve([member], flags);
    expect(servers[0].log()).toContain(words);
    ids.add((await readAll(member)).header.cluster_id);
  }
  expect(ids.size).toBe(1);
});

test("a learner, a voter beside a learner, and a removed member each become the only member", async () => {
  const [a, b] = planMembers(["a", "b"], {
    ...(process.env["CONTROL"] && { program: process.env["CONTROL"] }),
  });
  const flags = { "initial-cluster": `a=${a.peerUrl}`, "snapshot-count": 2 };
  const [joins, copies] = [{ "initial-cluster-state": "existing" }, temporaryDirectory()];
  let id;
  {
    await using _voter = await serve([a], flags);
    id = (await call(a, "cluster/member/add", { peerURLs: [b.peerUrl], isLearner: true })).member.ID;
    await using _learner = await serve([b], joins);
    for (const key of "12345") await call(a, "kv/put", { key: btoa(key) });
    await until(
      "b has all",
      async () => (await call(b, "kv/range", { key: btoa("5"), serializable: true })).count,
    );
    await Promise.all([_voter[0].kill("SIGTERM"), _learner[0].kill("SIGTERM")]);
  }
  cpSync(directoryOf(a), `${copies}/voter`, { recursive: true });
  cpSync(directoryOf(b), `${copies}/learner`, { recursive: true });
  {
    await using servers = await serve([a, b]);
    await until("b is removed", async () => (await call(a, "cluster/member/remove", { ID: id })).members);
    await servers[1].child.exited;
  }
  const outcomes = [];
  for (const [member, directory] of [
    [a, `${copies}/voter`],
    [b, `${copies}/learner`],
    [b, directoryOf(b)],
  ]) {
    await using server = member.start({ ...forced, "data-dir": directory });
    const [line] = await until(
      "it serves or fails",
      () => /ready to serve|panic: .*| error .*/.exec(server.log()) ?? false,
      60_000,
    );
    if (line !== "ready to serve") outcomes.push(line);
    else
      outcomes.push([
        (await readAll(member)).count,
        (await call(member, "cluster/member/list")).members.length,
      ]);
  }
  expect(outcomes).toEqual(Array(3).fill(["5", 1]));
});

async function survivorWithTables() {
  const members = planMembers(["a", "b"]);
  await whileServing(members, async (client, servers) => {
    await client.put("kept", "unique ".repeat(20_000));
    await readAll(members[0]);
    await servers[0].kill("SIGTERM");
  });
  return members[0];
}

test("a corrupt directory is never forced", async () => {
  const member = await survivorWithTables();
  const db = `${directoryOf(member)}/member/snap/db`;
  for (const name of readdirSync(`${db}/store`).filter((each) => each.endsWith(".run"))) {
    const path = `${db}/store/${name}`;
    writeFileSync(path, readFileSync(path, "latin1").replace("unique unique", "unique UNIQUE"), "latin1");
  }
  const before = readdirSync(db);
  expect(await refusalOf(member, forced)).toMatch(/it is corrupt.*another member, or restore a backup/);
  expect(readdirSync(db)).toEqual(before);
});

test.if(canMount)("a force checks the free space first, and works when there is room", async () => {
  const [member, disk] = [await survivorWithTables(), mountTmpfs("64m")];
  cpSync(directoryOf(member), `${disk}/data`, { recursive: true });
  const { bavail, bsize } = statfsSync(disk);
  writeFileSync(`${disk}/ballast`, Buffer.alloc(bavail * bsize - 1024 * 1024));
  const flags = { ...forced, "data-dir": `${disk}/data` };
  expect(await refusalOf(member, flags, 3)).toContain(
    "needs about 9 MiB beside the old one, and the disk has 1 MiB",
  );
  rmSync(`${disk}/ballast`);
  expect(await whileServing([member], (client) => client.get("kept"), flags)).toStartWith("unique");
});

test("under kvraft server, users stay, keys still expire, the revision rises, and --join may stay", async () => {
  await using cluster = await Cluster.start();
  const old = cluster.client({ timeoutMs: 60_000, ...root });
  await old.users.add(root.user, root.password);
  await old.users.grant(root.user, "admin");
  await old.put("kept", "yes");
  await old.put("brief", "1", { ttlMs: 3000 });
  await old.auth.enable();
  const isEqual = async () => new Set((await old.status()).map(({ applied }) => applied)).size === 1;
  await until("all have applied the same", isEqual);
  for (const index of [0, 1, 2]) await cluster.kill9(index);
  cluster.servers[2].start(["--force-new-cluster", "--join", cluster.address(0)]);
  const client = cluster.client({ timeoutMs: 60_000, ...root }, [cluster.ports[2]]);
  expect(await client.get("kept")).toBe("yes");
  expect((await cluster.cli(["get", "kept"])).stderr).toContain("log in");
  await client.put("new", "1");
  expect((await client.getRecord("new")).modified).toBeGreaterThan(2 ** 32);
  await until("the key has expired", async () => (await client.get("brief")) === undefined);
});

test("servers that share their arguments, as pods do, recover with the same two flags", async () => {
  await using cluster = await Cluster.start();
  await cluster.client({ timeoutMs: 60_000 }).put("kept", "yes");
  await cluster.awaitEqual();
  for (const index of [0, 1, 2]) await cluster.kill9(index);
  for (const index of [0, 2]) rmSync(cluster.dataDir(index), { recursive: true });
  for (const server of cluster.servers) {
    server.environment = { KVRAFT_REJOIN: "true" };
    server.start(["--force-new-cluster", "--join", cluster.address(1)]);
  }
  for (const index of [0, 2])
    await until(
      "it votes",
      async () => (await cluster.cli(["member", "add", cluster.address(index)])).code === 0,
    );
  await cluster.kill9(1);
  expect(await cluster.client({ timeoutMs: 60_000 }).get("kept")).toBe("yes");
});

test("a restored directory that waits for its other founders can be forced", async () => {
  await using cluster = new Cluster();
  const backup = `${import.meta.dir}/../releases/0.7.0/backup.kvraft`;
  expect((await kvraft(["snapshot", "restore", backup, cluster.servers[1].configPath])).code).toBe(0);
  cluster.servers[1].start(["--force-new-cluster"]);
  expect(await cluster.client({ timeoutMs: 60_000 }).get("key1")).toBe("value1");
});

test("when all members were set back, the log, status and doctor name the furthest one and the way out", async () => {
  const [members, copies] = [planMembers(["a", "b", "c"]), temporaryDirectory()];
  // The admission of a start is logged only at this level.
  const verbose = { "log-level": "debug" };
  await whileServing(
    members,
    async (client, servers) => {
      for (const [at, member] of members.entries()) {
        await client.put("copy", member.name);
        for (const each of members) await readAll(each);
        await servers[at].kill("SIGTERM");
        cpSync(directoryOf(member), `${copies}/${at}`, { recursive: true });
        [servers[at]] = await serve([member], verbose);
        for (const other of servers.toSpliced(at, 1))
          await until("it is admitted", () =>
            other.log().includes(`of node ${/: node (\w+)/.exec(servers[at].log())[1]}`),
          );
      }
    },
    verbose,
  );
  const startCopy = (at, flags) => members[at].start({ "data-dir": `${copies}/${at}`, ...flags });
  const wayOut = `--force-new-cluster. Of those that this server has heard of, that is ${members[2].address}`;
  {
    await using running = new AsyncDisposableStack();
    const servers = [0, 1, 2].map((at) => running.use(startCopy(at)));
    for (const server of servers) await server.logs(wayOut);
    // The two older copies refuse each other. The first that a majority has refused is quarantined.
    expect(await Promise.race([servers[0].child.exited, servers[1].child.exited])).toBe(2);
    const { stdout } = await kvraft(["status", "-e", members[2].address]);
    expect(stdout.replace(/\s+/g, " ")).toContain(wayOut);
    await until("the notes are written", () =>
      servers.every(
        ({ child }, at) =>
          child.exitCode === 2 || readdirSync(`${copies}/${at}/member/snap/db`).includes("refusals"),
      ),
    );
  }
  for (const at of [0, 1, 2])
    expect((await kvraft(["doctor", `${copies}/${at}`])).stdout).toContain("--force-new-cluster");
  // To be quarantined is no corruption.
  for (const at of [2, 1, 0]) {
    await using _ = startCopy(at, forced);
    await using client = clientOf([members[at]]);
    expect(await client.get("copy")).toBe(members[at].name);
  }
});
