// Goal: each task of an operator works on a secure cluster from init, without a further setting or flag.
import { afterAll, describe, expect, test } from "bun:test";
import { cleanUp } from "../../support/processes/processes.ts";
import { canMakeMachines } from "../stock/machines.ts";
import { secret, secureMachines, whatStrangerGets } from "./secure-machines.ts";

afterAll(cleanUp);

const patiently = "--timeout 60s";
const health = "kvraft health --wait 60s";
const until = (condition) => `until ${condition}; do sleep 0.2; done > /dev/null 2>&1`;
const idOf = (row) => `$(kvraft member list | awk '/${row}/ {print $1}')`;

async function startedBy(init) {
  const machines = await secureMachines();
  const { db1, db2, db3, servers, copy } = machines;
  const steps = await db1.run(`kvraft init --servers db1,db2,db3 --yes ${init}`);
  for (const other of [db2, db3]) copy(db1, other, "kvraft.yml", "cluster.key");
  await Promise.all(servers.map((server) => server.start()));
  return { ...machines, steps };
}

describe.skipIf(!canMakeMachines)("a secure cluster", () => {
  test("forms on request, repairs a lost directory, and is scaled by member sync", async () => {
    const { db1, db2, db3, stranger, steps } = await startedBy("--rejoin");
    expect(await whatStrangerGets(stranger)).toEqual([]);
    const [form] = /kvraft form.*/.exec(steps);
    expect(await db2.waitForLog("kvraft form")).not.toMatch(/kvraft form -/);
    expect(await db1.run(`${form} ${patiently}`)).toContain("is formed");
    await db1.run(`kvraft put secret ${secret} ${patiently}; ${health}`);

    const lost = (await db1.run(`echo ${idOf("db3:")}`)).trim();
    await db3.stop();
    await db3.run("mv data lost");
    await db3.start();
    await db1.run(until(`kvraft member list > members && ! grep '${lost}' members`));
    expect(await db3.run(`${health}; kvraft get secret --stale -e db3`)).toMatch(
      /^healthy: 3 of 3.*hunter2/s,
    );

    const sync = `kvraft member sync --within 'db*:5001' --yes ${patiently} db1:5001 db2:5001`;
    expect(await db1.run(sync)).toContain("removed db3:5001");
    await db3.run("wait $server; mv data removed");
    expect(await db1.run(`${sync} db3:5001`)).toContain("reserved a voter for db3:5001");
    await db3.start();
    await db1.run(
      until("kvraft health | grep '^healthy: 3 of 3' && ! kvraft member list | grep 'learner\\|reserved'"),
    );
    expect(await whatStrangerGets(stranger)).toEqual([]);
  }, 180_000);

  test("replaces a member as its log advises, and recovers from the loss of its quorum", async () => {
    const { db1, db2, db3, stranger, servers } = await startedBy("");
    await db1.run(`kvraft put secret ${secret} ${patiently}; ${health}`);
    const url = (await db1.run("kvraft user add shop --prefix shop/ --url")).trim();
    const [, repl] = /connect with: (.*)/.exec(await db1.waitForLog(" ready:"));
    expect(await db1.run(`(cd /; echo 'get secret' | ${repl})`)).toBe(`${secret}\n`);

    const lost = (await db1.run(`echo ${idOf("db3:")}`)).trim();
    await db3.stop();
    await db3.run("mv data lost");
    const advice = await db3.run("timeout 60 kvraft server kvraft.yml");
    await db3.start(`kvraft.yml ${/--join db\d:5001/.exec(advice)[0]}`);
    await db3.run(until("kvraft member list | grep learner"));
    expect(await db3.run(`kvraft member replace ${lost}=${idOf("learner")} ${patiently}`)).toContain(
      "is a voter now",
    );

    for (const server of servers) await server.stop();
    expect(await db1.run("kvraft doctor kvraft.yml")).toEndWith("is whole\n");
    await db1.start("kvraft.yml --force-new-cluster");
    expect(await db1.run(health)).toContain("healthy: 1 of 1");
    expect(await whatStrangerGets(stranger)).toEqual([]);
    for (const server of [db2, db3]) {
      await server.run("mv data aside");
      await server.start("kvraft.yml --join db1:5001");
      expect(await db1.run(`kvraft member add ${server.name}:5001 ${patiently}`)).toContain("is a voter now");
    }
    expect(await db3.run(`kvraft get secret ${patiently}`)).toBe(`${secret}\n`);
    expect(await stranger.run(`KVRAFT_URL='${url}' kvraft put shop/a 1 ${patiently}`)).toBe("OK\n");
  }, 180_000);

  test("makes and tests its backups, and its URLs work after a restore", async () => {
    const { db1, stranger, servers } = await startedBy("");
    await db1.run(`kvraft put secret ${secret} ${patiently}; ${health}`);
    const url = (await db1.run("kvraft user add shop --prefix shop/ --url")).trim();
    const backups = db1.path("backups");
    for (const server of servers) {
      await server.stop();
      await server.run(`mkdir -p ${backups}; echo 'backup: {to: ${backups}, continuous: 1s}' >> kvraft.yml`);
      await server.start();
    }
    await db1.run(until("kvraft status | grep -E 'restore test: (passed|failed)'"));
    expect(await db1.run("kvraft status")).toContain("restore test: passed");
    expect(await db1.run(`kvraft put late 1 ${patiently}; kvraft snapshot save saved.kvraft`)).toContain(
      "saved 2 keys",
    );
    await db1.run(until(`kvraft snapshot inspect ${backups} --to latest | grep ' 2 keys'`));

    for (const server of servers) await server.stop();
    for (const server of servers)
      expect(
        await server.run(`mv data lost; kvraft snapshot restore ${backups} kvraft.yml --to latest`),
      ).toContain("prepared");
    await Promise.all(servers.map((server) => server.start()));
    expect(await db1.run(`kvraft get late ${patiently}`)).toBe("1\n");
    expect(await stranger.run(`KVRAFT_URL='${url}' kvraft put shop/a 1 ${patiently}`)).toBe("OK\n");
  }, 180_000);

  test("serves the console, the metrics and the probes on loopback, and wants a login for the metrics and the keys", async () => {
    const { db1 } = await startedBy("");
    await db1.run(`echo pw | kvraft user add ann --prefix a/ ${patiently}; ${health}`);
    const statusOf = (path, flags = "") =>
      db1.run(`curl -s -o /dev/null -w %{http_code} ${flags} localhost:8001${path}`);
    for (const path of ["/", "/livez", "/readyz"]) expect(await statusOf(path), path).toBe("200");
    const { token } = JSON.parse(
      await db1.run(
        `curl -s localhost:8001/v1/login -H 'Origin: http://localhost:8001' -d '{"user":"ann","password":"pw"}'`,
      ),
    );
    const bearer = `-H 'Authorization: Bearer ${token}'`;
    expect(await statusOf("/v1/kv/a/b", `${bearer} -X PUT -d 1`)).toMatch(/^20/);
    for (const path of ["/metrics", "/v1/status", "/v1/kv/a/b"])
      expect([await statusOf(path), await statusOf(path, bearer)], path).toEqual(["401", "200"]);
  }, 120_000);
});
