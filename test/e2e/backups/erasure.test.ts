// Goal: the manual's steps erase a value from the members and the backups, and keep the newer history.
// test/cluster/backup/lost-files.real.test.ts shows that the restore test raises no alarm after them.
import { afterAll, expect, test } from "bun:test";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { binary, cleanEnvironment, kvraft } from "../../support/processes/binary.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp, temporaryDirectory, track } from "../../support/processes/processes.ts";
import { awaitSaved } from "./saved.ts";

afterAll(cleanUp);

const patiently = "--timeout=120s";

test("after snapshot now, the older backups can go without an alarm", async () => {
  const to = join(temporaryDirectory(), "backups");
  const backup = { to, continuous: "200ms" };
  await using cluster = await Cluster.start({ backup });
  const client = cluster.client({ timeoutMs: 60_000 });
  await client.put("person/1", "a secret");
  await awaitSaved(client, await client.put("port", "1"));
  await client.delete("person/1");
  const erased = await client.put("port", "2");
  await client.put("port", "3");
  await client.put("person/2", "another");
  await client.delete("person/2");
  expect(await cluster.cli(["compact", "--purge", `${erased}`, patiently])).toMatchObject({
    code: 0,
    stderr: expect.stringMatching(/names of deleted keys can stay.*"kvraft snapshot now"/s),
  });

  // Nothing is written in between, and the two backups still need different names.
  const first = (await cluster.cli(["snapshot", "now", patiently])).stdout;
  const { name, file } = JSON.parse((await cluster.cli(["snapshot", "now", "-o", "json", patiently])).stdout);
  expect(first).toMatch(/\/backups\/kvraft-\S+\.kvraft\n$/);
  expect([file, `${file}\n` === first]).toEqual([join(to, name), false]);
  expect(readFileSync(file).includes("person/")).toBe(false);
  await Bun.$`find ${to} -maxdepth 1 -name ${"kvraft-*"} ! -name ${name.replace(/kvraft$/, "*")} -delete`;
  expect(readdirSync(to).filter((each) => each.endsWith(".kvraft"))).toEqual([name]);

  await awaitSaved(client, await client.put("later", "1"));
  expect((await client.status()).map(({ backup }) => [backup.gaps, backup.failures])).toEqual(
    Array(3).fill([0, 0]),
  );
  expect((await cluster.cli(["history", "port"])).stdout).toMatch(/^\d+\tput\t3\n\d+\tput\t2\n/);
  const restored = (await kvraft(["export", "--backup", to])).stdout;
  expect([restored.includes("later"), restored.includes("person/1")]).toEqual([true, false]);
});

test("snapshot now names a storage that refuses, and a cluster without backups", async () => {
  const to = join(temporaryDirectory(), "backups");
  writeFileSync(to, "a file is in the way");
  await using refused = await Cluster.start({ nodes: 1, backup: { to } });
  expect(await refused.cli(["snapshot", "now", patiently])).toMatchObject({
    code: 5,
    stderr: expect.stringMatching(/keeps trying: it has failed at .*backups/),
  });
  await using plain = await Cluster.start({ nodes: 1 });
  expect(await plain.cli(["snapshot", "now", patiently])).toMatchObject({
    code: 4,
    stderr: expect.stringContaining("no member that answers has the setting backup"),
  });
});

test("snapshot now waits for a server that is slower than its status may be", async () => {
  await using cluster = await Cluster.start({
    nodes: 1,
    backup: { to: join(temporaryDirectory(), "backups") },
  });
  cluster.pause(0);
  const now = cluster.cli(["snapshot", "now", patiently]);
  await Bun.sleep(2_500);
  cluster.servers[0].signal("SIGCONT");
  expect(await now).toMatchObject({ code: 0 });
});

test("snapshot now does not call its request undone when the server ends during the wait", async () => {
  const to = join(temporaryDirectory(), "backups");
  writeFileSync(to, "a file is in the way");
  await using cluster = await Cluster.start({ nodes: 1, backup: { to } });
  await cluster.cli(["snapshot", "now", patiently]);
  const command = [binary, "-e", cluster.endpoints, "snapshot", "now"];
  const now = track(Bun.spawn(command, { env: cleanEnvironment(), stderr: "pipe" }));
  // After a failed backup, the command says that it waits, once it has made its request.
  expect(Buffer.from((await now.stderr.getReader().read()).value).toString()).toContain("the next attempt");
  await cluster.kill9(0);
  expect(await now.exited).toBe(5);
});
