import { conditionCodes, type HealthCheck, type Probe } from "../../api/conditions.ts";
import type { BackupStatus, HealthCondition } from "../../api/status.ts";
import type { Env } from "../../env/env.ts";
import type { ProcessUsage } from "../../env/process-usage.ts";
import { ownProfile } from "../../replica/members/profile.ts";
import type { CallCounts } from "../../service/call-counts.ts";
import type { ForwardingReport, PortTracer } from "../../service/port-host.ts";
import type { FeatureLevel } from "../../wire/feature-level.ts";
import type { Node } from "../node.ts";
import type { ServerPorts } from "../server-ports.ts";
import { type SidePortName, sidePortTitles } from "../side-ports.ts";
import { rejoinProblemOf } from "../start/start-report.ts";
import { statusReportOf } from "../status-report.ts";
import { writeBackupMetrics } from "./backup-metrics.ts";
import { writeEtcdMetrics, writeProcess } from "./etcd-metrics.ts";
import { by, Exposition } from "./exposition.ts";
import { HealthObserver, type HealthSources } from "./health-observer.ts";
import { writeNodeMetrics } from "./node-metrics.ts";
import { writeStandbyMetrics } from "./standby-metrics.ts";

export interface MonitorOptions extends HealthSources {
  readonly env: Env;
  readonly version: string;
  /** The highest feature level that this server supports. */
  readonly level: FeatureLevel;
  readonly ports: Pick<ServerPorts, "usage" | "budget">;
}

/** Provides a server's status, metrics and health checks. No method waits for the disk or for another member. */
export class Monitor {
  /** Set if the server has the setting `backup`. */
  backups: { readonly status: BackupStatus } | undefined;
  /** Set by the etcd port. */
  etcdCalls: readonly CallCounts[] = [];
  /** Set by the etcd port. */
  forwarding: ForwardingReport | undefined;
  /** Set if the server has the setting `tracing.endpoint`. */
  tracer: PortTracer | undefined;
  readonly health: HealthObserver;
  readonly #options: MonitorOptions;
  readonly #responses: Record<SidePortName, Record<number, number>> = { http: { 200: 0 }, etcd: { 0: 0 } };
  readonly #openPorts = new Map<SidePortName | "main", { readonly connectionCount: number }>();
  #freeDiskBytes: number | undefined;
  #isMeasuringDisk = false;

  constructor(options: MonitorOptions) {
    this.#options = options;
    this.health = new HealthObserver(options.env.clock, options, this);
  }

  /** Begins to measure the free space of the data directory's disk, unless the last measurement is still under way. */
  measureDisk(): void {
    if (this.#isMeasuringDisk) return;
    const { env, config } = this.#options;
    this.#isMeasuringDisk = true;
    env.fileSystems?.measure(config.dataDir, (space) => {
      this.#isMeasuringDisk = false;
      this.#freeDiskBytes = space?.freeBytes;
    });
  }

  /** Adds the connections of a side port, or those of HTTP and etcd's API on the main port, to the metrics. */
  portOpened(name: SidePortName | "main", port: { readonly connectionCount: number }): void {
    this.#openPorts.set(name, port);
  }

  /** Returns all metrics. `accept` is the HTTP `Accept` header, which selects Prometheus text or OpenMetrics. */
  scrape(accept?: string, withEtcdNames = false): { readonly contentType: string; readonly body: string } {
    const out = new Exposition(accept);
    const conditions = this.health.conditions();
    const { node, servingNode: serving } = this.#options.lifecycle;
    const usage = this.#options.env.usage?.();
    this.#writeServer(out, node, conditions);
    if (serving !== undefined) writeNodeMetrics(out, serving);
    writeBackupMetrics(out, this.backups?.status);
    writeStandbyMetrics(out, serving?.services.standby.status());
    out.counter(
      "tracing_dropped_spans_total",
      "Sampled spans that the collector has not accepted, or that found the queue full.",
      this.tracer?.droppedSpans,
    );
    this.#writeMemory(out, serving, usage);
    writeProcess(out, usage, this.#options.env.descriptorsMax);
    if (withEtcdNames)
      writeEtcdMetrics(out, serving, this.etcdCalls, usage, this.#options.env.descriptorsMax);
    return { contentType: out.contentType, body: out.body };
  }

  statusJson(): string {
    const { version, config, level, lifecycle } = this.#options;
    const { identity, servingNode: node } = lifecycle;
    const [profile, conditions] = [ownProfile(config, level), this.health.conditions()];
    const backup = this.backups?.status;
    const memoryLimitBytes = this.#options.env.memory?.limitBytes();
    return JSON.stringify(
      statusReportOf({
        version,
        profile,
        identity,
        conditions,
        node,
        backup,
        memoryLimitBytes,
        file: this.#options.file(),
      }),
    );
  }

  conditions(): readonly HealthCondition[] {
    return this.health.conditions();
  }

  checks(probe: Probe): readonly HealthCheck[] {
    return this.health.checks(probe);
  }

  /**
   * Whether the server has started and caught up. Unlike readiness, this is also true in a fenced cluster or a halted
   * standby.
   */
  get isWorking(): boolean {
    return this.checks("started").every(({ name, isOk }) => isOk || name === "role");
  }

  /** Counts a response of a side port by its status of HTTP, or its code of gRPC. */
  portAnswered(name: SidePortName, code: number): void {
    const responses = this.#responses[name];
    responses[code] = (responses[code] ?? 0) + 1;
  }

  #writeServer(out: Exposition, node: Node | undefined, conditions: readonly HealthCondition[]): void {
    const { env, version, security, lifecycle } = this.#options;
    const replica = node?.replica;
    const ids = { node: replica?.identity.nodeId ?? "", cluster_id: replica?.identity.clusterId ?? "" };
    out.gauge("server_info", "The version and the ids of this server.", [[{ version, ...ids }, 1]]);
    const hasLeader = replica?.raft.leader !== undefined;
    out.gauge("has_leader", "1 if this node knows a leader.", Number(hasLeader));
    out.gauge("is_leader", "1 if this node is the leader.", Number(replica?.raft.isLeader === true));
    const isReady = this.health.checks("ready", conditions).every(({ isOk }) => isOk);
    out.gauge("ready", "1 if all checks of /readyz pass.", Number(isReady));
    out.gauge(
      "condition",
      "1 while this member has the condition.",
      conditionCodes.map((code) => [{ code }, Number(conditions.some((each) => each.code === code))]),
    );
    const isRejoining = rejoinProblemOf(lifecycle.startState) !== undefined;
    out.gauge(
      "rejoining",
      "1 while this server replaces a lost data directory, or waits for a cluster.",
      Number(isRejoining),
    );
    out.gauge(
      "rejoins_last_day",
      "How often this server has rejoined in the last 24 hours.",
      node?.rejoins.length,
    );
    const scrub = replica?.scrub;
    out.gauge(
      "scrub_age_seconds",
      "The time since the last complete check of all files, or since the start.",
      scrub && scrub.ageMs / 1000,
    );
    out.gauge(
      "damaged",
      "1 if the last check of the files has found corruption.",
      scrub && Number(scrub.damage !== undefined),
    );
    // Report the clock offset only if the cluster's wall clock has been set (`wallOffsetMs` is not 0) and is running. That
    // clock stops while there is no leader. A working member has a leader.
    const hasTime = this.isWorking && replica !== undefined && replica.machine.wallOffsetMs !== 0;
    const offset = hasTime ? (env.clock.wallMs() - replica.time.wallMs) / 1000 : undefined;
    out.gauge("clock_offset_seconds", "How far this machine's clock is ahead of the cluster's.", offset);
    this.#writePorts(out);
    out.gauge("disk_free_bytes", "Free space on the disk of the data directory.", this.#freeDiskBytes);
    const ends: Record<string, number> = {};
    for (const { use, notAfterMs } of security.expiries())
      ends[use] = Math.min(ends[use] ?? Number.POSITIVE_INFINITY, notAfterMs / 1000);
    out.gauge("certificate_expiry_timestamp_seconds", "When the certificate expires.", by("use", ends));
    const listEnds = by("use", security.revocationListEnds());
    out.gauge(
      "crl_expiry_timestamp_seconds",
      "The date of the next update of the revocation list.",
      listEnds,
    );
  }

  #writePorts(out: Exposition): void {
    const { ports } = this.#options;
    const { client, peer, clientsMax } = ports.usage;
    out.gauge("connections", "Accepted connections of the native protocol.", by("side", { client, peer }));
    out.gauge("client_connections_max", "The most clients that this server accepts.", clientsMax);
    out.counter(
      "connection_limit_hits_total",
      "Connections and calls that a full port has closed or refused.",
      by("port", ports.budget.limitHits),
    );
    out.gauge(
      "main_port_http_connections",
      "Open connections of HTTP and etcd's API on the main port.",
      this.#openPorts.get("main")?.connectionCount,
    );
    out.gauge(
      "main_port_http_connections_max",
      "The most connections of HTTP and etcd's API that the main port keeps open.",
      ports.budget.shareOf("main").max(),
    );
    for (const [name, title] of Object.entries(sidePortTitles) as [SidePortName, string][]) {
      const connectionsMax = ports.budget.shareOf(name).max();
      out.gauge(
        `${name}_connections`,
        `Open connections of the ${title} port.`,
        this.#openPorts.get(name)?.connectionCount,
      );
      out.gauge(
        `${name}_connections_max`,
        `The most connections that the ${title} port keeps open.`,
        connectionsMax,
      );
      out.counter(
        `${name}_responses_total`,
        `Responses of the ${title} port.`,
        by("code", this.#responses[name]),
      );
    }
  }

  #writeMemory(out: Exposition, node: Node | undefined, usage: ProcessUsage | undefined): void {
    const store = node?.replica.store.state;
    const parts = {
      memtables: store && store.memtableBytes + store.sealedBytes,
      block_cache: store?.cacheBytes,
      run_indexes: store?.runs.residentBytes,
      log_cache: node?.replica.persister.cachedBytes,
      watch_events: node?.requests.watches.recentBytes,
      leased_keys: node?.replica.machine.leases.attachedBytes,
      connections: this.#options.ports.usage.heldBytes,
    };
    out.gauge("memory_bytes", "Memory that each part of the server accounts for.", by("part", parts));
    out.gauge("process_heap_bytes", "The JavaScript heap of the main thread.", usage?.heapBytes);
    out.gauge("process_resident_memory_bytes", "Resident memory, of all threads.", usage?.residentBytes);
    out.gauge("process_max_memory_bytes", "The memory of the machine or container.", usage?.memoryBytesMax);
  }
}
