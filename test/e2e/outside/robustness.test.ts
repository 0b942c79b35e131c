import { afterAll, expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { createServer } from "node:net";
import { Prng } from "../../../src/env/prng.ts";
import { TestCa } from "../../support/certificates.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { freePorts } from "../../support/processes/ports.ts";
import { atEnd, cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";
import { repetitions } from "../../support/repetitions.ts";
import { until } from "../../support/wait.ts";
import { makeSecureFiles } from "../cluster-security.ts";
import { startProxied } from "../proxied-cluster.ts";
import { open } from "../security/main-port-stranger.ts";
import { background, goProgram } from "./programs.ts";

// Goal: etcd's own robustness traffic and validators find no fault, while leaders are killed, paused and cut off.
// Values of all sizes, lists and stalled watches run beside it, and each watch must reach the last revision.

afterAll(cleanUp);

/**
 * etcd's traffic can neither use TLS nor log in. So it goes through relays, which dial the main ports of a secure cluster
 * with the certificate of the user root.
 */
async function onMainPorts() {
  const [key, ca] = [makeSecureFiles(), await TestCa.make(temporaryDirectory())];
  const root = await ca.client("root");
  const tls = { cert: key.cert, key: key.key, clientCa: root.ca, clientAuth: "optional" };
  const cluster = new Cluster({ key, settings: { tls }, history: { automatic: false } });
  const way = { cert: readFileSync(root.cert), key: readFileSync(root.key), ALPNProtocols: ["h2"] };
  const urls = cluster.ports.map((port) => {
    const relay = createServer({ noDelay: true }, (near) => {
      const far = open(port, way).setNoDelay(true);
      for (const [from, to] of [
        [near, far],
        [far, near],
      ])
        from
          .on("error", () => {})
          .on("close", () => to.destroy())
          .pipe(to);
    });
    const [own] = freePorts(1);
    relay.listen(own, "127.0.0.1");
    atEnd(() => void relay.close());
    return `http://127.0.0.1:${own}`;
  });
  return { cluster, urls };
}

async function onEtcdPorts() {
  const cluster = new Cluster({ etcd: {}, history: { automatic: false } });
  return { cluster, urls: cluster.etcdUrls };
}

for (const [traffic, ports, prepare] of [
  ["etcd", "etcd", onEtcdPorts],
  ["kubernetes", "etcd", onEtcdPorts],
  ["etcd", "main", onMainPorts],
])
  for (let round = 1; round <= repetitions(1, 3); round++)
    test(`${traffic} traffic on the ${ports} ports is valid through faults, round ${round}`, async () => {
      const program = await goProgram("robustness");
      const { cluster: prepared, urls } = await prepare();
      await using cluster = prepared;
      const proxies = await startProxied(cluster, new Prng(round));
      await cluster.awaitEqual();
      const flags = [`-endpoints=${urls}`, `-traffic=${traffic}`, `-seed=${round}`];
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
