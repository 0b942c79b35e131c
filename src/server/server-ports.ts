import { type Address, formatAddress, isIp } from "../address/address.ts";
import { distinctUrlsOf, formatListenUrl, formatListenUrls, type ListenUrl } from "../address/listen-url.ts";
import { isPeerless } from "../address/member-url.ts";
import { peerAddressOf, type ServerConfig } from "../config/config.ts";
import { unlimitedConnections } from "../config/connections.ts";
import { mainPortProtocolsOf, protocolsAdvice } from "../config/main-port.ts";
import { allClientBytesFor } from "../config/memory-defaults.ts";
import type { Env } from "../env/env.ts";
import type { Acceptor, Socket, SocketHandler } from "../env/net/net.ts";
import { shareMs } from "../env/scheduler.ts";
import { toUtf8 } from "../lib/bytes.ts";
import { KvraftError } from "../lib/error.ts";
import type { ConnectionInfo } from "../protocols/native/connection-info.ts";
import type { Connection } from "../rpc/connection.ts";
import type { HelloRole } from "../rpc/hello.ts";
import { type HttpAcceptor, Listener, type ListenerOptions, type ListenerOwner } from "../rpc/listener.ts";
import { Ledger } from "../rpc/memory/ledger.ts";
import type { BudgetedPort, PortShare } from "../rpc/port-share.ts";
import { otherConnectionsMax } from "../rpc/wire-limits.ts";
import { ConnectionBudget } from "./connection-budget.ts";
import {
  besideClientsOf,
  clientPortConnectionsMaxOf,
  clientsMaxOf,
  connectionsMaxOf,
  type Descriptors,
  descriptorsOf,
  problemOfDescriptors,
  unknownPeersMaxOf,
} from "./descriptors.ts";
import type { ServerSecurity } from "./security/server-security.ts";
import { clientShareBytesMax, peerShareBytesMax } from "./server-limits.ts";
import { sidePortsOf } from "./side-ports.ts";

/** Without a setting, a port takes one connection for this many bytes of the memory that the process may use. */
const connectionBytes = 64 * 1024;

const noHttp = `${JSON.stringify({
  error: { code: "NoPath", message: `This port does not speak HTTP; ${protocolsAdvice}`, outcome: "refused" },
})}\n`;
/** Tells Python, curl and `kvraft env` at once which setting an open server lacks. */
const httpRefusal = toUtf8(
  `HTTP/1.1 404 Not Found\r\nContent-Type: application/json\r\n` +
    `Content-Length: ${noHttp.length}\r\nConnection: close\r\n\r\n${noHttp}`,
);

export interface ServerPortsOptions {
  readonly env: Env;
  readonly config: ServerConfig;
  readonly security: Pick<ServerSecurity, "ofPort">;
  /** Returns the number of members that this server knows; 0 before it belongs to a cluster. */
  readonly memberCount: () => number;
  /** Returns how many requests of one connection may wait for an answer. */
  readonly openRequestsMax: () => number;
}

/**
 * The ports on which a server listens: one port for all connections, or one for clients and one for peers. The limit on
 * connections depends on how many file descriptors the process may have (descriptors.ts).
 */
export class ServerPorts implements BudgetedPort {
  readonly budget: ConnectionBudget;
  readonly ledger: Ledger;
  readonly #nativeShare: Required<PortShare>;
  readonly #memoryBytes: number;
  readonly #sideConnections: number;
  readonly #options: ServerPortsOptions;
  readonly #owner: ListenerOwner<ConnectionInfo>;
  readonly #listeners: Listener<ConnectionInfo>[] = [];
  readonly #moreAcceptors: Acceptor[] = [];
  /** The last warning about too few file descriptors. Used to avoid logging it twice in a row. */
  #loggedProblem = "";

  constructor(options: ServerPortsOptions, owner: ListenerOwner<ConnectionInfo>) {
    this.#options = options;
    this.#owner = owner;
    const { sidePorts, side, main, common, ...descriptors } = descriptorsOf(
      options.env.descriptorsMax,
      options.config,
    );
    this.#sideConnections = side;
    this.#memoryBytes = options.env.usage?.().memoryBytesMax ?? Infinity;
    this.ledger = new Ledger(options.env.clock, allClientBytesFor(this.#memoryBytes, options.config.limits));
    this.budget = new ConnectionBudget(common);
    const own = connectionsMaxOf({ ...descriptors, side: side + common }, Infinity);
    this.#nativeShare = this.budget.open("native", own, () => Infinity);
    this.#nativeShare.join(this);
    for (const port of sidePorts)
      this.budget.open(port.name, port.own, () => this.#wantedOf(port.connections));
    if (mainPortProtocolsOf(options.config).length > 0)
      this.budget.open("main", main, () => this.#wantedOf(options.config.limits.connections));
  }

  /** Opens the server's ports. If one cannot be opened, closes any that is already open, and throws. */
  open(): this {
    try {
      this.#listen();
      return this;
    } catch (error) {
      void this.close();
      throw error;
    }
  }

  get connectionCount(): number {
    return this.#sum(({ usage, unacceptedCount }) => usage.client + usage.peer + unacceptedCount);
  }

  get neededCount(): number {
    return this.#sum(({ usage }) => usage.client) + besideClientsOf({ others: this.#others });
  }

  get limitHits(): number {
    return this.#sum(({ limitHits }) => limitHits);
  }

  makeRoom(): void {
    this.#listeners.reduce((a, b) => (b.unacceptedCount > a.unacceptedCount ? b : a)).makeRoom();
  }

  /** Accepts a socket as if it had connected to the client port. With `problem`, refuses it. */
  accept(socket: Socket, problem?: string): SocketHandler {
    return this.#listeners[0]!.accept(socket, problem);
  }

  /** Gives `http` the connections of HTTP that arrive at the client port. */
  acceptHttp(http: HttpAcceptor): void {
    this.#listeners[0]!.http = http;
  }

  /** Calls `visit` with each accepted connection of this role. */
  each(role: HelloRole, visit: (connection: Connection<ConnectionInfo>) => void): void {
    for (const listener of this.#listeners) listener.each(role, visit);
  }

  /** Closes the accepted connections of this role for which `mustClose` returns true. */
  closeWhere(
    role: HelloRole,
    mustClose: (connection: Connection<ConnectionInfo>) => boolean,
    text: string,
  ): void {
    for (const listener of this.#listeners) listener.closeWhere(role, mustClose, text);
  }

  /** The numbers of native connections, and the memory of those of all ports. `clientsMax` is the limit on clients. */
  get usage(): Record<HelloRole | "heldBytes" | "clientsMax", number> {
    const sum = (field: HelloRole | "memberBytes") => this.#sum(({ usage }) => usage[field]);
    return {
      client: sum("client"),
      peer: sum("peer"),
      heldBytes: this.ledger.bytes + sum("memberBytes"),
      clientsMax: this.#clientsMax,
    };
  }

  async close(): Promise<void> {
    for (const acceptor of this.#moreAcceptors.splice(0)) acceptor.close();
    await Promise.all(this.#listeners.map((listener) => listener.close()));
  }

  /** At most this many connections may come from nodes that this server does not know as members. */
  get unknownPeersMax(): number {
    return unknownPeersMaxOf(this.#descriptors, this.#connectionsMax, this.#clientsMax);
  }

  /** Throws a KvraftError (CONFIG) if the cluster has other members, which could not reach this server. */
  checkPeerPort(): void {
    const { config, memberCount } = this.#options;
    if (!isPeerless(config.membership) || memberCount() <= 1) return;
    throw new KvraftError(
      "CONFIG",
      `Cannot start with a Unix socket as the peer URL: the cluster has ${memberCount()} members, which talk only TCP; ` +
        "give an http:// or https:// URL, or start a copy of the directory with --force-new-cluster",
    );
  }

  /** Logs a warning when the process may not open enough files and connections for the present number of members. */
  checkDescriptors(): void {
    const problem = problemOfDescriptors(this.#descriptors);
    if (problem === undefined || problem === this.#loggedProblem) return;
    this.#loggedProblem = problem;
    this.#owner.log(`Clients may be refused: ${problem}`);
  }

  #sum(countOf: (listener: Listener<ConnectionInfo>) => number): number {
    return this.#listeners.reduce((total, listener) => total + countOf(listener), 0);
  }

  #wantedOf(setting: number): number {
    return setting === unlimitedConnections
      ? Math.min(setting, Math.floor(this.#memoryBytes / connectionBytes))
      : setting;
  }

  get #others(): number {
    const { config, memberCount } = this.#options;
    return Math.max(config.servers.length, memberCount()) - 1;
  }

  get #descriptors(): Descriptors {
    const side = this.#sideConnections + this.budget.keptFrom("native");
    return { limit: this.#options.env.descriptorsMax, others: this.#others, side };
  }

  get #connectionsMax(): number {
    const { connections } = this.#options.config.limits;
    return connectionsMaxOf(this.#descriptors, this.#wantedOf(connections) + otherConnectionsMax);
  }

  get #clientsMax(): number {
    return clientsMaxOf(
      this.#descriptors,
      this.#connectionsMax,
      this.#wantedOf(this.#options.config.limits.connections),
    );
  }

  #listen(): void {
    const { env, config } = this.#options;
    const { listen, peerListen, morePeerListen = [], servers, me, etcd } = config;
    const address = servers[me]!;
    if (address.peerPort === undefined && !etcd?.nativeClients)
      return void this.#listenOn(
        listen ?? address,
        { roles: ["peer", "client"] },
        () => this.#connectionsMax,
      );
    const peerAddress = peerAddressOf(address);
    this.#listenOn(
      etcd?.nativeClients ? undefined : (listen ?? address),
      { roles: ["client"], otherRoleAddress: formatAddress(peerAddress) },
      () => clientPortConnectionsMaxOf(this.#clientsMax),
    );
    if (isPeerless(config.membership)) return;
    const forPeers = this.#listenOn(
      peerListen ?? peerAddress,
      {
        roles: ["peer"],
        otherRoleAddress: etcd?.nativeClients ? formatListenUrls(etcd.listen) : formatAddress(address),
      },
      () => this.#connectionsMax - clientPortConnectionsMaxOf(this.#clientsMax),
    );
    for (const { host, port } of morePeerListen)
      this.#moreAcceptors.push(env.net.listen(host, port, (socket) => forPeers.accept(socket)));
  }

  /**
   * Creates a native listener. Without an address, it gets its connections from the etcd port, which has already handled
   * TLS.
   */
  #listenOn(
    address: Address | undefined,
    roles: Pick<ListenerOptions, "roles" | "otherRoleAddress">,
    connectionsMax: () => number,
  ): Listener<ConnectionInfo> {
    const { env, config, openRequestsMax } = this.#options;
    const { limits } = config;
    const options: ListenerOptions = {
      ...address,
      ...roles,
      ...(!config.secure && roles.roles.includes("client") && { httpRefusal }),
      connectionsMax,
      accepted: this.#nativeShare.accepted,
      security: {
        ...(address && this.#options.security.ofPort(roles.roles)),
        address: formatAddress(peerAddressOf(config.servers[config.me]!)),
        dialect: config.dialect,
      },
      clientConnectionsMax: () => this.#clientsMax,
      outputBytesMax: limits.clientOutputBytes,
      clientBytesMax: limits.clientBytes,
      ledger: this.ledger,
      clientShare: { ms: shareMs.clientInput, bytesMax: clientShareBytesMax, openRequestsMax },
      peerShare: { ms: shareMs.peerInput, bytesMax: peerShareBytesMax },
      ...(env.collect && { collect: env.collect }),
    };
    const listener = new Listener<ConnectionInfo>(env, options, this.#owner);
    this.#listeners.push(listener);
    return listener;
  }
}

/** Returns all addresses on which the server listens. */
export function listenUrlsOf(config: ServerConfig): ListenUrl[] {
  const { listen, peerListen, morePeerListen = [], servers, me, etcd, membership } = config;
  const own = servers[me]!;
  const hasPeerPort = (own.peerPort !== undefined || etcd?.nativeClients) && !isPeerless(membership);
  return [
    ...(etcd?.nativeClients ? [] : [listen ?? own]),
    ...(hasPeerPort ? [peerListen ?? peerAddressOf(own), ...morePeerListen] : []),
    ...sidePortsOf(config).flatMap((port) => distinctUrlsOf(port.listen)),
    ...distinctUrlsOf(etcd?.httpListen ?? []),
  ];
}

/** Returns a text for the log: where the server listens, and at which addresses others reach it. */
export function describePorts({ net }: Env, config: ServerConfig): string {
  const { servers, me, listen, peerListen } = config;
  const address = servers[me]!;
  const withIps = (url: ListenUrl): string => {
    const ips = "host" in url && !isIp(url.host) ? (net.ownNames?.addressesOf(url) ?? []) : [];
    return formatListenUrl(url) + (ips.length === 0 ? "" : ` (${ips.join(", ")})`);
  };
  const describePort = (listen: Address | undefined, found: Address): string =>
    listen === undefined || formatAddress(listen) === formatAddress(found)
      ? withIps(found)
      : `${withIps(listen)}, and is found at ${formatAddress(found)}`;
  const parts = [
    isPeerless(config.membership)
      ? "opens no port for other members, because its peer URL is a Unix socket"
      : config.etcd?.nativeClients
        ? `listens for other members on ${describePort(peerListen, address)}`
        : `listens on ${describePort(listen, address)}`,
  ];
  if (address.peerPort !== undefined)
    parts.push(`for other members on ${describePort(peerListen, peerAddressOf(address))}`);
  for (const port of sidePortsOf(config))
    parts.push(`${port.title} address ${port.listen.map(withIps).join(", ")}`);
  return parts.join("; ");
}
