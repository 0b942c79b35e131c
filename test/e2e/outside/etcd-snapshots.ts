/** etcd's own tools, for the tests of snapshots in its format. */
import { expect } from "bun:test";
import { readdirSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { installOnce, runInstaller } from "../../support/processes/install.ts";
import { freePorts } from "../../support/processes/ports.ts";
import { temporaryDirectory } from "../../support/processes/processes.ts";
import { etcdTool, goProgram, outputOf, run, startEtcd } from "./programs.ts";

export const newPath = (name = "etcd.db") => join(temporaryDirectory(), name);

export async function etcdctl(url, words, options = {}) {
  return outputOf([await goProgram("etcdctl"), `--endpoints=${url}`, ...words.split(" ")], options);
}

/** The revision, and all keys with their revisions, versions and leases. Ids stay text, because they have 64 bits. */
export async function contentOf(url, flags = "") {
  const text = await etcdctl(url, `get --prefix  -w json --command-timeout=60s ${flags}`.trim());
  const { header, kvs = [] } = JSON.parse(text.replace(/"lease":(-?\d+)/g, '"lease":"$1"'));
  return { revision: header.revision, kvs };
}

/** Returns the server and etcdutl of a release; by default of the one that the Go module names. */
export async function etcdRelease(version) {
  if (version === undefined) return { etcd: await goProgram("etcd"), etcdutl: await etcdTool("etcdutl") };
  const modules = ["server", "etcdutl"].map((name) => `go.etcd.io/etcd/${name}/v3`);
  const directory = await installOnce(`go-etcd-${version}`, async (directory) => {
    const go = (...words) => runInstaller("go", "-C", directory, ...words);
    await go("mod", "init", "judge");
    await go("get", ...modules.map((module) => `${module}@v${version}`));
    await go("build", "-mod=mod", "-o", ".", ...modules);
  });
  return { etcd: join(directory, "server"), etcdutl: join(directory, "etcdutl") };
}

export async function etcdutlRestore(snapshot, dataDir, flags = [], version = undefined) {
  const { etcdutl } = await etcdRelease(version);
  await outputOf([etcdutl, "snapshot", "restore", snapshot, `--data-dir=${dataDir}`, ...flags]);
  return dataDir;
}

export async function restoredEtcd(snapshot, flags = [], version = undefined) {
  const dataDir = await etcdutlRestore(snapshot, newPath("data"), flags, version);
  return { ...(await startEtcd((await etcdRelease(version)).etcd, dataDir)), dataDir };
}

export const release35 = "3.5.37";
export const olderReleases = process.env.SLOW === "1" ? [release35, "3.6.18"] : [];

/** All names below a directory, with the hashes of the files. */
export function filesOf(directory) {
  return readdirSync(directory, { recursive: true, encoding: "utf8" })
    .sort()
    .map((name) => [
      name,
      statSync(join(directory, name)).isFile() && Bun.hash(readFileSync(join(directory, name))),
    ]);
}

/** Checks that a real etcd fails on a directory of kvraft, and changes nothing. */
export async function startEtcdByMistake(dataDir, flags = [], version = undefined) {
  const [url, peerUrl] = freePorts(2).map((port) => `http://127.0.0.1:${port}`);
  const before = filesOf(dataDir);
  const { status, stderr } = await run([
    "timeout",
    "30",
    (await etcdRelease(version)).etcd,
    `--data-dir=${dataDir}`,
    `--listen-client-urls=${url}`,
    `--advertise-client-urls=${url}`,
    `--listen-peer-urls=${peerUrl}`,
    ...flags,
  ]);
  expect(stderr).toContain("db: is a directory");
  expect(status).not.toBe(0);
  expect(filesOf(dataDir)).toEqual(before);
}
