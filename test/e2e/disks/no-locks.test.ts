import { afterAll, expect, test } from "bun:test";
import { join } from "node:path";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";

// Goal: SQLite reports a file system without locks as busy, so each error that blames another process names both causes.

const env = { KVRAFT_TEST_NO_LOCKS: "1" };
const bothCauses = { stderr: expect.stringMatching(/(another process|a server).*file system.*NFS/) };
const newFile = () => join(temporaryDirectory(), "backup.kvraft");

afterAll(cleanUp);

test("snapshot save names both causes for a destination without locks", async () => {
  await using cluster = await Cluster.start({ nodes: 1 });
  expect(await cluster.cli(["snapshot", "save", newFile()], { env })).toMatchObject(bothCauses);
});
