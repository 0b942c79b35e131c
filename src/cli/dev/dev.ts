import { resolve } from "node:path";
import { formatAddress, isAnyHost, isHost, isLoopbackAddress } from "../../address/address.ts";
import { leaderOf } from "../../api/cluster-health.ts";
import { defaultTimeoutMs } from "../../config/config.ts";
import type { DiskLock } from "../../env/disk/disk.ts";
import { ignoreUnusedSignals } from "../../env/unused-signals.ts";
import { KvraftError } from "../../lib/error.ts";
import { defineCommand, parsedFlag, usageError } from "../args.ts";
import type { CallOf, Client, CommandGroup, Context } from "../context.ts";
import { directoryFlag } from "../directory-flag.ts";
import { exitStatus } from "../exit-status.ts";
import { loginOptions } from "../login-options.ts";
import { jsonLine } from "../output/output.ts";
import { ProgressLine } from "../output/progress-line.ts";
import { keepGoingFlag, runRepl } from "../prompt/repl.ts";
import { verdictOn } from "../status/health.ts";
import { detach, isDetached, isLocked, stopCluster, stopOnRequest } from "./background.ts";
import { clusterOf, DevCluster, lockDirectory } from "./dev-cluster.ts";
import {
  type DevPlan,
  type DevWorld,
  formedServersOf,
  parseNodes,
  parsePort,
  planDevCluster,
  withEtcdPorts,
} from "./dev-plan.ts";
import { isPortFree, reservePorts } from "./port-reservation.ts";

const dataDirDefault = "data/dev";

/** `dev` ends with an error when the servers have no leader after this many milliseconds. */
const leaderMsMax = 30_000;
const pollMs = 50;
const startFlags = ["nodes", "port", "etcd", "listen"] as const;

export const devCommand = defineCommand({
  name: "dev",
  summary: "Start a cluster on this machine, and open a REPL",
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
      summary: `the directory that keeps data and logs between runs (default: ${dataDirDefault})`,
    },
    keepGoingFlag,
    { name: "etcd", summary: "also serve etcd's API on the ports 2379, 22379 and 32379" },
    {
      name: "port",
      value: "N",
      summary: "the port of the first server of a new cluster; the others follow it (default: 5001)",
    },
    {
      name: "listen",
      value: "HOST",
      summary: "serve the console and etcd's API on this address, such as 0.0.0.0, without authentication",
    },
    { name: "detach", summary: "run in the background, and print the addresses when the cluster is healthy" },
    { name: "url", summary: "with --detach, print a value for KVRAFT_URL instead of the addresses" },
    { name: "stop", summary: "stop the cluster of --data-dir; succeeds also if none runs" },
  ],
  details: [
    "Starts each server in a process of its own, on 127.0.0.1 from port 5001 upwards. A new cluster skips ports that are",
    "in use, unless --port is given. The servers stop when you leave the REPL. The data is kept, and the next kvraft dev",
    "continues with it. The URL that it prints serves the commands, JavaScript, Python, and through kvraft env etcd's",
    "clients.",
    "",
    "If stdin is a pipe or a file, kvraft runs its lines, as kvraft repl does, and then stops the servers.",
    "",
    "With --listen, everybody who reaches that address may read and write, and without a terminal or input the servers",
    "run until a signal ends the command. That suits a container.",
    "",
    "With --detach there is no REPL, and the servers run until kvraft dev --stop. The command prints a value for",
    "--endpoints. With -o json it prints endpoints, url, http, etcd and dataDir. If the cluster already runs,",
    "--detach --url prints its URL, unless you add --nodes, --port, --etcd, --listen or -o json.",
  ].join("\n"),
  examples: [
    "kvraft dev",
    "kvraft dev --nodes 5 --data-dir /tmp/five",
    "printf 'put a 1\\nget a\\n' | kvraft dev",
    "kvraft dev --etcd --listen 0.0.0.0",
    "export KVRAFT_URL=$(kvraft dev --detach --url)",
    "kvraft dev --detach --port 6001 -o json",
    "kvraft dev --stop",
  ],
  run: async (context, call, groups): Promise<number> => {
    const dataDir = directoryOf(call);
    if (call.flags.has("stop")) return stop(context, call, dataDir);
    if (call.flags.has("url") && !call.flags.has("detach"))
      throw usageError("--url needs --detach; without both, dev shows the URL above its REPL", devCommand);
    if (call.flags.has("detach") && !isDetached()) {
      const url = await runningUrlOf(context, call, dataDir);
      if (url === undefined) return detach(context);
      context.stdout.write(`${url}\n`);
      return exitStatus.done;
    }
    ignoreUnusedSignals();
    const lock = lockDirectory(dataDir);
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
});

type DevCall = CallOf<typeof devCommand>;

/** Returns the URL of the cluster that runs in the directory, if the call asks for nothing but a URL. */
async function runningUrlOf(context: Context, call: DevCall, dataDir: string): Promise<string | undefined> {
  const asksForMore = call.settings.format === "json" || startFlags.some((name) => call.flags.has(name));
  if (!call.flags.has("url") || asksForMore || !isLocked(dataDir)) return undefined;
  const servers = await formedServersOf(context, dataDir, { clusterOf });
  return servers && clusterUrlOf({ servers });
}

async function runCluster(
  context: Context,
  call: DevCall,
  cluster: DevCluster,
  plan: DevPlan,
  reservation: DiskLock,
  groups: readonly CommandGroup[],
): Promise<number> {
  const isBackground = call.flags.has("detach");
  const release = stopOnSignals(cluster);
  let unwatch: (() => void) | undefined;
  try {
    unwatch = stopOnRequest(plan.dataDir, () => stopAndExit(cluster, exitStatus.terminated));
    cluster.start();
    announce(context, plan);
    await cluster.listen();
    reservation.release();
    const timeoutMs = call.settings.timeoutMs ?? defaultTimeoutMs;
    const login = await loginOptions(context, call.settings);
    const target = { servers: plan.servers, source: "dev", timeoutMs, login: async () => login };
    const client = await context.openClient(plan.servers, timeoutMs, plan.clusterId, login);
    try {
      await awaitCluster(context, client, cluster, plan.dataDir, isBackground);
      const endpoints = plan.servers.map(formatAddress).join(",");
      const isUnattended = !context.stdin.isTerminal && !context.stdin.hasContent;
      const stays = isBackground || (isUnattended && plan.listen !== undefined);
      if (!stays && isUnattended)
        context.stderr.write(
          "There is no terminal and no input, so the servers stop; use --detach to keep them\n",
        );
      if (!stays)
        return await runRepl(
          context,
          client,
          target,
          { ...call.settings, endpoints },
          groups,
          call.flags.has("keep-going"),
        );
      const line = call.flags.has("url") ? clusterUrlOf(plan) : endpoints;
      context.stdout.write(call.settings.format === "json" ? jsonLine(addressesOf(plan)) : `${line}\n`);
    } finally {
      await client.close();
    }
    await cluster.ended();
    if (cluster.failure !== undefined)
      throw new KvraftError("IO_ERROR", `All servers have exited. First failure: ${cluster.failure}`);
    return exitStatus.done;
  } finally {
    unwatch?.();
    await cluster.stop();
    release();
  }
}

async function stop(context: Context, call: DevCall, dataDir: string): Promise<number> {
  const other = (["detach", ...startFlags, "url"] as const).find((name) => call.flags.has(name));
  if (other !== undefined)
    throw usageError(`--stop finds its cluster by --data-dir; leave out --${other}`, devCommand);
  const stopped = await stopCluster(dataDir);
  if (call.settings.format === "json") context.stdout.write(jsonLine({ stopped }));
  else context.stderr.write(`${stopped ? "Stopped the cluster" : "No cluster runs"} in ${dataDir}\n`);
  return exitStatus.done;
}

function urlsOf({ listen }: DevPlan, ports: readonly number[]): string[] {
  const host = listen === undefined || isAnyHost(listen) ? "127.0.0.1" : listen;
  return ports.map((port) => `http://${formatAddress({ host, port })}`);
}

function clusterUrlOf({ servers }: Pick<DevPlan, "servers">): string {
  return `kvraft://${servers.map(formatAddress).join(",")}`;
}

function addressesOf(plan: DevPlan): object {
  const { servers, httpPorts, etcdPorts = [], dataDir } = plan;
  const endpoints = servers.map(formatAddress);
  const [http, etcd] = [httpPorts, etcdPorts].map((ports) => urlsOf(plan, ports));
  return { endpoints, url: clusterUrlOf(plan), http, etcd, dataDir: resolve(dataDir) };
}

function directoryOf(call: DevCall): string {
  const { endpoints, configPath } = call.settings;
  if (endpoints !== undefined || configPath !== undefined)
    throw usageError("dev starts its own servers; leave out --endpoints and --config", devCommand);
  return directoryFlag(call, "data-dir", devCommand) ?? dataDirDefault;
}

async function planOf(context: Context, call: DevCall, dataDir: string): Promise<DevPlan> {
  const nodes = call.flags.get("nodes");
  const count = typeof nodes === "string" ? parseNodes(nodes) : undefined;
  const { refuseOldDirectories } = await import("../../offline/version-0.1/migration.ts");
  const port = call.flags.get("port");
  const listen = listenHostOf(call);
  const isFree = (port: number): boolean =>
    isPortFree(port) && (listen === undefined || isPortFree(port, listen));
  const world: DevWorld = {
    isFree,
    clusterOf,
    checkDirectories: (servers) => refuseOldDirectories(servers, false),
  };
  const plan = await planDevCluster(
    context,
    dataDir,
    count,
    world,
    typeof port === "string" ? parsePort(port) : undefined,
  );
  return { ...(call.flags.has("etcd") ? withEtcdPorts(plan, isFree) : plan), listen };
}

function listenHostOf(call: DevCall): string | undefined {
  const wanted = "an address of this machine without a port, such as 0.0.0.0";
  return parsedFlag(call, "listen", devCommand, wanted, (text) => {
    const host = text.replace(/^\[(.*)\]$/, "$1");
    return isHost(host) && isPortFree(0, host) ? host : undefined;
  });
}

function announce(context: Context, plan: DevPlan): void {
  const addresses = plan.servers.map(formatAddress);
  const { listen: host } = plan;
  const lines = [
    `Starting ${addresses.length} ${addresses.length === 1 ? "server" : "servers"}: ${addresses.join(" ")}`,
    ...plan.notes,
    `Data and logs: ${plan.dataDir} (kept between runs)`,
    `Console and HTTP API: ${urlsOf(plan, plan.httpPorts)[0]}/`,
    ...(plan.etcdPorts === undefined ? [] : [`etcd's API: ${urlsOf(plan, plan.etcdPorts).join(",")}`]),
    ...(host === undefined || isLoopbackAddress({ host, port: 0 })
      ? []
      : [
          `There is no authentication: everybody who reaches these ports on ${host} may read and write all keys`,
        ]),
    `In another shell: export KVRAFT_URL=${clusterUrlOf(plan)}`,
  ];
  context.stderr.write(`${lines.join("\n")}\n`);
}

/**
 * Waits until the cluster has elected a leader, or with `needsHealth` until it is healthy. Throws a KvraftError when a
 * server exits, or after `leaderMsMax`.
 */
async function awaitCluster(
  context: Context,
  client: Client,
  cluster: DevCluster,
  dataDir: string,
  needsHealth: boolean,
): Promise<void> {
  const start = performance.now();
  const line = new ProgressLine(context.stderr);
  for (;;) {
    const waitedMs = performance.now() - start;
    line.show(() => `Waiting for a leader: ${(waitedMs / 1000).toFixed(1)}s`);
    const nodes = await client.status();
    const leader = leaderOf(nodes);
    const { health, problems } = verdictOn(nodes);
    if (leader !== undefined && (!needsHealth || health === "healthy")) {
      line.clear();
      if (!needsHealth) context.stderr.write(`Leader: ${leader.address}\n`);
      return;
    }
    if (cluster.failure !== undefined || waitedMs > leaderMsMax) {
      line.clear();
      const lack = leader === undefined ? "no leader" : `it is ${health} (${problems.join("; ")})`;
      const cause = cluster.failure === undefined ? `${lack} after ${leaderMsMax / 1000}s` : "a server ended";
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
    const handler = () => stopAndExit(cluster, status);
    process.on(signal, handler);
    return { signal, handler };
  });
  return () => {
    for (const { signal, handler } of handlers) process.off(signal, handler);
  };
}

function stopAndExit(cluster: DevCluster, status: number): void {
  const exit = () => process.exit(status);
  cluster.stop().then(exit, exit);
}
