import { configBytesMax, serversMax } from "../../config/config.ts";
import { parseServerConfig } from "../../config/server-config.ts";
import { type Address, formatAddress } from "../../lib/address.ts";
import { KvraftError } from "../../lib/error.ts";
import type { Context } from "../context.ts";
import { configText } from "../endpoints.ts";

/** The cluster that `dev` starts. */
export interface DevPlan {
  /** The folder that holds the configurations, the data and the logs of all servers. */
  readonly dataDir: string;
  readonly servers: readonly Address[];
  /**
   * The id of the cluster whose data is in the folder. Undefined before the first start, when there is no cluster yet.
   */
  readonly clusterId: string | undefined;
  /** Messages for the user, such as "port 5001 is taken: server1 listens on 5002". */
  readonly notes: readonly string[];
}

/** The checks of ports and data folders that `planDevCluster` makes. They are passed in so that tests can replace them. */
export interface DevWorld {
  readonly isFree: (port: number) => boolean;
  /** Returns the id of the cluster that a server's data folder belongs to, or undefined when it belongs to none yet. */
  readonly clusterOf: (serverFolder: string) => string | undefined;
}

const host = "127.0.0.1";
const firstPort = 5001;
const nodesDefault = 3;
/**
 * The first words of each configuration file that `dev` writes. `dev` never changes a file that begins differently,
 * because somebody else wrote it.
 */
const mark = "# Written by kvraft dev";

/**
 * Returns the plan for the cluster in the folder `dataDir`, or for a new cluster when the folder has none.
 *
 * - `nodesWanted` is the value of --nodes. Throws when the folder has a cluster with another number of servers.
 * - In a new cluster, a server gets another port when its usual port is in use.
 * - After the first start of a cluster, its ports cannot change, because the members know each other by their
 *   addresses. Throws when another program uses one of these ports.
 */
export async function planDevCluster(
  context: Context,
  dataDir: string,
  nodesWanted: number | undefined,
  world: DevWorld,
): Promise<DevPlan> {
  const kept = await readKept(context, dataDir);
  if (kept !== undefined && nodesWanted !== undefined && nodesWanted !== kept.length)
    throw new KvraftError(
      "EXISTS",
      `Cannot run ${nodesWanted} nodes in ${JSON.stringify(dataDir)}: the folder holds a cluster of ${kept.length}; ` +
        `leave out --nodes, or choose another --data-dir`,
    );
  const clusterId = kept === undefined ? undefined : keptCluster(dataDir, kept, world);
  if (kept !== undefined && clusterId !== undefined) {
    checkPorts(dataDir, kept, world.isFree);
    return { dataDir, servers: kept, clusterId, notes: [] };
  }
  return { dataDir, clusterId, ...choosePorts(kept, kept?.length ?? nodesWanted ?? nodesDefault, world) };
}

function keptCluster(dataDir: string, kept: readonly Address[], { clusterOf }: DevWorld): string | undefined {
  const clusters = kept.map((_, me) => clusterOf(serverFolder(dataDir, me)));
  return clusters.find((clusterId) => clusterId !== undefined);
}

function checkPorts(dataDir: string, kept: readonly Address[], isFree: (port: number) => boolean): void {
  const taken = kept.filter(({ port }) => !isFree(port)).map(({ port }) => port);
  if (taken.length === 0) return;
  const ports = `port${taken.length > 1 ? "s" : ""} ${taken.join(", ")}`;
  throw new KvraftError(
    "EXISTS",
    `Cannot start the cluster in ${JSON.stringify(dataDir)}: another program listens on ${ports}, and the cluster cannot ` +
      "change its ports; stop that program (it may be another kvraft dev), or choose another --data-dir for a new cluster",
  );
}

function choosePorts(
  kept: readonly Address[] | undefined,
  count: number,
  { isFree }: DevWorld,
): Pick<DevPlan, "servers" | "notes"> {
  const notes: string[] = [];
  const servers: Address[] = [];
  const taken = new Set<number>();
  for (let me = 0; me < count; me++) {
    const wanted = kept?.[me]?.port ?? firstPort + me;
    const port = nextFree(wanted, taken, isFree);
    taken.add(port);
    servers.push({ host, port });
    if (port !== wanted) notes.push(`port ${wanted} is taken: server${me + 1} listens on ${port}`);
  }
  return { servers, notes };
}

/** Parses the value of --nodes. Throws a KvraftError (USAGE) when it is not a number from 1 to `serversMax`. */
export function parseNodes(text: string): number {
  const count = /^\d{1,3}$/.test(text) ? Number(text) : 0;
  if (count >= 1 && count <= serversMax) return count;
  throw new KvraftError(
    "USAGE",
    `--nodes is ${JSON.stringify(text)}, must be a whole number from 1 to ${serversMax}; an odd number is best`,
  );
}

/** Returns the text of the configuration file of one server. `me` is its position in `plan.servers`. */
export function devServerConfig(plan: DevPlan, me: number): string {
  const servers = plan.servers.map(({ host, port }) => `  - { ip: ${host}, port: ${port} }\n`);
  return (
    `${mark} at each start: ${formatAddress(plan.servers[me]!)}\n` +
    `me: ${me}\nservers:\n${servers.join("")}dataDir: ${JSON.stringify(serverFolder(plan.dataDir, me))}\n`
  );
}

export function devConfigName(me: number): string {
  return `server${me + 1}.yml`;
}

export function devConfigPath(dataDir: string, me: number): string {
  return `${dataDir}/${devConfigName(me)}`;
}

function serverFolder(dataDir: string, me: number): string {
  return `${dataDir}/server${me + 1}`;
}

/**
 * Reads the list of servers from the configuration files in the folder (server1.yml, server2.yml and so on). Returns
 * undefined when there are no such files. Throws when somebody other than `dev` wrote one of them.
 */
async function readKept(context: Context, dataDir: string): Promise<readonly Address[] | undefined> {
  let kept: readonly Address[] | undefined;
  for (let me = 0; me < serversMax; me++) {
    const path = devConfigPath(dataDir, me);
    const content = await context.readFile(path, configBytesMax);
    if (content === undefined) continue;
    const text = configText(content, path);
    if (!text.startsWith(mark))
      throw new KvraftError(
        "EXISTS",
        `Cannot use ${JSON.stringify(dataDir)} for kvraft dev: it holds ${JSON.stringify(path)}, which kvraft dev did not ` +
          "write and does not overwrite; choose another --data-dir",
      );
    kept ??= parseServerConfig(text, path).config.servers;
  }
  return kept;
}

/** Returns the first port from `wanted` upwards that is free and not in `taken`. */
function nextFree(wanted: number, taken: ReadonlySet<number>, isFree: (port: number) => boolean): number {
  for (let port = wanted; port <= 65_535; port++) {
    if (!taken.has(port) && isFree(port)) return port;
  }
  throw new KvraftError("IO_ERROR", `Cannot find a free port on ${host} from ${wanted} to 65535`);
}
