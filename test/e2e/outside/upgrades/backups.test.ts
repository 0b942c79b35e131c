// Goal: the continuous backup of 0.8.0 goes on through an upgrade, and what 0.8.0 has written is restored without a guess.
import { afterAll, expect, test } from "bun:test";
import { cpSync } from "node:fs";
import { binary, kvraft } from "../../../support/processes/binary.ts";
import { Cluster } from "../../../support/processes/cluster.ts";
import { cleanUp, temporaryDirectory } from "../../../support/processes/processes.ts";
import { awaitSaved } from "../../backups/saved.ts";
import { run } from "../programs.ts";
import { programOf } from "../release-programs.ts";

afterAll(cleanUp);

async function startOld(cluster) {
  for (const server of cluster.servers) Object.assign(server, { binary: await programOf("0.8.0") }).start();
  return cluster.client({ timeoutMs: 60_000 });
}

test("an upgrade under load leaves no gap, and the older command then fails loudly", async () => {
  const to = temporaryDirectory();
  await using cluster = new Cluster({ backup: { to, every: "4s", keep: 1000, continuous: "200ms" } });
  const client = await startOld(cluster);
  await awaitSaved(client, 1);
  let [isLoaded, revision] = [true, 1];
  const load = (async () => {
    for (; isLoaded && revision < 100_000; await Bun.sleep(5))
      revision = await client.put("count", `${revision + 1}`);
  })();
  const awaitProgress = () => awaitSaved(client, revision + 20);
  for (const [index, server] of cluster.servers.entries()) {
    await awaitProgress();
    expect(await cluster.stop(index)).toBe(0);
    Object.assign(server, { binary }).start();
    await cluster.awaitCaughtUp(index);
  }
  await cluster.awaitStatus("a restore test at level 8", (nodes) =>
    nodes.every((node) => node.level === 8 && node.backup?.testAgeMs >= 0),
  );
  await awaitProgress();
  isLoaded = false;
  await load;
  await awaitSaved(client, revision);
  for (const { backup } of await client.status())
    expect([backup.gaps, backup.fork, backup.testFailure]).toEqual([0, undefined, undefined]);
  for (const index of [0, 1, 2]) await cluster.stop(index);

  const listed = Bun.JSONL.parse((await kvraft(["snapshot", "list", to, "-o", "json"])).stdout).at(-1);
  expect([listed.changes, listed.forks]).toMatchObject([
    [{ kind: "span", fromRevision: 1, toRevision: revision }],
    undefined,
  ]);
  for (let at = revision; at > 1; at -= Math.ceil(revision / 12))
    expect((await kvraft(["snapshot", "inspect", to, "--to", `${at}`])).stdout).toContain(`revision ${at},`);
  const older = await run([await programOf("0.8.0"), "snapshot", "inspect", to, "--to", "latest"]);
  expect(older).toMatchObject({ status: 2, stderr: expect.stringMatching(/it has (format 2|level 8)/) });
});

test("a restore asks where a clone under 0.8.0 has continued production's chain", async () => {
  const backup = { to: temporaryDirectory(), continuous: "200ms" };
  await using production = new Cluster({ nodes: 1, backup });
  await using clone = new Cluster({ nodes: 1, backup });
  await awaitSaved(await startOld(production), 1);
  await production.stop(0);
  cpSync(production.dataDir(0), clone.dataDir(0), { recursive: true });
  const clients = [await startOld(production), await startOld(clone)];
  for (const client of clients) await awaitSaved(client, 1);
  for (const [at, value] of [
    [1, "staging"],
    [0, "production"],
    [1, "staging"],
  ])
    await awaitSaved(clients[at], await clients[at].put("who", value));
  const asked = await kvraft(["snapshot", "inspect", backup.to, "--to", "latest"]);
  expect(asked).toMatchObject({
    code: 2,
    stderr: expect.stringMatching(/two histories.*revision 3.*revision 2/s),
  });
  expect((await kvraft(["snapshot", "list", backup.to])).stdout).toContain("FORK");
});
