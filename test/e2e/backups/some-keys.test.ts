// `rollback --backup` and `export --backup`, with the binary.
import { afterAll, expect, test } from "bun:test";
import { existsSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { kvraft } from "../../support/processes/binary.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";
import { hangMs } from "../../support/wait.ts";
import { Terminal } from "../terminal.ts";
import { awaitSaved } from "./saved.ts";

afterAll(cleanUp);

const all = async (client) =>
  Object.fromEntries((await client.scan().toArray()).map((row) => [row.keyText, row.valueText]));

test("keys of a moment come back from an encrypted chain after the history is gone, and without a server", async () => {
  const [to, keyFile] = [temporaryDirectory(), join(temporaryDirectory(), "backup.key")];
  await kvraft(["snapshot", "keygen", keyFile]);
  await using cluster = await Cluster.start({ nodes: 1, backup: { to, continuous: "200ms", keyFile } });
  const client = cluster.client({ timeoutMs: 60_000 });
  await awaitSaved(client, await client.put("a", "old"));
  for (const key of ["p/changed", "p/deleted", "q"]) await client.put(key, "old");
  const good = await client.put("p/ttl", "old", { ttlMs: 3_600_000 });
  const { expires } = await client.getRecord("p/ttl");
  for (const key of ["p/deleted", "p/ttl", "q"]) await client.delete(key);
  for (const key of ["a", "p/changed"]) await client.put(key, "new");
  await awaitSaved(client, await client.put("p/new", "new"));
  await client.compact();
  const env = { TMPDIR: temporaryDirectory() };
  const rollBack = (...flags) =>
    cluster.cli(["rollback", "--prefix", "p/", "--to", `${good}`, ...flags], { env });
  expect(await rollBack("--yes")).toMatchObject({
    code: 4,
    stderr: expect.stringContaining("--backup SOURCE"),
  });
  const source = ["--backup", to, "--backup-key", keyFile];
  const before = await all(client);
  expect(await rollBack("--backup", to, "--yes")).toMatchObject({
    code: 2,
    stderr: expect.stringContaining("--backup-key"),
  });
  expect(JSON.parse((await rollBack(...source, "--dry-run", "-o", "json")).stdout)).toMatchObject({
    to: good,
    counts: { restore: 2, revert: 1, delete: 1 },
    backup: { isOtherCluster: false },
  });
  expect(await all(client)).toEqual(before);
  const { code, stdout, stderr } = await rollBack(...source, "--only-deleted", "--yes");
  expect([code, stderr.includes("another cluster")]).toEqual([0, false]);
  expect(stdout).toStartWith("restore  p/deleted\nrestore  p/ttl\nrolled back 2 keys");
  expect(await all(client)).toEqual({ ...before, "p/deleted": "old", "p/ttl": "old" });
  expect((await client.getRecord("p/ttl")).expires).toBe(expires);
  expect((await rollBack(...source, "--yes")).code).toBe(0);
  expect(await all(client)).toEqual({ a: "new", "p/changed": "old", "p/deleted": "old", "p/ttl": "old" });

  await cluster.stop(0);
  const exported = await cluster.cli(
    ["export", "--prefix", "p/", "--strip-prefix", "--format", "json", ...source, "--to", `${good}`],
    { env },
  );
  expect(JSON.parse(exported.stdout)).toEqual({ changed: "old", deleted: "old", ttl: "old" });
  expect(readdirSync(env.TMPDIR)).toEqual([]);
});

test("a terminal that is closed at the question leaves no plain backup, and the next command removes what a kill has left", async () => {
  await using cluster = await Cluster.start({ nodes: 1 });
  const [file, keyFile] = ["saved.kvraft", "backup.key"].map((name) => join(cluster.directory, name));
  const [client, env] = [cluster.client({ timeoutMs: 60_000 }), { TMPDIR: temporaryDirectory() }];
  await kvraft(["snapshot", "keygen", keyFile]);
  await client.put("secret", "old");
  await cluster.cli(["snapshot", "save", file, "--backup-key", keyFile]);
  await client.delete("secret");
  const command = ["rollback", "secret", "--backup", file, "--backup-key", keyFile];
  const leftAfter = async (end) => {
    const terminal = new Terminal(["-e", cluster.endpoints, ...command], cluster.directory, env);
    await terminal.see("[y/N] ", hangMs);
    expect(readdirSync(env.TMPDIR)).toHaveLength(1);
    end(terminal);
    await terminal.ended();
    return readdirSync(env.TMPDIR).length;
  };
  expect(await leftAfter((terminal) => terminal.hangUp())).toBe(0);
  for (const signal of ["SIGHUP", "SIGQUIT", "SIGTERM"])
    expect(await leftAfter((terminal) => terminal.kill(signal)), signal).toBe(0);
  expect(await leftAfter((terminal) => terminal.kill("SIGKILL"))).toBe(1);
  expect((await cluster.cli([...command, "--dry-run"], { env })).code).toBe(0);
  expect(readdirSync(env.TMPDIR)).toEqual([]);
});

test("a file of another cluster is named as such, a corrupt one changes nothing, and its export equals the server's", async () => {
  await using other = await Cluster.start({ nodes: 1 });
  await using cluster = await Cluster.start({ nodes: 1 });
  const [file, damaged, out] = ["other.kvraft", "damaged.kvraft", "out"].map((name) =>
    join(other.directory, name),
  );
  const puts = Array.from({ length: 9000 }, (_, at) => ({
    type: "put",
    key: `p/${at}`,
    value: `value ${at}.`,
  }));
  await other.client({ timeoutMs: 60_000 }).batch(puts);
  const patiently = ["--timeout", `${hangMs}ms`];
  expect(await other.cli([...patiently, "snapshot", "save", file])).toMatchObject({ code: 0 });
  const { stdout } = await other.cli([...patiently, "export"]);
  expect(await kvraft(["export", "--backup", file])).toMatchObject({ code: 0, stdout });
  writeFileSync(damaged, readFileSync(file, "latin1").replace("value 8999.", "VALUE 8999."), "latin1");
  const client = cluster.client({ timeoutMs: 60_000 });
  const rollBack = (source) =>
    cluster.cli([...patiently, "rollback", "--prefix", "p/", "--backup", source, "--yes"]);
  expect([(await rollBack(damaged)).code, await client.count()]).toEqual([1, 0]);
  expect([(await kvraft(["export", out, "--backup", damaged])).code, existsSync(out)]).toEqual([1, false]);
  expect(await rollBack(file)).toMatchObject({ code: 0, stderr: expect.stringContaining("another cluster") });
  expect(await client.count()).toBe(9000);
  for (const flags of [
    ["--to", "2"],
    ["--backup-key", file],
    ["--backup", file, "--revision", "2"],
    ["--backup="],
  ])
    expect((await cluster.cli(["export", ...flags])).code).toBe(2);
});

test("export reads a snapshot of etcd", async () => {
  const file = join(temporaryDirectory(), "etcd.db");
  writeFileSync(
    file,
    Bun.gunzipSync(readFileSync(join(import.meta.dir, "../etcd/snapshots/etcd-3.7.db.gz"))),
  );
  const { stdout } = await kvraft(["export", "--backup", file]);
  const { keys } = JSON.parse((await kvraft(["snapshot", "inspect", file, "-o", "json"])).stdout);
  expect(
    new Set(
      stdout
        .trim()
        .split("\n")
        .map((line) => JSON.parse(line))
        .map((row) => row.key ?? row.keyBase64),
    ).size,
  ).toBe(keys);
});
