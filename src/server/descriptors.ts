/**
 * Divides the file descriptors of the process between files and connections. If too many connections were open, the log and
 * the store could not open their files, and the server would stop. So the number of connections is limited.
 */
import { openTablesMaxOf } from "../env/open-tables.ts";
import { KvraftError } from "../lib/error.ts";
import {
  connectionsOfOneKindMax,
  formConnectionsMax,
  unadmittedConnectionsMax,
  unknownPeerConnectionsMax,
  unknownPeerConnectionsMin,
} from "./server-limits.ts";

/** The server refuses to start if its file descriptor limit leaves room for fewer client connections than this. */
const clientsMin = 4;
/** The check of the file descriptor limit assumes at least this many other members, because a smaller cluster may grow. */
const othersMin = 2;
/**
 * Descriptors for the process itself: standard streams, the event loop, locks, listeners, the segments and folders of the
 * log, the worker of the store, files that are being written or synced, and DNS lookups.
 */
const processDescriptors = 56;
/**
 * The number of connections that are reserved for processes that have just connected. The server does not know yet whether
 * they are members or clients.
 */
const newConnectionsMin = 24;
/**
 * The number of connections that this node opens to each other member: one for control messages, one for large messages, and
 * a second one of each while the first one does not answer.
 */
const dialledPerMember = 4;
const acceptedPerMember = 2 * (connectionsOfOneKindMax + unadmittedConnectionsMax);

export interface Descriptors {
  /** The maximum number of descriptors that the process may have. Undefined means unknown; then nothing is limited. */
  readonly limit: number | undefined;
  /** The number of members besides this node. */
  readonly others: number;
}

/** Returns the limit on incoming connections: `wanted`, or less if the process has too few file descriptors. */
export function connectionsMaxOf({ limit, others }: Descriptors, wanted: number): number {
  if (limit === undefined) return wanted;
  return Math.max(newConnectionsMin, Math.min(wanted, roomOf({ limit, others })));
}

/**
 * Returns how many descriptors remain for accepted connections. The others are for files, and for connections that this node
 * opens to members.
 */
function roomOf({ limit, others }: { readonly limit: number; readonly others: number }): number {
  return limit - processDescriptors - dialledPerMember * others - 2 * openTablesMaxOf(limit);
}

/**
 * Returns the limit on client connections, at most `wanted`. It is the limit on all incoming `connections`, minus a
 * reserve for peers and for connections that are still in the handshake.
 */
export function clientsMaxOf(descriptors: Descriptors, connections: number, wanted: number): number {
  return Math.max(0, Math.min(wanted, connections - unknownPeerConnectionsMin - reservedOf(descriptors)));
}

/**
 * Returns how many connections the port for clients may have when peers have a port of their own. These are the connections
 * of clients, and a few that have not sent a hello yet.
 */
export function clientPortConnectionsMaxOf(clientsMax: number): number {
  return clientsMax + newConnectionsMin / 2;
}

/** Returns how many connections may come from peers that this node does not know as members. */
export function unknownPeersMaxOf(descriptors: Descriptors, connections: number, clientsMax: number): number {
  const room = connections - clientsMax - reservedOf(descriptors);
  return Math.max(unknownPeerConnectionsMin, Math.min(unknownPeerConnectionsMax, room));
}

function reservedOf({ others }: Pick<Descriptors, "others">): number {
  return acceptedPerMember * others + formConnectionsMax + newConnectionsMin;
}

/** Returns the fewest descriptors with which a node can run: 160 in a cluster of three, 188 in a cluster of five. */
export function descriptorsMin(others: number): number {
  const connections = reservedOf({ others }) + unknownPeerConnectionsMin + clientsMin;
  let limit = connections;
  while (roomOf({ limit, others }) < connections) limit++;
  return limit;
}

/** Throws a KvraftError (CONFIG) when the process may not open enough files and connections. */
export function checkDescriptors({ limit, others }: Descriptors): void {
  const problem = problemOfDescriptors({ limit, others });
  if (problem !== undefined) throw new KvraftError("CONFIG", `Cannot start: ${problem}`);
}

/**
 * Returns a text that says how many descriptors are missing and how to raise the limit. Undefined when there are enough.
 */
export function problemOfDescriptors({ limit, others }: Descriptors): string | undefined {
  const isLarge = others > othersMin;
  const wanted = descriptorsMin(isLarge ? others : othersMin);
  if (limit === undefined || limit >= wanted) return undefined;
  const where = isLarge ? ` in a cluster of ${others + 1}` : "";
  return (
    `this process may open ${limit} files and connections, at least ${wanted} are wanted${where}; ` +
    'raise the limit, with "ulimit -n 65536" in the shell that starts it, LimitNOFILE=65536 in its systemd unit, or ' +
    '"--ulimit nofile=65536" of its container'
  );
}
