import { afterAll, expect, test } from "bun:test";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";
import { startPatroni, ttl } from "./patroni.ts";

// Goal: Patroni keeps exactly one of two PostgreSQL servers primary, with kvraft in the place of etcd.

afterAll(cleanUp);

test("Patroni survives the death of kvraft's leader, switches over, and fails over", async () => {
  await using cluster = await Cluster.start({ etcd: {} });
  const client = cluster.client({ timeoutMs: 30_000 });
  const leaderKey = "/service/test/leader";
  const hosts = cluster.ports.map((_, index) => cluster.etcdAddress(index));
  await using one = startPatroni({ hosts }, "one");
  await one.becomes("primary");
  await using two = startPatroni({ hosts }, "two");
  await two.becomes("replica");
  await one.sql("create table t as select 1 as n");
  await two.has("1");

  // Patroni talks to one member at a time, so each member dies once, as the leader. All of it outlasts the lease.
  const held = await client.getRecord(leaderKey);
  for (const { nodeId } of await cluster.status()) {
    await client.transferLeadership(nodeId);
    const leader = await cluster.awaitLeader();
    await cluster.kill9(leader);
    for (let second = 0; second < ttl / 2; second++) {
      expect([await one.is("primary"), await two.is("primary")]).toEqual([true, false]);
      await Bun.sleep(1000);
    }
    cluster.restart(leader);
    await cluster.awaitCaughtUp(leader);
  }
  expect(await client.getRecord(leaderKey)).toMatchObject({ created: held!.created, lease: held!.lease });
  expect(one.log()).not.toMatch(/demot/i);
  expect(two.log()).not.toMatch(/promot/i);

  expect(await one.ctl("switchover", "--leader", "one", "--candidate", "two", "--force")).toContain(
    "Successfully switched over",
  );
  await two.becomes("primary");
  await one.becomes("replica");
  expect(await client.get(leaderKey)).toBe("two");
  await until("two takes writes", async () => (await two.sql("select pg_is_in_recovery()")) === "f");
  await two.sql("insert into t values (2)");
  await one.has("1,2");

  await two.crash();
  await one.becomes("primary");
  await until("one takes writes", async () => (await one.sql("select pg_is_in_recovery()")) === "f");
  await one.sql("insert into t values (3)");
  await one.has("1,2,3");
  expect(await client.get(leaderKey)).toBe("one");
});
