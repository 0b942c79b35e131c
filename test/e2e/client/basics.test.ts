import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { Workload } from "../../support/workload.ts";

// The tests of the original design, with their names, on real processes. Most share one cluster. After each test, all
// nodes run.

let cluster: Cluster;
beforeAll(async () => {
  cluster = await Cluster.start();
});
afterAll(async () => {
  await cluster?.[Symbol.asyncDispose]();
  await cleanUp();
});

describe("the tests of the original design", () => {
  test("basic put/get", async () => {
    const client = cluster.client();
    expect(await client.get("basic")).toBeUndefined();
    await client.put("basic", "one");
    expect(await client.get("basic")).toBe("one");
    await client.put("basic", "two");
    expect(await client.get("basic")).toBe("two");
    expect(await client.delete("basic")).toBe(true);
    expect(await client.get("basic")).toBeUndefined();
    expect(await client.delete("basic")).toBe(false);
    // Each node is asked alone. A follower sends the command to the leader.
    for (const index of cluster.ports.keys()) {
      const run = (...args: string[]) => cluster.cli(["-e", cluster.address(index), ...args]);
      expect(await run("put", `basic ${index}`, "via the command line")).toMatchObject({
        stdout: "OK\n",
        stderr: "",
        code: 0,
      });
      expect(await client.get(`basic ${index}`)).toBe("via the command line");
    }
  });

  test("get state", async () => {
    const nodes = await cluster.awaitEqual();
    const leaders = nodes.filter((node) => node.role === "leader");
    expect(leaders).toHaveLength(1);
    expect(nodes.filter((node) => node.role === "follower")).toHaveLength(2);
    expect(new Set(nodes.map((node) => node.term)).size).toBe(1);
    expect(new Set(nodes.map((node) => node.clusterId)).size).toBe(1);
    expect(new Set(nodes.map((node) => node.nodeId)).size).toBe(3);
    expect(nodes.map((node) => node.leader)).toEqual(Array(3).fill(leaders[0]!.address));
    expect(nodes.map((node) => node.state)).toEqual(Array(3).fill("formed"));
  });

  test("re-election", async () => {
    const client = cluster.client();
    await client.put("before the election", "kept");
    const leader = await cluster.awaitLeader();
    const { term: oldTerm } = (await cluster.status())[leader]!;
    await cluster.kill9(leader);
    const next = await cluster.awaitLeader();
    expect(next).not.toBe(leader);
    expect((await cluster.status())[next]!.term!).toBeGreaterThan(oldTerm!);
    expect(await client.get("before the election")).toBe("kept");
    await client.put("after the election", "taken");
    cluster.restart(leader);
    await cluster.awaitEqual();
  });

  test("follower failure and recovery", async () => {
    await using cluster = await Cluster.start();
    const client = cluster.client();
    const leader = await cluster.pinLeader();
    const { term } = (await cluster.status())[leader]!;
    // The former leader, whose election timeout is short.
    const follower = 0;
    await cluster.kill9(follower);
    for (let number = 0; number < 50; number++) await client.put(`missed ${number}`, `value ${number}`);
    cluster.restart(follower);
    const nodes = await cluster.awaitEqual();
    expect(nodes[follower]!.role).toBe("follower");
    // Neither the failure of a follower nor its return causes an election.
    expect(nodes[leader]).toMatchObject({ role: "leader", term: term! });
    // Now the follower is needed for the majority, so the reads show that it has the entries that it missed.
    const other = 3 - leader - follower;
    await cluster.kill9(other);
    for (let number = 0; number < 50; number++)
      expect(await client.get(`missed ${number}`)).toBe(`value ${number}`);
    cluster.restart(other);
    await cluster.awaitEqual();
  });

  test("log consistency", async () => {
    const workload = new Workload(
      [0, 1, 2, 3].map(() => cluster.client({ timeoutMs: 20_000 })),
      3,
      "consistent",
    );
    for (let round = 0; round < 3; round++) {
      const follower = ((await cluster.awaitLeader()) + 1) % 3;
      await cluster.kill9(follower);
      await Bun.sleep(150);
      cluster.restart(follower);
      const leader = await cluster.awaitLeader();
      await cluster.kill9(leader);
      await Bun.sleep(150);
      cluster.restart(leader);
      await cluster.awaitLeader();
    }
    await workload.stop();
    expect(workload.unknownCount).toBe(0);
    await cluster.awaitEqual();
    // Every node must hold all writes. So each pair of nodes must serve them while the third node is down.
    for (const index of cluster.ports.keys()) {
      await cluster.kill9(index);
      await workload.check(cluster.client());
      cluster.restart(index);
      await cluster.awaitStatus("the node is back", (nodes) => nodes[index]!.applied !== undefined);
      await cluster.awaitEqual();
    }
  });
});
