import { afterAll, beforeAll, expect, test } from "bun:test";
import { join } from "node:path";
import { kvraft } from "../../support/processes/binary.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";

// Goal: SQLite reports a file system without locks as busy, so each error that blames another process names both causes.

const env = { KVRAFT_TEST_NO_LOCKS: "1" };
const bothCauses = { stderr: expect.stringMatching(/(another process|a server).*file system.*NFS/) };
const newFile = () => join(temporaryDirectory(), "backup.kvraft");
let stopped: Cluster;

beforeAll(async () => {
  stopped = await Cluster.start({ nodes: 1 });
  await stopped.stop(0);
});
afterAll(cleanUp);

test.each([
  ["server", () => [stopped.servers[0].configPath]],
  ["doctor", () => [stopped.dataDir(0)]],
  ["snapshot save", () => [newFile(), "--data-dir", stopped.dataDir(0)]],
])("%s names both causes for a data directory without locks", async (command, words) => {
  expect(await kvraft([...command.split(" "), ...words()], { env })).toMatchObject(bothCauses);
});

test("snapshot save names both causes for a destination without locks", async () => {
  await using cluster = await Cluster.start({ nodes: 1 });
  expect(await cluster.cli(["snapshot", "save", newFile()], { env })).toMatchObject(bothCauses);
});
