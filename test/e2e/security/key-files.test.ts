// Goal: a key that is no secret, is lost, or has gained a blank is named as the cause.
import { afterAll, describe, expect, test } from "bun:test";
import { cleanUp } from "../../support/processes/processes.ts";
import { canMakeMachines } from "../stock/machines.ts";
import { secureMachines } from "./secure-machines.ts";

afterAll(cleanUp);

const configOf = (servers, more = "") =>
  `servers: [${servers}]\nlisten: 0.0.0.0:5001\ndataDir: data\nsecure: true\nclusterKey: cluster.key\n${more}`;
const weakKey = "0".repeat(64);
const untilStatusHas = (text) =>
  `until kvraft status 2>&1 | grep -q '${text}'; do sleep 0.2; done; kvraft status`;

describe.skipIf(!canMakeMachines)("the cluster key", () => {
  test("that is no secret forms no new cluster, and leaves a directory that another key can use", async () => {
    const { db1, db2 } = await secureMachines();
    for (const [me, server] of [db1, db2].entries()) {
      server.write("kvraft.yml", configOf("db1, db2", `me: ${me}`));
      server.write("cluster.key", weakKey);
    }
    await db2.start();
    expect(await db1.run("kvraft server kvraft.yml; echo $?")).toMatch(
      /Cannot form a secure cluster: The cluster key "cluster.key" is no secret.*cert key.*\n2\n$/s,
    );
    await db2.stop();
    await db1.run("rm cluster.key; kvraft cert key --dir .");
    db2.write("cluster.key", db1.read("cluster.key"));
    await Promise.all([db1.start(), db2.start()]);
    expect(await db1.run("kvraft health --wait 60s")).toContain("2 of 2");
    expect(await db1.run("kvraft status")).not.toContain("ClusterKeyWeak");
  }, 120_000);

  test("that is no secret is reported by a cluster that runs, joins, is restored or follows", async () => {
    const { db1, db2, db3, stranger: db4, copy } = await secureMachines();
    db1.write("kvraft.yml", configOf("db1"));
    await db1.run("kvraft cert key --dir .");
    await db1.start();
    await db1.run("kvraft put a 1 --timeout 60s; kvraft snapshot save a.kvraft");
    await db1.stop();
    for (const server of [db1, db2, db3, db4]) server.write("cluster.key", weakKey);
    await db1.start();
    db2.write("kvraft.yml", configOf("db2, db1", "me: 0"));
    await db2.start("kvraft.yml --join db1:5001");
    db3.write("kvraft.yml", configOf("db3"));
    copy(db1, db3, "a.kvraft");
    await db3.run("kvraft snapshot restore a.kvraft kvraft.yml");
    await db3.start();
    db4.write("kvraft.yml", configOf("db4", "standby: {urlFile: primary.url}"));
    await db1.run(
      "kvraft user add standby --url --timeout 60s > primary.url; kvraft user grant standby admin",
    );
    copy(db1, db4, "primary.url");
    await db4.start();
    for (const server of [db1, db2, db3, db4]) {
      expect(await server.run("kvraft get a --timeout 60s")).toBe("1\n");
      expect(await server.run("kvraft status")).toContain("ClusterKeyWeak");
    }
  }, 180_000);

  test("shows in the status while its file is lost, and a blank after it is named", async () => {
    const { db1, db2, copy } = await secureMachines();
    db1.write("kvraft.yml", configOf("db1"));
    await db1.run("kvraft cert key --dir .");
    await db1.start();
    copy(db1, db2, "kvraft.yml", "cluster.key");
    await db2.run('kvraft() { command kvraft -c kvraft.yml "$@"; }');
    await db1.run("mv cluster.key away.key");
    expect(await db2.run(untilStatusHas("KeyFileUnusable"))).toMatch(/no\s+such\s+file/);
    await db1.run("mv away.key cluster.key");
    await db2.run("while kvraft status | grep -q KeyFileUnusable; do sleep 0.2; done");

    db2.write("cluster.key", `${db1.read("cluster.key").trim()} \n`);
    expect(await db2.run("kvraft get a")).toContain("that file ends with a blank");
  }, 120_000);
});
