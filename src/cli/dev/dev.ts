import { defaultTimeoutMs } from "../../config/config.ts";
import type { DiskLock } from "../../env/disk/disk.ts";
import { formatAddress } from "../../lib/address.ts";
import { KvraftError } from "../../lib/error.ts";
import { usageError } from "../args.ts";
import { loginOptions } from "../auth/login-options.ts";
import type { Call, Client, Command, CommandGroup, Context } from "../context.ts";
import { exitStatus } from "../exit-status.ts";
import { folderFlag } from "../folder-flag.ts";
import { ProgressLine } from "../output/progress-line.ts";
import { runRepl } from "../prompt/repl.ts";
import { leaderOf } from "../status/status.ts";
import { clusterOf, DevCluster, lockFolder } from "./dev-cluster.ts";
import { type DevPlan, parseNodes, planDevCluster, withEtcdPorts } from "./dev-plan.ts";
import { isPortFree, reservePorts } from "./port-reservation.ts";

const dataDirDefault = "data/dev";

/** `dev` ends with an error when the servers have no leader after this many milliseconds. */
const leaderMsMax = 30_000;
const pollMs = 50;

export const devCommand: Command = {
  name: "dev",
  summary: "Start a cluster on this machine, and open a prompt",
  usage: "",
  argumentsMin: 0,
  argumentsMax: 0,
  isShellOnly: true,
  flags: [
    {
      name: "nodes",
      value: "N",
      summary: "the number of servers (default: 3, or as many as in the last run)",
    },
    {
      name: "data-dir",
      value: "DIR",
      summary: `the folder that keeps data and logs between runs (default: ${dataDirDefault})`,
    },
    { name: "etcd", summary: "also serve etcd's API, on the ports 2379, 22379 and 32379" },
  ],
  details: [
    "Starts each server in a process of its own, on 127.0.0.1 from port 5001 upwards. A new cluster skips ports that are",
    "in use. The servers stop when you leave the prompt. The data is kept, and the next kvraft dev continues with it.",
    "",
    "If stdin is a pipe or a file, kvraft runs its lines, as kvraft repl does, and then stops the servers.",
  ].join("\n"),
  examples: [
    "kvraft dev",
    "kvraft dev --nodes 5 --data-dir /tmp/five",
    "printf 'put a 1\\nget a\\n' | kvraft dev",
  ],
  run: async (context, call, groups) => {
    const dataDir = folderOf(call);
    const lock = lockFolder(dataDir);
    const reservation = await reservePorts();
    let cluster: DevCluster | undefined;
    try {
      const plan = await planOf(context, call, dataDir);
      cluster = new DevCluster(plan, lock, (text) => context.stderr.write(`\nkvraft: ${text}\n`));
      return await runCluster(context, call, cluster, plan, reservation, groups);
    } finally {
      reservation.release();
      if (cluster === undefined) lock.release();
    }
  },
};

async function runCluster(
  context: Context,
  call: Call,
  cluster: DevCluster,
  plan: DevPlan,
  reservation: DiskLock,
  groups: readonly CommandGroup[],
): Promise<number> {
  const release = stopOnSignals(cluster);
  try {
    cluster.start();
    announce(context, plan);
    await cluster.listen();
    reservation.release();
    const timeoutMs = call.settings.timeoutMs ?? defaultTimeoutMs;
    const client = await context.openClient(
      plan.servers,
      timeoutMs,
      plan.clusterId,
      await loginOptions(context, call.settings),
    );
    try {
      await awaitLeader(context, client, cluster, plan.dataDir);
      const endpoints = plan.servers.map(formatAddress).join(",");
      return await runRepl(context, client, { ...call.settings, endpoints }, groups);
    } finally {
      await client.close();
    }
  } finally {
    await cluster.stop();
    release();
  }
}

function folderOf(call: Call): string {
  const { endpoints, configPath } = call.settings;
  if (endpoints !== undefined || configPath !== undefined)
    throw usageError("dev starts its own servers; leave out --endpoints and --config", devCommand);
  return folderFlag(call, "data-dir", devCommand) ?? dataDirDefault;
}

async function planOf(context: Context, call: Call, dataDir: string): Promise<DevPlan> {
  const nodes = call.flags.get("nodes");
  const count = typeof nodes === "string" ? parseNodes(nodes) : undefined;
  const { refuseOldFolders } = await import("../snapshot/migration.ts");
  const plan = await planDevCluster(context, dataDir, count, {
    isFree: isPortFree,
    clusterOf,
    checkFolders: (servers) => refuseOldFolders(servers, false),
  });
  return call.flags.has("etcd") ? withEtcdPorts(plan, isPortFree) : plan;
}

function announce(context: Context, plan: DevPlan): void {
  const addresses = plan.servers.map(formatAddress);
  const lines = [
    `Starting ${addresses.length} ${addresses.length === 1 ? "server" : "servers"}: ${addresses.join(" ")}`,
    ...plan.notes,
    `Data and logs: ${plan.dataDir} (kept between runs)`,
    `Console and HTTP API: http://127.0.0.1:${plan.httpPorts[0]}/`,
    ...(plan.etcdPorts === undefined
      ? []
      : [`etcd's API: ${plan.etcdPorts.map((port) => `http://127.0.0.1:${port}`).join(",")}`]),
    `From another shell: kvraft -e ${addresses.join(",")} status`,
  ];
  context.stderr.write(`${lines.join("\n")}\n`);
}

/** Waits until the cluster has elected a leader. Throws a KvraftError when a server exits, or after `leaderMsMax`. */
async function awaitLeader(
  context: Context,
  client: Client,
  cluster: DevCluster,
  dataDir: string,
): Promise<void> {
  const start = performance.now();
  const line = new ProgressLine(context.stderr);
  for (;;) {
    const waitedMs = performance.now() - start;
    line.show(() => `Waiting for a leader: ${(waitedMs / 1000).toFixed(1)}s`);
    const leader = leaderOf(await client.status());
    if (leader !== undefined) {
      line.clear();
      context.stderr.write(`Leader: ${leader.address}\n`);
      return;
    }
    if (cluster.failure !== undefined || waitedMs > leaderMsMax) {
      line.clear();
      const cause =
        cluster.failure === undefined ? `no leader after ${leaderMsMax / 1000}s` : "a server ended";
      throw new KvraftError(
        "IO_ERROR",
        `Cannot start the cluster: ${cause}; read the logs ${dataDir}/server*.txt for the reason`,
      );
    }
    await Bun.sleep(pollMs);
  }
}

/**
 * Makes SIGINT, SIGTERM and SIGHUP stop the servers and then end this process. Returns a function that removes these
 * signal handlers.
 */
function stopOnSignals(cluster: DevCluster): () => void {
  const handlers = (
    [
      ["SIGINT", exitStatus.interrupted],
      ["SIGTERM", exitStatus.terminated],
      ["SIGHUP", 129],
    ] as const
  ).map(([signal, status]) => {
    const handler = () => {
      cluster.stop().then(
        () => process.exit(status),
        () => process.exit(status),
      );
    };
    process.on(signal, handler);
    return { signal, handler };
  });
  return () => {
    for (const { signal, handler } of handlers) process.off(signal, handler);
  };
}
