import { afterAll, expect, test } from "bun:test";
import { chmodSync, mkdirSync, readdirSync, statSync, writeFileSync } from "node:fs";
import { kvraft } from "../../support/processes/binary.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";

// Goal: no other user of the machine can read a file with values, whatever the umask and the mode of its directory are.

const umask = process.umask(0o022);
afterAll(async () => {
  process.umask(umask);
  await cleanUp();
});

const modeOf = (path: string) => statSync(path, { throwIfNoEntry: false })?.mode ?? 0;
const filesIn = (directory: string) =>
  readdirSync(directory, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map(({ parentPath, name }) => `${parentPath}/${name}`.slice(directory.length + 1));
const exposedIn = (directory: string) =>
  filesIn(directory).filter(
    (name) => !name.endsWith("LOCK") && (modeOf(`${directory}/${name}`) & 0o077) !== 0,
  );

test("new files are private, and a start makes the existing ones private, except those of a person", async () => {
  const out = temporaryDirectory();
  await using cluster = new Cluster({ nodes: 1, limits: { memtableBytes: 4096 } });
  const [server] = cluster.servers;
  const dataDir = cluster.dataDir(0);
  mkdirSync(dataDir, { recursive: true, mode: 0o755 });
  server.start();
  const client = cluster.client({ timeoutMs: 60_000 });
  while (filesIn(dataDir).filter((name) => name.endsWith(".run")).length < 2)
    await client.put("secret", "x".repeat(5000));
  for (const words of [
    ["export", `${out}/keys.jsonl`],
    ["snapshot", "save", `${out}/backup.kvraft`],
    ["snapshot", "save", `${out}/etcd.db`, "--format", "etcd"],
    ["export", "--backup", `${out}/backup.kvraft`, "--format", "env", `${out}/app.env`],
  ])
    expect((await cluster.cli(words)).code).toBe(0);
  await cluster.kill9(0);
  expect([exposedIn(dataDir), exposedIn(out)]).toEqual([[], []]);

  mkdirSync(`${dataDir}/set-aside/log`, { recursive: true });
  for (const name of ["set-aside/log/old", "notes.txt"]) writeFileSync(`${dataDir}/${name}`, "");
  for (const name of filesIn(dataDir)) chmodSync(`${dataDir}/${name}`, 0o644);
  server.start();
  await client.put("secret", "x");
  await cluster.kill9(0);
  expect(exposedIn(dataDir).filter((name) => name !== "member")).toEqual(["notes.txt"]);

  // The server's user must read this mark, also if root has written it.
  expect((await kvraft(["auth", "reset", dataDir])).code).toBe(0);
  expect(modeOf(`${dataDir}/auth-reset`) & 0o777).toBe(0o644);
});

test("snapshot save refuses an empty variable for its key, instead of saving without encryption", async () => {
  const out = temporaryDirectory();
  await using cluster = await Cluster.start({ nodes: 1 });
  const save = ["-e", cluster.endpoints, "snapshot", "save", `${out}/backup.kvraft`];
  const { code, stderr } = await kvraft(save, { env: { KVRAFT_BACKUP_KEYFILE: "" } });
  expect([code, stderr, filesIn(out)]).toEqual([
    2,
    expect.stringContaining("KVRAFT_BACKUP_KEYFILE is empty"),
    [],
  ]);
});
