import { afterAll, expect, test } from "bun:test";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { goProgram, outputOf, startEtcd } from "./programs.ts";

// Goal: the cache of go-micro's registry, which reads only the first event of a watch response, misses no service.

afterAll(cleanUp);

const rounds = 5;
const expected = "10 after the start, 0 after the stop\n".repeat(rounds);
const countsOn = async (addresses) => outputOf([await goProgram("micro"), `${addresses}`, `${rounds}`]);

test("on etcd, the cache follows ten services that start and stop together", async () => {
  await using etcd = await startEtcd();
  expect(await countsOn([etcd.address])).toBe(expected);
});

test("on kvraft, the cache follows ten services that start and stop together", async () => {
  await using cluster = await Cluster.start({ etcd: {} });
  await cluster.pinLeader();
  expect(await countsOn(cluster.ports.map((_, index) => cluster.etcdAddress(index)))).toBe(expected);
});
