import packageJson from "kvraft/package.json" with { type: "json" };
import type { Address } from "../address/address.ts";
import type { Limits, Logger, SecurityConfig, ServerConfig } from "../config/config.ts";
import { defaultHistory } from "../config/defaults.ts";
import { allClientBytesFor } from "../config/memory-defaults.ts";
import { liveLimits } from "../config/reload.ts";
import { appendTo } from "../env/disk/appended-file.ts";
import type { Env } from "../env/env.ts";
import { Prng } from "../env/prng.ts";
import { realEnv } from "../env/real-env.ts";
import { Scope } from "../env/tasks/scope.ts";
import { pollUntil, withTimeout } from "../env/tasks/waits.ts";
import { inDialect, type KvraftError } from "../lib/error.ts";
import { readResetMark } from "../offline/reset-mark.ts";
import { type OwnServer, ownServer } from "../replica/members/profile.ts";
import type { HttpAcceptor } from "../rpc/listener.ts";
import { AuditLog } from "../service/access/audit-log.ts";
import { Services } from "../service/services.ts";
import type { OpenSource } from "../standby/source.ts";
import type { FeatureLevel } from "../wire/feature-level.ts";
import { supportedLevel } from "../wire/feature-level.ts";
import { ConnectionRouter } from "./connection-router.ts";
import { checkDescriptors, descriptorsOf } from "./descriptors.ts";
import { MemoryMonitor } from "./memory-monitor.ts";
import { describeLimits } from "./monitor/machine-limits.ts";
import { Monitor } from "./monitor/monitor.ts";
import { Node } from "./node.ts";
import { checkStandbyFiles, openSourceOf } from "./node-standby.ts";
import type { ReadFile } from "./security/cluster-key-files.ts";
import { ServerSecurity } from "./security/server-security.ts";
import { describePorts, type ServerPorts } from "./server-ports.ts";
import type { FormReply, FormRequest } from "./start/formation-messages.ts";
import { asKvraftError, NodeLifecycle, type NodeLifecycleOptions } from "./start/node-lifecycle.ts";

export interface KVServerOptions {
  readonly log?: Logger;
  /** The clock, disk and network. The real ones by default. */
  readonly env?: Env;
  /** The address of any member of the cluster to join. A server that already belongs to a cluster stays in that cluster. */
  readonly join?: Address;
  /** Overrides the highest feature level that the server supports (see kv/DESIGN.md). Only tests set it. */
  readonly level?: FeatureLevel;
  /** Replaces the function that reads the files of `clusterKey` and `standby.passwordFile`. Only tests set it. */
  readonly readFile?: ReadFile;
  /** @internal Makes the way to the cluster of `standby.of`. By default that is kvraft. */
  readonly openSource?: OpenSource;
}

/** Milliseconds between two checks whether the data directory was removed or replaced. */
const watchDirectoryEveryMs = 1_000;
/** At a stop, the flush waits at most this many ms for the native connections to close. A silent one needs much longer. */
const disconnectMsMax = 200;
/** A stop waits at most this many ms for the writes that are under way, because the disk may hang. */
const lastWritesMsMax = 1_000;

/**
 * Starts a server: locks its data directory, listens, and forms or joins a cluster if it belongs to none yet. Resolves when
 * the server listens. On failure, closes all files and ports and throws a KvraftError; a new file `identity` may remain in
 * the directory.
 */
export async function startKVServer(config: ServerConfig, options: KVServerOptions = {}): Promise<KVServer> {
  return KVServer.start(config, options);
}

/**
 * One server process. `ConnectionRouter` handles its connections, `NodeLifecycle` its data directory and its node, and this
 * class its start and end. `stop` begins a requested shutdown, and `#fail` begins one after a fault. Both call
 * `#disconnect` and `#end`, and then `stopped` resolves.
 */
export class KVServer {
  /** Resolves when the server has stopped: with the error that stopped it, or with undefined after a clean `stop`. */
  readonly stopped: Promise<KvraftError | undefined>;
  /** @internal */
  readonly monitor: Monitor;
  /** @internal */
  readonly security: ServerSecurity;
  /** @internal */
  readonly services: Services;
  readonly #config: ServerConfig;
  /** The limits as they were configured. `#config` has them for the present memory. */
  readonly #givenLimits: Limits;
  readonly #memory: MemoryMonitor;
  readonly #level: FeatureLevel;
  readonly #env: Env;
  readonly #log: Logger;
  readonly #lifecycle: NodeLifecycle;
  readonly #ended = Promise.withResolvers<KvraftError | undefined>();
  readonly #router: ConnectionRouter;
  readonly #ports: ServerPorts;
  readonly #portsClosed = Promise.withResolvers<void>();
  readonly #otherPortsClosed: Promise<void>[] = [];
  readonly #drains: (() => Promise<void>)[] = [];
  #audit: AuditLog | undefined;
  /** The work that outlasts a node. It ends when the server disconnects. */
  readonly #scope: Scope;
  /** The setting `servers` as it was last read. The running server keeps that of its start. */
  #listedServers: ServerConfig["servers"];
  #isStopping = false;

  /** @internal */
  static start(config: ServerConfig, options: KVServerOptions): KVServer {
    const env = options.env ?? realEnv();
    const log = options.log ?? (() => {});
    checkDescriptors(descriptorsOf(env.descriptorsMax, config));
    checkStandbyFiles(config, options.readFile);
    const security = new ServerSecurity(env, config, log, options.readFile);
    const server = new KVServer(config, { ...options, env: security.env, log }, security);
    try {
      server.#start();
    } catch (error) {
      server.#abandon();
      throw error;
    }
    return server;
  }

  /** Only connects the parts. */
  private constructor(
    config: ServerConfig,
    {
      env,
      log,
      join,
      level = supportedLevel,
      openSource,
      readFile,
    }: Required<Pick<KVServerOptions, "env" | "log">> & KVServerOptions,
    security: ServerSecurity,
  ) {
    this.security = security;
    // Copy the settings `limits` and `history`, because `reload` modifies them and the caller's object must not change.
    this.#config = { ...config, limits: { ...config.limits }, history: { ...config.history } };
    this.#givenLimits = { ...config.limits };
    this.#listedServers = config.servers;
    this.#memory = new MemoryMonitor(env, log);
    this.#level = level;
    this.#env = env;
    this.#scope = new Scope(env.clock);
    this.#log = log;
    this.#lifecycle = new NodeLifecycle({
      env,
      config: this.#config,
      level,
      join,
      log,
      checkNewCluster: () => security.checkNewCluster(),
      openSource: () => openSourceOf(env, this.#config, security.siteTrust, openSource, readFile),
      makeNode: (own) => this.#makeNode(own, join),
      changed: (why, who) => {
        this.services.changed();
        this.#ports.closeWhere("client", () => true, why);
        if (who === "all") this.#ports.closeWhere("peer", () => true, why);
      },
      failed: (error, isRepairedLater) => this.#fail(error, isRepairedLater),
    });
    this.stopped = this.#ended.promise;
    const shared = { env, level, security, lifecycle: this.#lifecycle };
    this.#router = new ConnectionRouter({
      ...shared,
      config: this.#config,
      log,
      formReply: (request) => this.#formReply(request),
      statusJson: () => this.monitor.statusJson(),
    });
    this.#ports = this.#router.ports;
    this.services = new Services(this.#router, this.#scope, security.isSecure);
    this.monitor = new Monitor({
      ...shared,
      config,
      version: packageJson.version,
      ports: this.#ports,
      memory: this.#memory,
      isStopping: () => this.#isStopping,
      file: () => ({ ...this.#config, servers: this.#listedServers }),
    });
  }

  #start(): void {
    const [env, config, log] = [this.#env, this.#config, this.#log];
    this.#lifecycle.open();
    env.clearSpool?.(config.dataDir);
    if (config.auditLog !== undefined)
      this.#audit = new AuditLog(env.clock, appendTo(config.auditLog, "auditLog"), (line) =>
        log("warn", line),
      );
    this.#ports.open();
    this.#lifecycle.begin();
    this.#ports.checkPeerPort();
    this.#scope.every(watchDirectoryEveryMs, () => this.#watchDirectory());
    this.monitor.measureDisk();
    this.security.start(this.#scope, {
      nodeId: () => this.#lifecycle.identity.nodeId,
      members: () => this.#node?.replica.members.inForce.list ?? [],
      isAuthEnabled: () => this.#node?.replica.machine.users.meta.isEnabled === true,
      each: (role, visit) => this.#ports.each(role, visit),
    });
    const name = this.address.name === undefined ? "" : ` (${this.address.name})`;
    const node = `node ${this.#lifecycle.identity.nodeId}${name} ${describePorts(env, config)}`;
    const level = this.otherServers.length === 0 ? "" : `, level ${this.#level}`;
    log("info", `kvraft ${packageJson.version}${level}: ${node}; ${describeLimits(env, config)}`);
  }

  /** The entry of this server in the list of servers. */
  get address(): OwnServer {
    return ownServer(this.#config);
  }

  /** @internal */
  get dataDir(): string {
    return this.#config.dataDir;
  }

  /** @internal The other servers that this one knows: from its configuration, from `--join`, and as members. */
  get otherServers(): Address[] {
    return this.#lifecycle.others;
  }

  /** @internal Whether this server has formed its cluster, and without data from a backup or another cluster. */
  get hasBegunEmpty(): boolean {
    const { state, origin } = this.#lifecycle.identity;
    return state === "formed" && origin === undefined;
  }

  /** @internal The IP addresses on which this server listens for one of its own addresses. */
  ipsOf(address: Address): readonly string[] {
    return this.#env.net.ownNames?.addressesOf(address) ?? [address.host];
  }

  /** Whether this server leads the cluster and answers requests as the leader. */
  get isLeader(): boolean {
    return this.#node?.replica.driver.isReady === true;
  }

  /**
   * Shuts the server down cleanly: transfers the leadership, closes the connections, and flushes the store. Safe to call
   * more than once. If the flush fails, `stopped` resolves with the error, but no data is lost: the next start replays the
   * log.
   */
  async stop(): Promise<void> {
    if (!this.#isStopping) {
      this.#isStopping = true;
      this.#lifecycle.stop();
      if (this.#drains.length > 0) await Promise.all(this.#drains.map((drain) => drain()));
      await this.#node?.replica.handOver();
      // Close the server, unless a fatal error during `handOver` (the leadership transfer) has already closed it.
      if (!this.#router.ignoresFrames) {
        this.#router.ignoresFrames = true;
        this.#node?.stop();
        // The flush blocks the event loop. Disconnect first, so that no client waits for the disk of this server.
        await this.#disconnect();
        // Wait for pending disk writes before unlocking the data directory, or they could overwrite the next server's
        // writes.
        await pollUntil(this.#env.clock, () => !this.#lifecycle.isWriting, 1, lastWritesMsMax);
        await this.#end(this.#closeStore());
      }
    }
    await this.stopped;
  }

  /**
   * Registers a port that uses this server. At a stop, `drain` runs while the server still answers, and `close` after the
   * native ports have closed.
   *
   * @internal
   */
  closeAtStop(close: () => Promise<void>, drain?: () => Promise<void>): void {
    if (drain !== undefined) this.#drains.push(drain);
    this.#otherPortsClosed.push(this.#portsClosed.promise.then(close));
  }

  /** @internal Gives `http` the connections of HTTP that arrive at the main port. */
  acceptHttp(http: HttpAcceptor): void {
    this.#ports.acceptHttp(http);
  }

  /**
   * Applies new settings to the running server: `history`, and the `limits` named in `liveLimits`. Any other limit changes
   * only at a restart, and one that is left out stays. Also reads the certificates and keys again.
   */
  reload({
    history,
    limits,
    servers = this.#listedServers,
    ...files
  }: Pick<ServerConfig, "history"> &
    Partial<Pick<ServerConfig, "servers">> & { readonly limits: Partial<Limits> } & SecurityConfig): void {
    this.#listedServers = servers;
    this.security.reload(files);
    Object.assign(this.#config.history, { automatic: defaultHistory.automatic }, history);
    for (const key of liveLimits)
      if (limits[key] !== undefined) Object.assign(this.#givenLimits, { [key]: limits[key] });
    this.#applyLimits();
  }

  #applyLimits(): void {
    const { limits } = this.#config;
    Object.assign(limits, this.#memory.limitsOf({ ...this.#config, limits: this.#givenLimits }));
    this.#node?.replica.store.resizeMemtables(limits.memtableBytes);
    this.#ports.ledger.bytesMax = allClientBytesFor(this.#memory.limitBytes, limits);
  }

  /** Lets an empty server with the setting `rejoin` form a new cluster, for a moment. This is what `kvraft form` does. */
  allowFormation(): void {
    this.#lifecycle.allowFormation();
  }

  /** Begins a check of all files, as `kvraft scrub` does. */
  scrub(): void {
    this.#node?.replica.scrub.begin("asked");
  }

  get #node(): Node | undefined {
    return this.#lifecycle.node;
  }

  #makeNode(own: Parameters<NodeLifecycleOptions["makeNode"]>[0], join: Address | undefined): Node {
    return new Node({
      ...own,
      env: this.#env,
      config: this.#config,
      level: this.#level,
      version: packageJson.version,
      ...(join && { join }),
      prng: new Prng(this.#env.random32()),
      audit: this.#audit,
      statusJson: () => this.monitor.statusJson(),
      resetMark: readResetMark(this.#env, this.#config.dataDir),
      eachClient: (visit) => this.#ports.each("client", visit),
      log: this.#log,
      membersChanged: (removed) => this.#router.membersChanged(removed),
      accepted: this.#router.acceptedPeers,
    });
  }

  /**
   * Answers a server that wants to form a cluster. If saving the proposed cluster to disk fails, stops this server and
   * returns undefined.
   */
  #formReply(request: FormRequest): FormReply | undefined {
    try {
      return this.#lifecycle.formReply(request);
    } catch (error) {
      this.#fail(asKvraftError(error));
      return undefined;
    }
  }

  /** Measures disk space and memory, judges the health, and looks whether the data directory was removed or replaced. */
  #watchDirectory(): void {
    this.monitor.measureDisk();
    if (this.#memory.measure()) this.#applyLimits();
    this.#lifecycle.checkForeignDials();
    this.monitor.health.conditions();
    const gone = this.#lifecycle.whyGone;
    if (gone !== undefined) this.#lifecycle.fail(gone);
  }

  /** Ends all that a failed start has begun. The caller gets no server, so nobody else could stop it. */
  #abandon(): void {
    this.#isStopping = true;
    this.#router.ignoresFrames = true;
    this.#scope.close();
    this.#lifecycle.stop();
    this.#node?.abandon();
    void this.#ports.close();
    this.#lifecycle.close(false);
  }

  /** Stops the server after a fatal error. Nothing more is written to the data directory. */
  #fail(error: KvraftError, isRepairedLater = false): void {
    if (this.#router.ignoresFrames) return;
    this.#isStopping = true;
    this.#router.ignoresFrames = true;
    this.#logError(error);
    if (isRepairedLater)
      this.#log(
        "warn",
        "Leave the directory as it is: with rejoin, this server repairs it after its next start",
      );
    this.#lifecycle.stop();
    this.#node?.stop();
    this.#node?.replica.store.close();
    void this.#disconnect().then(() => this.#end(isRepairedLater ? undefined : error, false));
  }

  #logError(error: KvraftError): void {
    this.#log("error", inDialect(error, this.#config.dialect).message);
  }

  /**
   * Flushes the applied state to disk and closes the store. Returns an error if the flush fails or the directory is gone.
   */
  #closeStore(): KvraftError | undefined {
    try {
      const gone = this.#lifecycle.whyGone;
      if (gone === undefined) this.#node?.replica.flushAndCloseStore();
      else {
        this.#node?.replica.store.close();
        this.#logError(gone);
      }
      return gone;
    } catch (error) {
      const cause = asKvraftError(error);
      this.#logError(cause);
      return cause;
    }
  }

  /** Sends the last replies, and closes all ports. Resolves soon, even if a native connection is still closing. */
  async #disconnect(): Promise<void> {
    this.#scope.close();
    await withTimeout(this.#env.clock, disconnectMsMax, this.#closeConnections());
    this.#portsClosed.resolve();
    await Promise.all(this.#otherPortsClosed);
  }

  /** Closes the native ports and the connections to the peers. Safe to call more than once. */
  async #closeConnections(): Promise<void> {
    await Promise.all([this.#ports.close(), this.#node?.replica.closePeers()]);
  }

  async #end(error: KvraftError | undefined, isInOrder = error === undefined): Promise<void> {
    await this.#closeConnections();
    this.#lifecycle.close(isInOrder);
    if (this.monitor.tracer !== undefined) await this.monitor.tracer.close();
    this.#ended.resolve(error && inDialect(error, this.#config.dialect));
  }
}
