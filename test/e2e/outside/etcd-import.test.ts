// Goal: etcd's restore runbook works, and nobody serves stale data. Method: directories that the real etcdutl and etcd have made.

import { afterAll, beforeAll, expect, spyOn, test } from "bun:test";
import { cpSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { parseServerConfig } from "../../../src/config/server-config.ts";
import { realEnv } from "../../../src/env/real-env.ts";
import { KvraftError } from "../../../src/lib/error.ts";
import { readIdentity } from "../../../src/replica/datadir/identity.ts";
import { prepareDirectory } from "../../../src/server/start/data-directory.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { freePorts } from "../../support/processes/ports.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";
import { planMembers } from "../etcd/as-etcd.ts";
import { GrpcClient } from "../etcd/clients.ts";
import {
  contentOf,
  etcdctl,
  etcdRelease,
  etcdutlRestore,
  filesOf,
  newPath,
  olderReleases,
  restoredEtcd,
  startEtcdByMistake,
} from "./etcd-snapshots.ts";
import { startEtcd } from "./programs.ts";

const etcd = { importDataDir: true };
let snapshot;
let content;

beforeAll(async () => {
  for (const version of [undefined, ...olderReleases]) await etcdRelease(version);
  await using source = await startEtcd((await etcdRelease(olderReleases[0])).etcd);
  snapshot = newPath();
  const lease = (await etcdctl(source.url, "lease grant 3600")).split(" ")[1];
  for (const words of [
    "put a 1",
    `put a 2 --lease=${lease}`,
    "put b 1",
    "put c 1",
    "del b",
    `snapshot save ${snapshot}`,
  ])
    await etcdctl(source.url, words);
  content = await contentOf(source.url);
}, 1_800_000);
afterAll(cleanUp);

function flagsOf(cluster, index) {
  const urls = cluster.ports.map((port) => `http://127.0.0.1:${port}`);
  return [
    `--name=m${index}`,
    `--initial-advertise-peer-urls=${urls[index]}`,
    `--initial-cluster=${urls.map((url, at) => `m${at}=${url}`)}`,
  ];
}

async function restore(cluster, index, flags = [], version = undefined) {
  rmSync(cluster.dataDir(index), { recursive: true, force: true });
  await etcdutlRestore(snapshot, cluster.dataDir(index), [...flagsOf(cluster, index), ...flags], version);
}

async function idsOf(url) {
  return (await (await fetch(`${url}/v3/maintenance/status`, { method: "POST", body: "{}" })).json()).header;
}

async function refusalOf(cluster) {
  const [before, logged] = [filesOf(`${cluster.dataDir(0)}/member`), cluster.logOf(0).length];
  cluster.restart(0);
  expect(await cluster.servers[0].ended(30_000)).toBe(2);
  expect(filesOf(`${cluster.dataDir(0)}/member`)).toEqual(before);
  return cluster.logOf(0).slice(logged);
}

test("three restored directories form their cluster only with the same content, although each server lists only itself", async () => {
  await using cluster = new Cluster({ etcd });
  const logged = (text) =>
    until(
      text,
      () => cluster.logOf(0).includes(text),
      30_000,
      () => cluster.logOf(0),
    );
  for (const index of [0, 1, 2]) {
    cluster.configure(index, [cluster.ports[index]]);
    await restore(cluster, index, index === 2 ? ["--bump-revision=9", "--mark-compacted"] : []);
    cluster.restart(index);
    await logged("to do with fewer");
  }
  await logged("the data directories differ");
  await cluster.kill9(2);
  await restore(cluster, 2);
  cluster.restart(2);
  await cluster.awaitLeader();
  for (const url of cluster.etcdUrls) expect(await contentOf(url)).toEqual(content);
  await cluster.client().put("d", "1");
  for (const index of [0, 1, 2]) await cluster.kill9(index);
  for (const index of [0, 1, 2]) cluster.restart(index);
  await cluster.awaitLeader();
  expect((await contentOf(cluster.etcdUrls[0])).revision).toBe(content.revision + 1);

  // The same flags give the same id, but this directory has forgotten its votes.
  await cluster.kill9(1);
  await restore(cluster, 1);
  cluster.restart(1);
  expect(await cluster.servers[1].ended(30_000)).toBe(2);
  expect(cluster.logOf(1)).toContain("must not vote again");
}, 180_000);

test("a directory from before a second restore does not come back, although it has the same ids", async () => {
  await using cluster = new Cluster({ etcd });
  const old = newPath("old");
  for (const value of ["first", "second"]) {
    for (const index of [0, 1, 2]) await cluster.kill9(index);
    if (value === "second") cpSync(cluster.dataDir(0), old, { recursive: true });
    for (const index of [0, 1, 2]) {
      await restore(cluster, index);
      cluster.restart(index);
    }
    await cluster.awaitLeader();
    await cluster.client().put("life", value);
    await cluster.awaitEqual();
  }
  await cluster.kill9(0);
  rmSync(cluster.dataDir(0), { recursive: true });
  cpSync(old, cluster.dataDir(0), { recursive: true });
  cluster.restart(0);
  expect(await cluster.servers[0].ended(60_000)).toBe(2);
  expect(await cluster.client({ timeoutMs: 30_000 }).get("life")).toBe("second");
}, 180_000);

test.each([["3.7", undefined], ...olderReleases.map((each) => [each, each])])(
  "a restore by etcdutl %s with --bump-revision gives etcd's ids and revision, and ends old watches",
  async (_, version) => {
    const [flags, walDir] = [["--bump-revision=1000", "--mark-compacted"], newPath("wal")];
    await using control = await restoredEtcd(snapshot, flags, version);
    await using cluster = new Cluster({ nodes: 1, etcd });
    await etcdutlRestore(snapshot, cluster.dataDir(0), [...flags, `--wal-dir=${walDir}`], version);
    expect(await refusalOf(cluster)).toContain("--wal-dir");
    cluster.configure(0, undefined, { etcd: { ...etcd, walDir } });
    cluster.restart(0);
    await cluster.awaitLeader();
    const { cluster_id, member_id } = await idsOf(control.url);
    for (const url of [control.url, cluster.etcdUrls[0]]) {
      expect(await contentOf(url)).toEqual({ ...content, revision: content.revision + 1000 });
      expect(await idsOf(url)).toMatchObject({ cluster_id, member_id });
      await expect(etcdctl(url, `watch a --rev=${content.revision + 1}`)).rejects.toThrow("compacted");
      using client = new GrpcClient(new URL(url).host);
      const watch = async (startRevision) =>
        (await client.watch({ key: "later", startRevision })).response(1);
      const present = BigInt(content.revision + 1000);
      expect((await watch(present - 1n)).compactRevision).toBe(present);
      await client.call("Put", { key: "later" });
      expect((await watch(present)).events).toHaveLength(1);
    }
    expect(readdirSync(cluster.dataDir(0))).toEqual(["member"]);
    expect(readdirSync(`${cluster.dataDir(0)}/member/snap`).sort()).toEqual(["db", "db.imported"]);
    await cluster.stop(0);
    await startEtcdByMistake(cluster.dataDir(0), [`--wal-dir=${walDir}`], version);
  },
  120_000,
);

test("a directory in which etcd has run, a corrupt WAL, and a restore beside kvraft's data are refused", async () => {
  await using used = await restoredEtcd(snapshot);
  await etcdctl(used.url, "put late 1");
  await used.kill("SIGTERM");
  await using cluster = new Cluster({ nodes: 1, etcd });
  const dataDir = cluster.dataDir(0);
  cpSync(used.dataDir, dataDir, { recursive: true });
  expect(await refusalOf(cluster)).toMatch(
    /etcd has run in it.*etcdctl snapshot save.*etcdutl snapshot restore/s,
  );
  expect(readdirSync(dataDir)).toEqual(["member"]);

  await restore(cluster, 0);
  cpSync(`${used.dataDir}/member/snap/db`, `${dataDir}/member/snap/db`);
  expect(await refusalOf(cluster)).toContain("not those of one finished restore");
  const wal = `${dataDir}/member/wal/0000000000000000-0000000000000000.wal`;
  writeFileSync(wal, readFileSync(wal, "latin1").slice(0, 4096).replace('"m0"', '"m1"'), "latin1");
  expect(await refusalOf(cluster)).toContain("checksum");

  rmSync(dataDir, { recursive: true });
  cluster.restart(0);
  await cluster.awaitLeader();
  await cluster.stop(0);
  await startEtcdByMistake(dataDir);
  cpSync(`${dataDir}/member/snap/db`, dataDir, { recursive: true });
  rmSync(`${dataDir}/member`, { recursive: true });
  cpSync(await etcdutlRestore(snapshot, newPath("data")), dataDir, { recursive: true });
  expect(await refusalOf(cluster)).toContain("holds data of kvraft");
}, 120_000);

test("an import that is interrupted at any change of a name begins again, and ends the same", async () => {
  await using cluster = new Cluster({ nodes: 1, etcd });
  const { config } = parseServerConfig(readFileSync(cluster.servers[0].configPath, "utf8"), "c.yml");
  await restore(cluster, 0);
  const stop = new AbortController();
  await expect(prepareDirectory(realEnv(), config, () => stop.abort(), stop.signal)).rejects.toThrow(
    "aborted",
  );
  expect(readdirSync(config.dataDir).sort()).toEqual(["member"]);
  const checksums = [];
  for (let isWhole = false; !isWhole;) {
    await restore(cluster, 0);
    const env = realEnv();
    let left = checksums.length;
    for (const name of ["rename", "remove", "syncFolder"]) {
      const real = env.disk[name].bind(env.disk);
      env.disk[name] = (...paths) => {
        if (left-- <= 0) throw new KvraftError("IO_ERROR", "interrupted");
        real(...paths);
      };
    }
    isWhole = await prepareDirectory(env, config, () => {}).then(
      () => true,
      (error) => expect(error.message).toContain("interrupted"),
    );
    await prepareDirectory(realEnv(), config, () => {});
    expect(readdirSync(`${config.dataDir}/member/snap`).sort()).toEqual(["db", "db.imported"]);
    checksums.push(readIdentity(env.disk, `${config.dataDir}/member/snap/db`).origin.checksum);
    cluster.restart(0);
    await cluster.awaitLeader();
    expect(await contentOf(cluster.etcdUrls[0])).toEqual(content);
    await cluster.kill9(0);
  }
  expect(checksums.length).toBeGreaterThan(8);
  expect(new Set(checksums).size).toBe(1);
}, 180_000);

test("leftovers of earlier imports neither block an import nor count as data, and member and wal keep their inodes", async () => {
  await using cluster = new Cluster({ nodes: 1, etcd });
  const { config } = parseServerConfig(readFileSync(cluster.servers[0].configPath, "utf8"), "c.yml");
  const [{ dataDir }, earlier] = [config, newPath("earlier")];
  await restore(cluster, 0, ["--bump-revision=9", "--mark-compacted"]);
  cpSync(await prepareDirectory(realEnv(), config, () => {}), earlier, { recursive: true });
  await restore(cluster, 0);
  // The first two are where 0.7.0 leaves them.
  for (const to of ["", "member.imported", "member/snap/db.new"])
    cpSync(earlier, `${dataDir}/${to}`, { recursive: true });
  for (const name of ["db.imported", "db.replaced"]) writeFileSync(`${dataDir}/member/snap/${name}`, "old");
  const inodes = () => ["member", "member/wal"].map((name) => realEnv().disk.fileId(`${dataDir}/${name}`));
  const before = inodes();
  cluster.restart(0);
  await cluster.awaitLeader();
  expect(await contentOf(cluster.etcdUrls[0])).toEqual(content);
  expect(inodes()).toEqual(before);
  expect(readdirSync(dataDir).sort()).toEqual(["member", "member.imported"]);
}, 300_000);

test("during an import, probes find the server alive and not ready", async () => {
  await using cluster = new Cluster({ nodes: 1, etcd });
  const url = `http://127.0.0.1:${freePorts(1)[0]}`;
  const settings = JSON.parse(readFileSync(cluster.servers[0].configPath, "utf8"));
  const yaml = JSON.stringify({ ...settings, metrics: { listen: url } });
  await restore(cluster, 0);
  const env = realEnv();
  const paused = Promise.withResolvers<() => void>();
  using _ = spyOn(env.clock, "soon").mockImplementationOnce(paused.resolve);
  const importing = prepareDirectory(env, parseServerConfig(yaml, "c.yml").config, () => {});
  const resume = await paused.promise;
  const paths = ["/livez", "/health?serializable=true", "/readyz", "/health", "/metrics"];
  const statuses = await Promise.all(paths.map(async (path) => (await fetch(url + path)).status));
  resume();
  await importing;
  expect(statuses).toEqual([200, 200, 503, 503, 503]);
  await expect(fetch(`${url}/livez`)).rejects.toThrow();
}, 300_000);

test.each(["unix", "unixs"])(
  "a backup is read through a forced server on %s sockets, as kOps does",
  async (scheme) => {
    const [{ url, peerUrl, cwd, start }] = planMembers(["default"], { clients: scheme, peers: scheme });
    const flags = [`--initial-cluster=default=${peerUrl}`, `--initial-advertise-peer-urls=${peerUrl}`];
    const dataDir = await etcdutlRestore(snapshot, newPath("data"), flags);
    await using server = start({
      "data-dir": dataDir,
      "force-new-cluster": true,
      "auto-tls": true,
      "peer-auto-tls": true,
    });
    await server.ready();
    const ask = (words) => etcdctl(url, `--insecure-skip-tls-verify=${scheme === "unixs"} ${words}`, { cwd });
    expect(await ask("get a")).toBe("a\n2\n");
    expect(await ask("member list")).toContain(`default, ${peerUrl}, ${url},`);
  },
  120_000,
);
