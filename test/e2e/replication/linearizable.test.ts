import { afterAll, expect, test } from "bun:test";
import { Prng } from "../../../src/env/prng.ts";
import { Cluster, steadyTimings } from "../../support/processes/cluster.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";
import { DirectReads } from "../direct-reads.ts";
import { startProxied } from "../proxied-cluster.ts";

// A suspended leader does not know that there is a new leader. When it continues, reads wait in its socket. Each of them
// began after the new value was acknowledged. Goal: no read returns the old value.

afterAll(cleanUp);

const rounds = 3;

test("reads stay linearizable when the leader is suspended (SIGSTOP), a new one takes writes, and the old one continues (SIGCONT)", async () => {
  await using cluster = await Cluster.start();
  await sleepThroughWrites(cluster, () => {});
});

test("reads stay linearizable when the old leader continues and cannot reach the others", async () => {
  await using cluster = new Cluster();
  const proxies = await startProxied(cluster, new Prng(1));
  // Without this cut, the old leader would read the messages of its peers in the same turn as the first reads, and step
  // down in time.
  await sleepThroughWrites(cluster, (leader, isCut) => proxies.setCut(leader, isCut));
});

/** `setCut` separates the leader from its peers, and connects them again. */
async function sleepThroughWrites(
  cluster: Cluster,
  setCut: (leader: number, isCut: boolean) => void,
): Promise<void> {
  const client = cluster.client({ timeoutMs: 20_000 });
  for (let round = 0; round < rounds; round++) {
    const leader = await cluster.awaitLeader();
    await client.put("register", `old ${round}`);
    const direct = new DirectReads(cluster.ports[leader]!);
    expect(await direct.get("register", 5_000)).toBe(`old ${round}`);

    cluster.pause(leader);
    setCut(leader, true);
    // These reads begin before the write, so the old value is a correct answer.
    const early = Array.from({ length: 10 }, () => direct.get("register", 2_500));
    await client.put("register", `new ${round}`);
    const late = Array.from({ length: 100 }, () => direct.get("register", 800));
    await Bun.sleep(20);
    cluster.resume(leader);
    const wokenUntil = performance.now() + 300;
    while (performance.now() < wokenUntil) {
      late.push(direct.get("register", 500));
      await Bun.sleep(1);
    }
    for (const value of await Promise.all(early))
      expect([`old ${round}`, `new ${round}`, undefined]).toContain(value);
    for (const value of await Promise.all(late)) expect([`new ${round}`, undefined]).toContain(value);
    setCut(leader, false);
    await direct.close();
    await until("the old leader follows", async () => (await cluster.status())[leader]!.role !== "leader");
    expect(await client.get("register")).toBe(`new ${round}`);
  }
}

test("reads stay linearizable when a leader can reach its client but not its peers", async () => {
  // Both followers are suspended, and the leader runs.
  await using cluster = await Cluster.start({ timings: steadyTimings });
  const client = cluster.client({ timeoutMs: 20_000 });
  await client.put("register", "old");
  const leader = await cluster.awaitLeader();
  const direct = new DirectReads(cluster.ports[leader]!);
  expect(await direct.get("register", 5_000)).toBe("old");
  for (const index of cluster.ports.keys()) if (index !== leader) cluster.pause(index);
  await Bun.sleep(20);
  // The node still believes that it leads. It cannot know that, so it must not answer.
  const alone = await Promise.all(Array.from({ length: 50 }, () => direct.get("register", 1_500)));
  expect(alone.filter((value) => value !== undefined)).toEqual([]);
  for (const index of cluster.ports.keys()) if (index !== leader) cluster.resume(index);
  await cluster.awaitLeader();
  expect(await client.get("register")).toBe("old");
  await direct.close();
});
