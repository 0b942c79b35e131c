import { afterAll, expect, test } from "bun:test";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { hangMs, until } from "../../support/wait.ts";
import { Workload } from "../../support/workload.ts";

// Goal: a cluster of three works without one of its nodes. Without two nodes, it gives no wrong answer and loses no
// write. Whether a request is under way at its deadline depends on the machine, so the exact outcomes at a deadline are
// tested in virtual time: test/cluster/server/lost-majority.test.ts.

afterAll(cleanUp);

test("the cluster keeps working when one of three servers is stopped", async () => {
  await using cluster = await Cluster.start();
  const clients = [0, 1].map(() => cluster.client({ timeoutMs: hangMs }));
  const workload = new Workload(clients);
  const leader = await cluster.awaitLeader();
  expect(await cluster.stop(leader)).toBe(0);
  await cluster.awaitLeader();
  const before = workload.acknowledgedCount;
  await until("more writes", () => workload.acknowledgedCount > before + 100);
  await workload.stop();
  await workload.check(cluster.client());
  expect(workload.unknownCount).toBe(0);
  const status = await cluster.cli(["status"]);
  expect(status.code).toBe(0);
  expect(status.stdout).toMatch(new RegExp(`${cluster.address(leader)} +unreachable `));
});

test("with two of three servers down, reads and writes end with the correct status (3 or 5), and nothing is lost", async () => {
  await using cluster = await Cluster.start();
  const leader = await cluster.pinLeader();
  const client = cluster.client({ timeoutMs: hangMs });
  await Promise.all(
    Array.from({ length: 20 }, (_, number) => client.put(`kept ${number}`, `value ${number}`)),
  );
  const [{ lastIndex }] = await cluster.awaitEqual();
  for (const index of cluster.ports.keys()) if (index !== leader) await cluster.kill9(index);

  const briefly = (...words) => cluster.cli(["--timeout", "400ms", ...words]);
  expect(await briefly("get", "kept 1")).toMatchObject({ stdout: "", code: 3 });
  const put = await briefly("put", "perhaps", "there");
  const alone = (await cluster.status())[leader];
  expect([alone.role, put.stdout]).toEqual(["leader", ""]);
  expect(alone.lastIndex > lastIndex ? [5] : [3, 5]).toContain(put.code);
  expect(put.stderr).toContain(put.code === 5 ? "unknown" : "nothing was changed");

  await cluster.kill9(leader);
  for (const words of [
    ["put", "never", "there"],
    ["delete", "kept 1"],
  ])
    expect(await briefly(...words)).toMatchObject({
      stdout: "",
      stderr: expect.stringContaining("nothing was changed"),
      code: 3,
    });
  expect(await briefly("status")).toMatchObject({ code: 3 });

  for (const index of cluster.ports.keys()) cluster.configure(index);
  cluster.restart(leader);
  await cluster.awaitStatus("a server without a leader", (nodes) => nodes[leader].role !== undefined);
  expect(await briefly("get", "kept 1")).toMatchObject({ stdout: "", code: 3 });
  expect(await cluster.cli(["status"])).toMatchObject({ code: 1 });

  for (const index of cluster.ports.keys()) if (index !== leader) cluster.restart(index);
  await cluster.awaitLeader();
  for (let number = 0; number < 20; number++)
    expect(await client.get(`kept ${number}`)).toBe(`value ${number}`);
  expect(await client.get("never")).toBeUndefined();
  expect(put.code === 5 ? ["there", undefined] : [undefined]).toContain(await client.get("perhaps"));
});
