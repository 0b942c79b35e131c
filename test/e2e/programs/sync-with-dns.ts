/** sync-dns.test.ts runs this program in its own network and with its own mounts. It prints each case's outcome as JSON. */
import { writeFileSync } from "node:fs";
import { kvraft } from "../../support/processes/binary.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { nameServer } from "../../support/processes/name-server.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";

const file = `${temporaryDirectory()}/resolv.conf`;
writeFileSync(
  file,
  "nameserver 127.0.0.2\nsearch ns.svc.k8s.test svc.k8s.test k8s.test node.test\noptions ndots:5\n",
);
await Bun.$`ip link set lo up && mount --bind ${file} /etc/resolv.conf`;
// The first label of a name says how the cluster's DNS answers for it, and how the upstream servers do.
const reactions = { silent: [], failing: ["SERVFAIL", "NXDOMAIN"], absent: ["NXDOMAIN", "SERVFAIL"] };
const react = (name) => reactions[name.split(".")[0]][name.endsWith(".k8s.test") ? 0 : 1];
await nameServer(react, { hostname: "127.0.0.2", port: 53 });

const pod = (label) => `${label}.members.ns.svc:5001`;
async function sync(wanted, surplus, env = {}) {
  const flags = [
    "--within=*",
    "--optional-credentials",
    "--timeout=4s",
    "--yes",
    "-e",
    `${wanted},${pod(surplus)}`,
  ];
  const { code, stderr } = await kvraft(["member", "sync", ...wanted.split(","), ...flags], { env });
  return { code, stderr };
}
{
  await using healthy = await Cluster.start({ nodes: 1 });
  await using leaderless = await Cluster.start({ nodes: 2 });
  await leaderless.kill9(await leaderless.awaitLeader());
  const cases = {
    silent: sync(pod("failing"), "silent"),
    failing: sync(pod("absent"), "failing"),
    noAnswer: sync(
      leaderless.address(leaderless.servers.findIndex(({ isRunning }) => !isRunning)),
      "failing",
    ),
    noPassword: sync(healthy.endpoints, "failing", { KVRAFT_USER: "root", KVRAFT_PASSWORD_FILE: "absent" }),
    absent: sync(pod("failing"), "absent"),
    noKeyYet: sync(pod("failing"), "absent", {
      KVRAFT_SERVERS: `${pod("failing")},${pod("absent")}`,
      KVRAFT_SECURE: "true",
      KVRAFT_CLUSTERKEY: "absent",
    }),
    healthy: sync(healthy.endpoints, "failing"),
    leaderless: sync(leaderless.endpoints, "failing"),
  };
  for (const name of Object.keys(cases)) cases[name] = await cases[name];
  console.log(JSON.stringify(cases));
}
await cleanUp();
process.exit(0);
