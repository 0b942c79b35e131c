import { afterAll, expect, test } from "bun:test";
import { Cluster } from "./cluster.ts";
import { cleanUp } from "./processes.ts";
import { until } from "./wait.ts";
import { Workload } from "./workload.ts";

// Goal: a cluster of three works without one of its nodes. Without two nodes, it gives no wrong answer and loses no
// write.

afterAll(cleanUp);

test("the cluster keeps working when one of three servers is stopped", async () => {
  await using cluster = await Cluster.start();
  const clients = [0, 1].map(() => cluster.client({ timeoutMs: 20_000 }));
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
}, 40_000);

test("with two of three servers down, reads and writes end with the correct status (3 or 5), and nothing is lost", async () => {
  // With long election timeouts, the remaining leader does not step down while the test asks it.
  const timings = { electionMin: "2s", electionMax: "3s" };
  await using cluster = await Cluster.start({ timings });
  const client = cluster.client();
  await Promise.all(
    Array.from({ length: 20 }, (_, number) => client.put(`kept ${number}`, `value ${number}`)),
  );
  const leader = await cluster.awaitLeader();
  for (const index of cluster.ports.keys()) if (index !== leader) await cluster.kill9(index);

  const fromLeader = ["--timeout", "400ms"];
  const put = await cluster.cli([...fromLeader, "put", "perhaps", "there"]);
  expect(put.stderr).toContain("unknown");
  expect(put).toMatchObject({ stdout: "", code: 5 });
  const get = await cluster.cli([...fromLeader, "get", "kept 1"]);
  expect(get).toMatchObject({ stdout: "", code: 3 });
  expect((await cluster.status())[leader]!.role).toBe("leader");

  await cluster.awaitStatus("the leader stepped down", (nodes) => nodes[leader]!.role !== "leader");
  const refused = await cluster.cli([...fromLeader, "put", "never", "there"]);
  expect(refused.stderr).toContain("nothing was changed");
  expect(refused).toMatchObject({ stdout: "", code: 3 });
  expect(await cluster.cli([...fromLeader, "get", "kept 1"])).toMatchObject({ stdout: "", code: 3 });
  expect(await cluster.cli([...fromLeader, "delete", "kept 1"])).toMatchObject({ stdout: "", code: 3 });
  const status = await cluster.cli(["status"]);
  expect(status).toMatchObject({ code: 1 });

  await cluster.kill9(leader);
  expect(await cluster.cli([...fromLeader, "status"])).toMatchObject({ code: 3 });
  for (const index of cluster.ports.keys()) cluster.restart(index);
  await cluster.awaitLeader(40_000);
  for (let number = 0; number < 20; number++)
    expect(await client.get(`kept ${number}`)).toBe(`value ${number}`);
  expect(await client.get("never")).toBeUndefined();
  expect(["there", undefined]).toContain(await client.get("perhaps"));
}, 58_000);
