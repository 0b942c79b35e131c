import { afterAll, expect, test } from "bun:test";
import { readdirSync } from "node:fs";
import { LevelDB } from "kvraft/leveldb";
import { kvraft } from "../../support/processes/binary.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { freePorts } from "../../support/processes/ports.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";

afterAll(cleanUp);

async function withEtcdData(directory = temporaryDirectory()): Promise<string> {
  for (const name of ["snap/db", "wal/0000000000000000-0000000000000000.wal"])
    await Bun.write(`${directory}/member/${name}`, "data");
  return directory;
}

const commands = /data of etcd.* {2}etcdctl snapshot save .* {2}kvraft snapshot restore /s;

test.each([
  ...["", "/member", "/member/wal", "/member/snap"].map((part) => [
    "server --exit-with-stdin kvraft.yml",
    part,
  ]),
  ["server --check-config kvraft.yml", ""],
  ["dev --nodes 1 --port PORT --data-dir DIR", ""],
  ["doctor DIR", ""],
  ["auth reset DIR", ""],
  ["snapshot save a.kvraft --data-dir DIR", ""],
  ["snapshot restore a.kvraft kvraft.yml", ""],
  ["snapshot restore DIR kvraft.yml --data-dir new", ""],
  ["snapshot inspect DIR", ""],
  ["snapshot list DIR", ""],
])("%s refuses etcd's directory%s, and writes nothing there", async (line, part) => {
  const [directory, cwd, [port]] = [await withEtcdData(), temporaryDirectory(), freePorts(1)];
  const config = { me: 0, servers: [{ ip: "127.0.0.1", port }], dataDir: directory + part };
  await Bun.write(`${cwd}/kvraft.yml`, JSON.stringify(config));
  const outcome = await kvraft(line.replace("PORT", `${port}`).replace("DIR", directory).split(" "), { cwd });
  expect(outcome).toMatchObject({ code: 2, stderr: expect.stringMatching(commands) });
  expect(readdirSync(directory, { recursive: true }).length).toBe(5);
});

test("the embedded database refuses it too", async () => {
  const directory = await withEtcdData();
  expect(() => LevelDB.open(directory, { createIfMissing: true })).toThrow(commands);
});

test("a server that has data of its own beside that of etcd starts", async () => {
  await using cluster = await Cluster.start({ nodes: 1 });
  const client = cluster.client({ timeoutMs: 20_000 });
  await client.put("a", "1");
  await cluster.kill9(0);
  await withEtcdData(cluster.dataDir(0));
  cluster.restart(0);
  expect(await client.get("a")).toBe("1");
});
