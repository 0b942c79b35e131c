// Goal: with the default timings, distance and a CPU limit fail no request. The previous release is the control. A busy
// machine causes elections in both, so their numbers are printed, and not compared.
import { afterAll, expect, test } from "bun:test";
import { Prng } from "../../../../src/env/prng.ts";
import { binary } from "../../../support/processes/binary.ts";
import { Cluster } from "../../../support/processes/cluster.ts";
import { cleanUp } from "../../../support/processes/processes.ts";
import { Proxies } from "../../proxied-cluster.ts";
import { LimitedCluster } from "../cgroups.ts";
import { previousRelease, programOf } from "../release-programs.ts";

afterAll(cleanUp);

const defaults = { timings: {} };

const situations = {
  "150 ms from each member to each other": {
    make() {
      const cluster = new Cluster(defaults);
      new Proxies(cluster, new Prng(1), {
        lossPercent: 0,
        delayPercent: 100,
        delayMsMin: 150,
        delayMsMax: 150,
      });
      return cluster;
    },
    limit() {},
  },
  "full load on members with a tenth of a core each": {
    make: () => new LimitedCluster([1024, 1024, 1024], defaults),
    limit: (cluster) => cluster.limitProcessors(0.1),
  },
};

async function loadIn({ make, limit }, program: string) {
  await using cluster = make();
  for (const server of cluster.servers) Object.assign(server, { binary: program }).start();
  await cluster.awaitLeader();
  await cluster.awaitEqual();
  limit(cluster);
  const before = await cluster.term();
  const { code } = await cluster.cli(["bench", "--seconds", "20", "--key-count", "100"], {
    timeoutMs: 90_000,
  });
  return { code, text: `${(await cluster.term()) - before} elections` };
}

for (const [title, situation] of Object.entries(situations))
  test(title, async () => {
    const programs = [binary, await programOf(previousRelease)];
    const [own, control] = await Promise.all(programs.map((program) => loadIn(situation, program)));
    console.log(`${title}: ${own.text}; ${previousRelease} has ${control.text}`);
    expect(own.code).toBe(0);
  });
