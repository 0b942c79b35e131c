import { afterAll, expect, test } from "bun:test";
import { Prng } from "../../../src/env/prng.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { repetitions } from "../../support/repetitions.ts";
import { until } from "../../support/wait.ts";
import { startProxied } from "../proxied-cluster.ts";
import { background, goProgram } from "./programs.ts";

// Goal: etcd's own robustness traffic and validators find no fault, while leaders are killed, paused and cut off.
// Values of all sizes, lists and stalled watches run beside it, and each watch must reach the last revision.

afterAll(cleanUp);

for (const traffic of ["etcd", "kubernetes"])
  for (let round = 1; round <= repetitions(1, 3); round++)
    test(`${traffic} traffic is valid through faults, round ${round}`, async () => {
      const program = await goProgram("robustness");
      await using cluster = new Cluster({ etcd: {}, history: { automatic: false } });
      const proxies = await startProxied(cluster, new Prng(round));
      await cluster.awaitEqual();
      const flags = [`-endpoints=${cluster.etcdUrls}`, `-traffic=${traffic}`, `-seed=${round}`];
      await using judge = background([program, ...flags], { stdin: "pipe" });
      await until("the traffic runs", () => judge.log().includes("running"), 60_000, judge.log);
      const faults = [
        [(index) => cluster.kill9(index), (index) => cluster.restart(index)],
        [(index) => cluster.pause(index), (index) => cluster.resume(index)],
        [(index) => proxies.setCut(index, true), (index) => proxies.setCut(index, false)],
      ];
      for (const [begin, end] of faults) {
        await Bun.sleep(2_000);
        const leader = await cluster.awaitLeader();
        await begin(leader);
        await Bun.sleep(1_500);
        await end(leader);
        await cluster.awaitCaughtUp(leader);
      }
      await Bun.sleep(2_000);
      judge.child.stdin.end();
      const status = await judge.child.exited;
      console.log(judge.log().split("\n").slice(-2).join(""));
      expect([status, judge.log()]).toEqual([0, expect.stringMatching(/valid: \d{3,} operations/)]);
    }, 900_000);
