import { afterAll, expect, test } from "bun:test";
import { Prng } from "../../../src/env/prng.ts";
import { Nodes } from "../../faults/chaos/nodes.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";
import { wipe } from "../directory-losses.ts";
import { GrpcClient } from "../etcd/clients.ts";
import { startProxied } from "../proxied-cluster.ts";
import { startHaproxy, startNginx } from "./etcd-proxies.ts";
import { background, goProgram } from "./programs.ts";

// Goal: no fault ends a watch, a session or a wait for a lock of etcd's Go client (go/survivor), with users on and with
// large values and lists on the same connection. One client stays with each member, so that each fault meets one.

const program = await goProgram("survivor");
const seed = Number(process.env["SEED"] ?? 1);
const login = { user: "root", password: "pw-root" };
/** Long enough for an election, and for an isolated member to know that it has no leader. */
const outageMs = 3_000;
/** Longer than the time limit of a request in the server. */
const noQuorumMs = 8_000;

afterAll(cleanUp);

test(`Go clients outlive all faults, also behind nginx and haproxy (SEED=${seed})`, async () => {
  const timings = { heartbeat: "100ms", electionMin: "1s", electionMax: "1500ms" };
  await using cluster = new Cluster({ etcd: {}, timings, settings: { rejoin: true } });
  const [links] = await Promise.all([
    startProxied(cluster, new Prng(seed)),
    cluster.cli(["form", "--timeout", "60s"]),
  ]);
  const nodes = new Nodes(cluster);
  const members = nodes.members.map((index) => cluster.etcdAddress(index));
  await cluster.awaitEqual();
  using root = new GrpcClient(members[0]);
  await root.enableUsers("app");
  const observer = cluster.client({ ...login, timeoutMs: 5_000 });
  /** Waits for three healthy voters, and returns the leader. */
  const healed = () =>
    until(
      "the cluster is healed",
      async () => {
        nodes.look();
        const all = await observer.status();
        const leader = all.findIndex(({ role }) => role === "leader");
        const areWell = all.every(
          (node) => node.memberCount === 3 && (node.problems ?? node.behind) === undefined,
        );
        return areWell && leader >= 0 ? leader : undefined;
      },
      60_000,
      () => nodes.members.map((index) => nodes.logOf(index).slice(-2000)).join("\n"),
    );

  await using nginx = await startNginx(members);
  await using haproxyTcp = await startHaproxy(members, "tcp");
  await using haproxyHttp = await startHaproxy(members, "http");
  const proxies = Object.entries({ nginx, haproxyTcp, haproxyHttp });
  const routes = [
    `app/all=${members}`,
    ...members.map((address, index) => `app/member${index + 1}=${address}`),
    ...proxies.map(([name, { address }]) => `app/${name}=${address}`),
  ];
  await using clients = background([program, "-user=app", "-password=pw-app", `-seed=${seed}`, ...routes], {
    stdin: "pipe",
  });
  const passed = async (step: string) => {
    const isOver = () => clients.log().includes(`ok ${step}\n`) || clients.child.exitCode !== null;
    await until(step, isOver, 150_000, clients.log);
    const logs = proxies.map(([name, { log }]) => `${name}: ${log().slice(-1000)}`);
    expect(clients.log(), logs.join("\n")).toContain(`ok ${step}\n`);
  };
  await passed("ready");

  const faults: Record<string, (leader: number) => Promise<void>> = {
    // This comes first, while the state to fetch is small.
    "a rejoin": async (leader) => {
      const follower = (leader + 1) % 3;
      await nodes.kill(follower);
      wipe(cluster.dataDir(follower));
      nodes.start(follower);
    },
    "a rolling restart": async () => {
      for (const index of nodes.members) {
        await nodes.stop(index);
        nodes.start(index);
        await healed();
      }
    },
    "kill -9 of the leader": async (leader) => {
      await nodes.kill(leader);
      nodes.start(leader);
    },
    "a pause of the leader": async (leader) => {
      const resume = nodes.pause(leader);
      await Bun.sleep(outageMs);
      resume();
    },
    "an isolated leader": async (leader) => {
      links.setCut(leader, true);
      await Bun.sleep(outageMs);
      links.setCut(leader, false);
    },
    "a lost quorum": async (leader) => {
      const lost = [leader, (leader + 1) % 3];
      await Promise.all(lost.map((index) => nodes.kill(index)));
      await Bun.sleep(noQuorumMs);
      for (const index of lost) nodes.start(index);
    },
  };
  for (const [name, fault] of Object.entries(faults)) {
    await fault(await healed());
    await healed();
    if (clients.child.exitCode === null) clients.child.stdin.write(`${name}\n`);
    await passed(name);
    console.log(`${(performance.now() / 1000).toFixed(1)} s: outlived ${name}`);
  }
  clients.child.stdin.end();
  await passed("finished");
  for (const index of nodes.members) expect(nodes.logOf(index)).not.toContain("bug in kvraft");
}, 600_000);
