import { afterAll, expect, test } from "bun:test";
import { realEnv } from "../../../src/env/real-env.ts";
import { restoreIntoDirectory } from "../../../src/offline/restore.ts";
import { supportedLevel } from "../../../src/wire/feature-level.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { backupOf } from "../../support/state/prepared.ts";
import { hangMs } from "../../support/wait.ts";
import { startAll } from "../standby/sites.ts";

afterAll(cleanUp);

test.each([31, 32])(
  "revisions cross 2^%d in writes, reads of the past, watches, files and a compaction",
  async (power) => {
    await using cluster = new Cluster({ nodes: 1, etcd: {} });
    const config = {
      me: 0,
      servers: [{ host: "127.0.0.1", port: cluster.ports[0]! }],
      dataDir: cluster.dataDir(0),
    };
    const { checked, rows } = backupOf("a");
    const origin = { checksum: checked.checksum, servers: cluster.endpoints, level: supportedLevel };
    const env = realEnv();
    env.disk.createFolder(config.dataDir, "private");
    await restoreIntoDirectory(
      { ...checked, level: supportedLevel },
      rows,
      { revision: 2 ** power - 10, place: 0, origin },
      { env, config, progress() {} },
    );
    startAll(cluster);
    const client = cluster.client({ timeoutMs: hangMs });
    const revisions: number[] = [];
    for (let count = 0; count < 20; count++) revisions.push(await client.put("k", `${count}`));
    const first = revisions[0]!;
    expect(2 ** power - first).toBeWithin(2, 18);
    expect(revisions).toEqual(revisions.map((_, at) => first + at));
    await client.compact(first + 1);
    await cluster.stop(0);
    cluster.restart(0);
    expect(await client.getRecord("k")).toMatchObject({ created: first, modified: first + 19, count: 20 });
    for (const [at, revision] of revisions.entries())
      if (at > 0) expect(await client.get("k", { revision })).toBe(`${at}`);
    const watched: number[] = [];
    for await (const { revision } of client.watch({ key: "k", from: first + 2 }))
      if (watched.push(revision) === 18) break;
    expect(watched).toEqual(revisions.slice(2));
    await client.compact(first + 19);
    const body = JSON.stringify({ key: btoa("k") });
    const answer = await fetch(`${cluster.etcdUrls[0]}/v3/kv/range`, { method: "POST", body });
    expect((await answer.json()).kvs).toMatchObject([
      { create_revision: `${first}`, mod_revision: `${first + 19}` },
    ]);
  },
);
