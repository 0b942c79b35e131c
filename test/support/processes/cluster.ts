import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import {
  clientEndsOf,
  type KVClient,
  type KVClientOptions,
  makeKVClient,
  type NodeStatus,
} from "../../../src/client/kv-client.ts";
import type { CertificateFiles } from "../certificates.ts";
import { hangMs, until } from "../wait.ts";
import { kvraft, type Outcome, type RunOptions } from "./binary.ts";
import { freePorts } from "./ports.ts";
import { temporaryDirectory } from "./processes.ts";
import { ServerProcess } from "./server-process.ts";

/** Settings in the configuration of a node, besides `me`, `servers` and `dataDir`. */
export interface Overrides {
  /** `{}` gives the defaults of the server. */
  readonly timings?: Readonly<Record<string, string>>;
  readonly limits?: Readonly<Record<string, string | number>>;
  readonly history?: Readonly<Record<string, string | number | boolean>>;
  readonly logLevel?: string;
  readonly backup?: Readonly<Record<string, string | number>>;
  /** Further settings, as they stand in the file. */
  readonly settings?: Readonly<Record<string, unknown>>;
  /** Opens the port for etcd's API, with these settings besides `listen`. */
  readonly etcd?: Readonly<Record<string, string | number>>;
}

export interface ClusterOptions extends Overrides {
  /** The number of nodes, 3 by default. */
  readonly nodes?: number;
  /** Returns the data directory of node `index`. By default it is below a temporary directory. */
  readonly dataDir?: (index: number) => string;
  /** Turns mutual TLS on everywhere, with this one certificate. Each server then has a port for its peers. */
  readonly tls?: CertificateFiles | undefined;
  /** Gives the servers `secure: true`. Clients log in as `administrator`, who must be added with `cli` first. */
  readonly key?: SecureFiles | undefined;
  /** With `key`: the members use the main port, as in a cluster from `init`. */
  readonly sharesPort?: boolean;
  /** See ServerProcess. */
  readonly wrapper?: readonly string[];
}

/** A cluster key, and a certificate of the CA that follows from it. */
export interface SecureFiles extends CertificateFiles {
  readonly clusterKey: string;
}

export const administrator = { user: "root", password: "the password of root" } as const;

/** A cluster on this machine. Each node is a process of the binary under test. The first node has the index 0. */
export class Cluster {
  /** A temporary directory for configurations, logs and data. */
  readonly directory = temporaryDirectory();
  readonly #ports: number[] = [];
  readonly #peerPorts = new Map<number, number>();
  readonly #etcdPorts = new Map<number, number>();
  readonly #servers: ServerProcess[] = [];
  /** The number of servers that form the cluster. The others join it later. */
  readonly #founderCount: number;
  readonly #options: ClusterOptions;
  readonly #clients: KVClient[] = [];

  /** Writes the configuration files. Does not start the servers. */
  constructor(options: ClusterOptions = {}) {
    this.#options = options;
    this.#founderCount = options.nodes ?? 3;
    mkdirSync(join(this.directory, "data"));
    for (const port of freePorts(this.#founderCount)) this.#addAt(port);
    for (const index of this.ports.keys()) this.configure(index);
  }

  /** Starts all nodes, and returns when a leader answers reads and all nodes have its entries. */
  static async start(options: ClusterOptions = {}): Promise<Cluster> {
    const cluster = new Cluster(options);
    for (const server of cluster.servers) server.start();
    await cluster.awaitLeader();
    // A majority can elect a leader while another node is still forming the cluster.
    await cluster.awaitEqual();
    return cluster;
  }

  /** The ports of all servers that the test has started. The list keeps the port of a removed server. */
  get ports(): readonly number[] {
    return this.#ports;
  }

  get tls(): CertificateFiles | undefined {
    return this.#options.key ?? this.#options.tls;
  }

  get key(): SecureFiles | undefined {
    return this.#options.key;
  }

  /** The options with which a client is an administrator. */
  get access(): KVClientOptions {
    return this.key === undefined ? { tls: this.tls } : { tls: { ca: this.key.ca }, ...administrator };
  }

  /** The ports that the servers dial, in the order of `ports`. */
  get peerPorts(): readonly number[] {
    return this.#ports.map((port) => this.#peerPorts.get(port) ?? port);
  }

  get servers(): readonly ServerProcess[] {
    return this.#servers;
  }

  /** Writes the configuration of one more server, which lists only itself. Returns its index. Does not start it. */
  add(): number {
    const index = this.#addAt(freePorts(1)[0]!);
    this.configure(index);
    return index;
  }

  /** Starts a server with an empty directory, which asks the server `via` to join the cluster as a learner. */
  join(index: number, via: number): void {
    this.servers[index]!.start(["--join", this.address(via)]);
  }

  /** Writes the configuration of a node again, for its next start. `ports` is the list of servers in this configuration. */
  configure(index: number, ports = this.#listOf(index), overrides: Overrides = this.#options): void {
    const { timings = usualTimings, limits, history, logLevel } = overrides;
    const servers = ports.map((port) => ({ ip: "127.0.0.1", port, peerPort: this.#peerPorts.get(port) }));
    const { tls, key } = this.#options;
    const security = key
      ? { secure: true, clusterKey: key.clusterKey }
      : tls && { tls: { cert: tls.cert, key: tls.key, clientCa: tls.ca }, peerTls: tls };
    const me = ports.length === 1 ? 0 : index;
    const config = { me, servers, dataDir: this.dataDir(index), timings, limits, history, logLevel };
    const etcd = overrides.etcd && { listen: this.etcdAddress(index), ...overrides.etcd };
    // The file is JSON, which is also valid YAML.
    writeFileSync(
      this.servers[index]!.configPath,
      JSON.stringify(
        { ...config, ...security, etcd, backup: overrides.backup, ...overrides.settings },
        null,
        2,
      ),
    );
  }

  dataDir(index: number): string {
    return this.#options.dataDir?.(index) ?? join(this.directory, "data", `server${index + 1}`);
  }

  address(index: number): string {
    return `127.0.0.1:${this.ports[index]}`;
  }

  etcdAddress(index: number): string {
    if (!this.#etcdPorts.has(index)) this.#etcdPorts.set(index, freePorts(1)[0]!);
    return `127.0.0.1:${this.#etcdPorts.get(index)}`;
  }

  get etcdUrls(): string[] {
    return this.ports.map(
      (_, index) => `${this.tls === undefined ? "http" : "https"}://${this.etcdAddress(index)}`,
    );
  }

  get endpoints(): string {
    return this.ports.map((_, index) => this.address(index)).join(",");
  }

  logOf(index: number): string {
    return this.servers[index]!.log;
  }

  kill9(index: number): Promise<void> {
    return this.servers[index]!.kill9();
  }

  /** Sends SIGTERM to a node, and returns its exit status. */
  stop(index: number): Promise<number> {
    return this.servers[index]!.stop();
  }

  restart(index: number): void {
    this.servers[index]!.start();
  }

  pause(index: number): void {
    this.servers[index]!.signal("SIGSTOP");
  }

  resume(index: number): void {
    this.servers[index]!.signal("SIGCONT");
  }

  /** Makes a client of the nodes that listen on `ports`, by default of all nodes. The cluster closes it at its end. */
  client(options: KVClientOptions = {}, ports: readonly number[] = this.ports): KVClient {
    const addresses = ports.map((port) => ({ host: "127.0.0.1", port }));
    const ends = options.env === undefined ? clientEndsOf(addresses) : clientEndsOf(addresses, options.env);
    const client = makeKVClient(ends, { ...this.access, ...options });
    this.#clients.push(client);
    return client;
  }

  /** Runs a command of the binary on this cluster. When `args` begin with `-e`, that list of servers is used instead. */
  cli(args: readonly string[], options: RunOptions = {}): Promise<Outcome> {
    const endpoints = args[0] === "-e" ? [] : ["-e", this.endpoints];
    const { tls, key } = this.#options;
    const tlsFlags = tls === undefined ? [] : ["--cacert", tls.ca, "--cert", tls.cert, "--key", tls.key];
    const keyFlags = key === undefined ? [] : ["-c", this.servers[0]!.configPath];
    return kvraft([...endpoints, ...tlsFlags, ...keyFlags, ...args], { cwd: this.directory, ...options });
  }

  /** Returns the status of each node, in the order of the nodes. */
  async status(): Promise<NodeStatus[]> {
    const client = this.#statusClient();
    try {
      return await client.status();
    } finally {
      await client.close();
    }
  }

  /**
   * Waits until `holds` is true for the status of the nodes, and returns that status. It keeps its connections while it
   * waits, so it costs much less than a loop around `status`.
   */
  async awaitStatus(
    what: string,
    holds: (nodes: NodeStatus[]) => boolean,
    timeoutMs = hangMs,
    seen: (nodes: NodeStatus[]) => string = JSON.stringify,
  ): Promise<NodeStatus[]> {
    const client = this.#statusClient();
    let nodes: NodeStatus[] = [];
    const read = async () => {
      nodes = await client.status();
      return holds(nodes) && nodes;
    };
    try {
      return await until(what, read, timeoutMs, () => seen(nodes));
    } finally {
      await client.close();
    }
  }

  /**
   * Returns the index of the leader, or undefined when there is none. If two nodes claim to lead, the higher term
   * counts.
   */
  async leader(): Promise<number | undefined> {
    const nodes = await this.status();
    const terms = nodes.map((node) => (node.reachable && node.role === "leader" ? (node.term ?? 0) : -1));
    const highest = Math.max(...terms);
    return highest < 0 ? undefined : terms.indexOf(highest);
  }

  /** How many elections a server has won. Unlike `leader`, it does not depend on a later election. */
  winsOf(index: number): number {
    return this.logOf(index).split("candidate→leader").length - 1;
  }

  /** The highest term of the servers that answer. */
  async term(): Promise<number> {
    return Math.max(...(await this.status()).map((node) => node.term ?? 0));
  }

  /** Waits until a leader answers reads, and returns its index. It stays the leader only with `steadyTimings` or `pinLeader`. */
  async awaitLeader(timeoutMs = hangMs): Promise<number> {
    const client = this.client({ timeoutMs });
    const logs = () => this.servers.map((server) => `\n${server.log.slice(-1500)}`).join("\n--");
    try {
      await client.get("");
      return await until("a leader", () => this.leader(), timeoutMs, logs);
    } catch (error) {
      throw new Error(`No node leads: ${String(error)}${logs()}`);
    } finally {
      await client.close();
    }
  }

  /**
   * Makes server 1 a leader that no pause of the machine can unseat, and returns its index. The election timeouts of servers
   * 1 and 2 become longer than any test. Server 0 keeps its own, and is no majority.
   */
  async pinLeader(): Promise<number> {
    await using client = this.client({ timeoutMs: hangMs });
    const timings = { heartbeat: "50ms", electionMin: "9m", electionMax: "10m" };
    const restart = (index: number, isPatient: boolean) => {
      if (isPatient) this.configure(index, undefined, { ...this.#options, timings });
      this.restart(index);
      return this.awaitEqual();
    };
    const [, { nodeId }] = await this.awaitEqual();
    await this.kill9(1);
    await restart(1, true);
    // Servers 0 and 2 can elect another leader until server 2 is down. Two patient followers would never replace that one.
    await until("server 1 leads", async () => {
      await client.transferLeadership(nodeId).catch(() => {});
      await this.awaitEqual();
      await this.kill9(2);
      const leads = (await this.leader()) === 1;
      await restart(2, leads);
      return leads;
    });
    return 1;
  }

  /** Waits until these nodes, by default all, have applied the same last entry. */
  async awaitEqual(timeoutMs = hangMs, indexes = [...this.ports.keys()]): Promise<NodeStatus[]> {
    const chosen = (all: NodeStatus[]) => indexes.map((index) => all[index]!);
    const areEqual = (all: NodeStatus[]) => {
      const nodes = chosen(all);
      const [first] = nodes;
      return nodes.every(
        (node) =>
          node.applied !== undefined &&
          node.applied === first!.lastIndex &&
          node.lastIndex === first!.lastIndex &&
          node.revision === first!.revision,
      );
    };
    return chosen(await this.awaitStatus("equal nodes", areEqual, timeoutMs));
  }

  /** Waits until a node has applied all entries that are committed now. */
  async awaitCaughtUp(index: number, timeoutMs = hangMs): Promise<void> {
    const commits = (await this.status()).map((node) => node.commit ?? 0);
    const commit = Math.max(...commits);
    await this.awaitStatus(
      `node ${index} has applied ${commit}`,
      (nodes) => (nodes[index]!.applied ?? 0) >= commit,
      timeoutMs,
      () => this.logOf(index).slice(-1500),
    );
  }

  /**
   * Returns the list of servers for a configuration. Servers that form the cluster list each other. Others list
   * themselves.
   */
  #listOf(index: number): readonly number[] {
    return index < this.#founderCount ? this.ports.slice(0, this.#founderCount) : [this.ports[index]!];
  }

  #statusClient(): KVClient {
    const addresses = this.ports.map((port) => ({ host: "127.0.0.1", port }));
    // A server that is only slow must not count as unreachable.
    const timeoutMs = this.servers.some((server) => server.isPaused) ? 500 : 10_000;
    return makeKVClient(clientEndsOf(addresses), { timeoutMs, ...this.access });
  }

  #addAt(port: number): number {
    const index = this.#ports.length;
    const path = join(this.directory, `server${index + 1}`);
    this.#ports.push(port);
    // A joining server asks for the peer port without TLS, so a proxy that ends TLS needs another port than the clients.
    if (this.tls !== undefined && !this.#options.sharesPort) this.#peerPorts.set(port, freePorts(1)[0]!);
    this.#servers.push(new ServerProcess(`${path}.yml`, `${path}.txt`, this.#options.wrapper));
    return index;
  }

  /** Closes the clients, and kills the nodes. */
  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#clients.map((client) => client.close()));
    await Promise.all(this.servers.map((server) => server.kill9()));
  }
}

/**
 * For a test that remembers who leads: with these, a busy machine causes no election. A start, a stop, a transfer and a
 * kill take no longer, because only a leader that falls silent costs an election timeout.
 */
export const steadyTimings = { heartbeat: "50ms", electionMin: "3s", electionMax: "4s" };

/** Tests wait less with short timings. Benchmarks measure the defaults. */
const usualTimings =
  process.env.NODE_ENV === "test" ? { heartbeat: "50ms", electionMin: "300ms", electionMax: "600ms" } : {};
