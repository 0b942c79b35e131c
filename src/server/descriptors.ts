/**
 * Divides the file descriptors of the process between files and connections. If too many connections were open, the log and
 * the store could not open their files, and the server would stop. So the number of connections is limited.
 */

import type { ServerConfig } from "../config/config.ts";
import { httpConnectionsMin } from "../config/connections.ts";
import { type MainPortConfig, mainPortProtocolsOf } from "../config/main-port.ts";
import type { Env } from "../env/env.ts";
import { openTablesMaxOf } from "../env/tables/open-tables.ts";
import { KvraftError } from "../lib/error.ts";
import {
  connectionsOfOneKindMax,
  formConnectionsMax,
  unadmittedConnectionsMax,
  unknownPeerConnectionsMax,
  unknownPeerConnectionsMin,
} from "./server-limits.ts";
import { type SidePort, sidePortsOf } from "./side-ports.ts";

/** The server refuses to start if its file descriptor limit leaves room for fewer client connections than this. */
const clientsMin = 4;
/** The server reserves file descriptors for at least this many peers, even if it has fewer, so that the cluster can grow. */
const othersMin = 2;
/**
 * The number of file descriptors reserved for the process itself: standard streams, the event loop, locks, listeners, the
 * segments and directories of the log, the worker of the store, files that are being written or synced, and DNS lookups.
 */
const processDescriptors = 56;
/**
 * The number of connections reserved for handshakes in progress. Until a handshake ends, the server does not know whether
 * the connection is from a peer or a client.
 */
const newConnectionsMin = 24;
/**
 * The maximum number of connections that this node opens to each peer. It normally has two: one for control messages, and
 * one for large messages. If a connection stops responding, the node dials a replacement while the old one is still open. So
 * each of the two may exist twice.
 */
const dialledPerMember = 4;
const acceptedPerMember = 2 * (connectionsOfOneKindMax + unadmittedConnectionsMax);
/** A port owns at most this many descriptors for clients. It borrows further ones (connection-budget.ts). */
const ownMax = 128;

export interface Descriptors {
  /** The process's file descriptor limit. If it is unknown (undefined), only the configured connection limits apply. */
  readonly limit: number | undefined;
  /** The number of members besides this node. */
  readonly others: number;
  /** The number of descriptors that are set aside for the connections of the side ports. */
  readonly side?: number;
}

/**
 * Decides at startup how many descriptors each side port owns, and how many are `common` to all ports. The native ports own
 * the rest. If there are few, all get equal shares, but a side port never fewer than `httpConnectionsMin`. HTTP on the
 * main port owns at most that many (`main`), and borrows the rest, so that it costs the native clients nothing while unused.
 */
export function descriptorsOf(
  limit: number | undefined,
  config: MainPortConfig & Pick<ServerConfig, SidePort["name"]>,
): Required<Descriptors> & {
  readonly sidePorts: readonly (SidePort & { readonly own: number })[];
  readonly main: number;
  readonly common: number;
} {
  const others = config.servers.length - 1;
  const wanted = sidePortsOf(config);
  const reserved = besideClientsOf({ others: Math.max(others, othersMin) });
  const spare = limit === undefined ? Number.POSITIVE_INFINITY : roomOf({ limit, others }) - reserved;
  const share = Math.floor(spare / (wanted.length + 1));
  const sidePorts = wanted.map((port) => ({
    ...port,
    own: Math.max(httpConnectionsMin, Math.min(port.connections, share, ownMax)),
  }));
  const side = sidePorts.reduce((sum, { own }) => sum + own, 0);
  const speaksHttp = mainPortProtocolsOf(config).length > 0;
  const main = speaksHttp ? Math.max(0, Math.min(httpConnectionsMin, spare - side - clientsMin)) : 0;
  return {
    limit,
    others,
    sidePorts,
    side: side + main,
    main,
    common: Math.max(0, spare - side - main - ownMax),
  };
}

/** Returns the limit on incoming connections: `wanted`, or less if the process has too few file descriptors. */
export function connectionsMaxOf({ limit, others, side = 0 }: Descriptors, wanted: number): number {
  if (limit === undefined) return wanted;
  return Math.max(newConnectionsMin, Math.min(wanted, roomOf({ limit, others }) - side));
}

/**
 * Returns how many file descriptors remain for incoming connections, after reserving those for files and outgoing
 * connections.
 */
function roomOf({ limit, others }: { readonly limit: number; readonly others: number }): number {
  return limit - processDescriptors - dialledPerMember * others - 2 * openTablesMaxOf(limit);
}

const manyClients = 10_000;

/**
 * Returns how many clients may connect. The server accepts `connections` connections in total, and reserves some of them for
 * peers and unfinished handshakes. Clients get the rest, but at most `wanted`.
 */
export function clientsMaxOf(descriptors: Descriptors, connections: number, wanted: number): number {
  const room = connections - besideClientsOf(descriptors);
  // Keep connections for members that a new server of a large cluster does not know yet. If descriptors are scarce, clients
  // come first.
  const forUnknownPeers = unknownPeerConnectionsMax - unknownPeerConnectionsMin;
  return Math.max(0, Math.min(wanted, Math.max(room - forUnknownPeers, Math.min(room, manyClients))));
}

/**
 * Returns the connection limit of the client port, when peers use a separate port: `clientsMax`, plus a reserve for
 * handshakes in progress.
 */
export function clientPortConnectionsMaxOf(clientsMax: number): number {
  return clientsMax + newConnectionsMin / 2;
}

/** Returns the limit on incoming connections from peers that are not in this node's list of members. */
export function unknownPeersMaxOf(descriptors: Descriptors, connections: number, clientsMax: number): number {
  const room = connections - clientsMax - reservedOf(descriptors);
  return Math.max(unknownPeerConnectionsMin, Math.min(unknownPeerConnectionsMax, room));
}

/** Returns how many connections of the native ports are kept for peers and unfinished handshakes. */
export function besideClientsOf(descriptors: Pick<Descriptors, "others">): number {
  return reservedOf(descriptors) + unknownPeerConnectionsMin;
}

function reservedOf({ others }: Pick<Descriptors, "others">): number {
  return acceptedPerMember * others + formConnectionsMax + newConnectionsMin;
}

/**
 * Returns the lowest file descriptor limit with which a node can run: 160 in a cluster of three, 188 in a cluster of five.
 * `others` is the number of other members, and `side` is the number of connections of side ports.
 */
export function descriptorsMin(others: number, side = 0): number {
  const connections = besideClientsOf({ others }) + clientsMin + side;
  let limit = connections;
  while (roomOf({ limit, others }) < connections) limit++;
  return limit;
}

/** Throws a KvraftError (CONFIG) when the process may not open enough files and connections. */
export function checkDescriptors(descriptors: Descriptors): void {
  const problem = problemOfDescriptors(descriptors);
  if (problem !== undefined) throw new KvraftError("CONFIG", `Cannot start: ${problem}`);
}

/**
 * Returns a text that says how many descriptors are missing and how to raise the limit. Undefined when there are enough.
 */
export function problemOfDescriptors({ limit, others, side }: Descriptors): string | undefined {
  const isLarge = others > othersMin;
  const wanted = descriptorsMin(isLarge ? others : othersMin, side);
  if (limit === undefined || limit >= wanted) return undefined;
  const where = isLarge ? ` in a cluster of ${others + 1}` : "";
  return (
    `this process may open ${limit} files and connections, at least ${wanted} are wanted${where}; ` +
    'raise the limit, with "ulimit -n 65536" in the shell that starts it, LimitNOFILE=65536 in its systemd unit, or ' +
    '"--ulimit nofile=65536" of its container'
  );
}

/**
 * A backup takes descriptors for a flush of the store, and a download also for a thread and its file. The server ends if the
 * flush or the thread finds none, so a backup begins only while this many are free.
 */
const backupDescriptors = 16;

/** Returns why a backup must not begin now, or undefined if it may. */
export function problemOfBackup({ freeDescriptors }: Pick<Env, "freeDescriptors">): string | undefined {
  const free = freeDescriptors?.() ?? backupDescriptors;
  if (free >= backupDescriptors) return undefined;
  const found = `the server may open only ${Math.max(0, free)} more files, ${backupDescriptors} are wanted`;
  return `Cannot begin the backup: ${found}; raise its limit of open files (ulimit -n), or use another member`;
}
