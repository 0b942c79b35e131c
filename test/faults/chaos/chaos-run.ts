import { existsSync, readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { KVClient } from "../../../src/client/kv-client.ts";
import { BunClock } from "../../../src/env/bun-clock.ts";
import { Prng } from "../../../src/env/prng.ts";
import { messageOf } from "../../../src/lib/error.ts";
import {
  addWorker,
  enableUsers,
  makeClusterCertificate,
  makeSecureFiles,
  worker,
} from "../../e2e/cluster-security.ts";
import { DirectReads } from "../../e2e/direct-reads.ts";
import { type Proxies, startProxied } from "../../e2e/proxied-cluster.ts";
import { FrameProxy, RoutedNet } from "../../e2e/proxy.ts";
import { Cluster, type Overrides } from "../../support/processes/cluster.ts";
import { atEnd, keepDirectory } from "../../support/processes/processes.ts";
import { putMany } from "../../support/put-many.ts";
import { hangMs } from "../../support/wait.ts";
import { checkLinearizable } from "../history/linearizability.ts";
import { toJsonLine } from "../history/operation.ts";
import type { WatchCounts } from "../history/watcher.ts";
import { backupFaults } from "./backup-faults.ts";
import { ChaosClient } from "./chaos-client.ts";
import { ChaosLeases } from "./chaos-leases.ts";
import { ChaosPrograms } from "./chaos-program.ts";
import { ChaosWatchers } from "./chaos-watchers.ts";
import { DirectReader } from "./direct-reader.ts";
import { directoryFaults } from "./directory-faults.ts";
import { EtcdClient } from "./etcd-client.ts";
import { EtcdReaders } from "./etcd-readers.ts";
import type { Fault } from "./fault.ts";
import { FaultStatistics } from "./fault-statistics.ts";
import { FaultTrack } from "./fault-track.ts";
import { hangFaults } from "./hang-faults.ts";
import { KeySpace } from "./key-space.ts";
import { Links } from "./links.ts";
import { Losses } from "./losses.ts";
import { partitions, slowNetworkFaults } from "./network-faults.ts";
import { limitedWrapper, Nodes, prepareHangs } from "./nodes.ts";
import { operatorFaults } from "./operator-faults.ts";
import { quickProcessFaults, slowProcessFaults } from "./process-faults.ts";
import { Recorder } from "./recorder.ts";
import { Replacements } from "./replacements.ts";
import { settle } from "./settle.ts";
import { silenceFaults } from "./silence-faults.ts";
import { sleep } from "./sleep.ts";
import { fetchesBegun, fetchesDone } from "./snapshots.ts";
import { clientConnectionsMax, strangerFaults } from "./stranger-faults.ts";
import { cutTransferShort } from "./transfer-faults.ts";
import { VersionLedger } from "./version-ledger.ts";
import { type ClientPlan, describeWorld, drawWorld, keyBytesMax, type World } from "./world.ts";

export interface ChaosOptions {
  readonly seed: number;
  readonly durationMs: number;
  /** On a slow machine, the run continues until this returns true, for at most five times `hangMs` more. */
  readonly isEnough?: (soFar: Pick<ChaosReport, "recorder" | "faults" | "events">) => boolean;
  readonly nodes: number;
  /** Whether all connections use mutual TLS, and users are on. */
  readonly isSecure?: boolean;
  /** Whether the servers have `secure: true`. */
  readonly hasKey?: boolean;
  /** Whether the servers have `rejoin`. Directories are lost then, and no person changes the members. */
  readonly rejoins?: boolean;
  readonly print: (line: string) => void;
}

export interface ChaosReport {
  /** Everything that was wrong. The list is empty after a good run. */
  readonly problems: readonly string[];
  readonly recorder: Recorder;
  readonly faults: FaultStatistics;
  readonly events: ChaosEvents;
  /** Faults that had no effect in the whole run, and other expected events that did not happen. */
  readonly idle: readonly string[];
  /** The directory with data, logs and the history. It is removed after a good run. */
  readonly directory: string;
  /** One line with all numbers. */
  readonly summary: string;
}

/** Numbers of events that are not faults. */
export interface ChaosEvents extends WatchCounts {
  /** Snapshots that were installed, and transfers that were begun. */
  readonly snapshots: number;
  readonly snapshotsBegun: number;
  /** Servers that replaced another one. */
  readonly replacementsBegun: number;
  readonly replacements: number;
  /** Leaders that transferred their leadership on request. */
  readonly transfers: number;
  /** Acknowledged operations of the programs that work on many keys, and those that have read an earlier revision. */
  readonly programOperations: number;
  readonly pastReads: number;
  /** Lists that arrived on the etcd port, and revisions that its watches got. */
  readonly etcdLists: number;
  readonly etcdRevisions: number;
  /** Frames that partitions and bad links have dropped. */
  readonly framesLost: number;
}

/** The faults of the three tracks. Faults of different tracks happen at the same time. */
const beatMenu = [...quickProcessFaults, ...partitions];
const slowMenu = [...slowProcessFaults, ...slowNetworkFaults, cutTransferShort];
const fieldMenuOf = ({ rejoins }: ChaosOptions) => [
  ...[...silenceFaults, ...hangFaults, ...strangerFaults],
  ...(rejoins === true ? [] : [...operatorFaults, ...directoryFaults]),
  ...backupFaults,
];
const rejoinSettings = { rejoin: true, rejoinsPerDay: 1000, scrub: { every: "1s" } };

/** Data that is written at the start, so that the transfer of a snapshot takes some time. */
const ballast = { name: "ballast", count: 800, keys: 800, valueBytes: 2_400 };
/** The last writes, in bytes. They fill the windows of a watch that is not read. */
const lastWritesBytes = 1_000_000;

/** The longest time without an acknowledged write. */
const silenceMsMax = 30_000;
/**
 * After this time without an acknowledged write, new faults wait for the next write. On a slow machine, the faults would
 * otherwise come faster than the servers restart. Also, the next kill would hide a server that is stuck.
 */
const holdAfterMs = 10_000;
const lookEveryMs = 100;
/** So few old revisions that a run of some minutes compacts them. The servers always keep those of the last minute. */
const historyRevisions = 1_000;
/** The time limits of the programs that work on many keys. */
const programTimeoutsMs = [700, 5_000];
/** The programs with leases have random numbers of their own, so they do not change the faults of a seed. */
const leaseStream = 0x1e_a5e;
const progressEveryMs = 10_000;

/** The time between two kills, pauses or partitions. The cluster often recovers in this time, but not always. */
const beatMsMin = 600;
const beatMsMax = 2_000;

/** A log line about a bug, or the stack of an uncaught exception. Such a bug may leave the process running. */
const bugPattern = /bug in kvraft|^ +at .+:\d+:\d+\)?$/m;

/** Runs a cluster of real processes under faults and load, and checks the results of its clients. Ends all processes. */
export async function runChaos(options: ChaosOptions): Promise<ChaosReport> {
  const run = await ChaosRun.start(options);
  try {
    return await run.finish();
  } finally {
    await run.end();
  }
}

class ChaosRun {
  readonly #options: ChaosOptions;
  readonly #prng: Prng;
  readonly #world: World;
  readonly #cluster: Cluster;
  readonly #proxies: Proxies;
  readonly #nodes: Nodes;
  readonly #replacements: Replacements | Losses;
  readonly #etcdToken: string | undefined;
  readonly #links = new Links();
  readonly #leases: ChaosLeases;
  readonly #keySpace: KeySpace;
  readonly #clients: ChaosClient[];
  readonly #programs: ChaosPrograms;
  readonly #watchers = new ChaosWatchers();
  readonly #etcdReaders: EtcdReaders[] = [];
  readonly #clientsClosed = new AbortController();
  /** For each client, a second one behind the same proxies, for watchers. */
  readonly #watchingClients: KVClient[] = [];
  /** For each client, the ports of its proxies by the ports of the servers. */
  readonly #routes: Map<number, number>[] = [];
  /** The running readers, one for each server. */
  readonly #reading: Promise<void>[] = [];
  readonly #recorder = new Recorder();
  readonly #ledger = new VersionLedger();
  readonly #faults: FaultStatistics;
  readonly #problems: string[] = [];
  readonly #startMs = performance.now();
  #signal = AbortSignal.abort();

  /** Forms the cluster, with proxies on all connections. */
  static async start(options: ChaosOptions): Promise<ChaosRun> {
    const prng = new Prng(options.seed);
    const world = drawWorld(prng.fork(), options.nodes);
    options.print(`${options.nodes} nodes with ${describeWorld(world)}`);
    const tls = options.isSecure === true ? await makeClusterCertificate() : undefined;
    const key = options.hasKey === true ? makeSecureFiles() : undefined;
    const cluster = new Cluster({ nodes: options.nodes, tls, key, wrapper: limitedWrapper });
    const settings = options.rejoins === true ? rejoinSettings : {};
    for (const index of cluster.ports.keys())
      cluster.configure(index, undefined, { ...overridesOf(world, index), settings });
    const formed = options.rejoins === true ? cluster.cli(["form", "--timeout", "60s"]) : undefined;
    const proxies = await startProxied(cluster, prng.fork(), undefined, (index) =>
      prepareHangs(cluster, index),
    );
    await formed;
    const client = cluster.client({ timeoutMs: 20_000 });
    await putMany([client], ballast);
    if (tls !== undefined) {
      await enableUsers(cluster);
      options.print("mutual TLS and users are on");
    }
    if (key !== undefined) await addWorker(client);
    const token = key && (await client.auth.login(worker.user, worker.password)).token;
    await client.close();
    return new ChaosRun(options, prng, world, cluster, proxies, token);
  }

  private constructor(
    options: ChaosOptions,
    prng: Prng,
    world: World,
    cluster: Cluster,
    proxies: Proxies,
    token?: string,
  ) {
    this.#etcdToken = token;
    this.#options = options;
    this.#prng = prng;
    this.#world = world;
    this.#cluster = cluster;
    this.#proxies = proxies;
    this.#nodes = new Nodes(cluster);
    this.#faults = new FaultStatistics([...beatMenu, ...slowMenu, ...fieldMenuOf(options)]);
    const tell = (line: string) => this.#print(line);
    this.#replacements =
      options.rejoins === true
        ? new Losses(this.#nodes, prng.fork(), tell)
        : new Replacements({ nodes: this.#nodes, prng: prng.fork(), grow: () => this.#grow(), tell });
    this.#keySpace = new KeySpace(world.clients.length);
    this.#clients = world.clients.map((plan, index) => this.#makeClient(plan, index));
    for (const place of cluster.ports.keys()) this.#connect(place);
    const portsNow = () => this.#nodes.members.map((place) => cluster.ports[place]!);
    this.#leases = new ChaosLeases(
      (env) => cluster.client({ env, ...this.#login }, portsNow()),
      new Prng(options.seed ^ leaseStream),
    );
    const connects = programTimeoutsMs.map((timeoutMs) => () => cluster.client({ timeoutMs }, portsNow()));
    this.#programs = new ChaosPrograms(connects, prng.fork(), () => this.#watchers.revision);
  }

  /** Runs the faults and the clients, and checks the results. */
  async finish(): Promise<ChaosReport> {
    const recording = this.#cluster.client({ timeoutMs: 20_000 });
    await this.#watchers.start(recording, this.#watchingClients, new Prng(this.#options.seed));
    for (const client of this.#clients) if (client.connected instanceof EtcdClient) this.#readBeside(client);
    const over = new AbortController();
    const { durationMs, isEnough = () => true } = this.#options;
    const endMs = performance.now() + durationMs;
    const timer = setInterval(() => {
      const lateMs = performance.now() - endMs;
      if (lateMs < 0 || over.signal.aborted) return;
      const soFar = { recorder: this.#recorder, faults: this.#faults, events: this.#events() };
      if (lateMs >= 5 * hangMs || isEnough(soFar)) over.abort();
    }, lookEveryMs);
    const { signal } = over;
    this.#signal = signal;
    for (const place of this.#cluster.ports.keys()) this.#readDirectly(place);
    const tasks = [
      this.#runFaults(signal),
      this.#replacements.run(signal),
      this.#leases.run(signal),
      ...this.#clients.map((client) => client.run(signal)),
      this.#programs.run(signal),
      this.#watch(signal),
      this.#printProgress(signal),
    ];
    const guarded = tasks.map((task) =>
      task.catch((error: unknown) => {
        this.#problems.push(messageOf(error));
        over.abort();
      }),
    );
    await Promise.all(guarded);
    await Promise.all(this.#reading);
    clearInterval(timer);
    if (this.#problems.length === 0) await this.#settle();
    this.#check();
    return this.#report();
  }

  async end(): Promise<void> {
    this.#watchers.stop();
    await this.#closeClients();
    await this.#cluster[Symbol.asyncDispose]();
  }

  /** The workload logs in with a password. All other clients are the administrator. */
  get #login(): typeof worker | undefined {
    return this.#cluster.tls && worker;
  }

  /** Adds one more server with its proxies. Does not start it. */
  #grow(): number {
    const place = this.#cluster.add();
    this.#cluster.configure(place, undefined, overridesOf(this.#world, place));
    this.#proxies.extend();
    for (const index of this.#cluster.ports.keys()) prepareHangs(this.#cluster, index);
    this.#connect(place);
    this.#readDirectly(place);
    return place;
  }

  /** Makes the proxies between a server and all others. */
  #connect(place: number): void {
    this.#links.addNode(place, this.#proxies);
    const port = this.#cluster.ports[place]!;
    for (const [index, routes] of this.#routes.entries()) {
      const proxy = new FrameProxy(port, this.#prng.fork(), undefined, this.#cluster.tls);
      atEnd(() => proxy.close());
      routes.set(port, proxy.port);
      this.#links.addClient(index, place, proxy);
    }
  }

  #readDirectly(place: number): void {
    const isGone = () => this.#nodes.isGone(place);
    const port = this.#cluster.ports[place]!;
    const reader = new DirectReader(
      place,
      new DirectReads(port, this.#cluster.access),
      this.#keySpace,
      this.#recorder,
      isGone,
    );
    this.#reading.push(reader.run(this.#signal));
  }

  #readBeside(client: ChaosClient): void {
    const prng = new Prng(this.#options.seed + 1 + this.#etcdReaders.length);
    const readers = new EtcdReaders(() => client.connected as EtcdClient, prng, this.#watchers.revision);
    this.#etcdReaders.push(readers);
    readers.run(this.#clientsClosed.signal).catch((error: unknown) => this.#problems.push(messageOf(error)));
  }

  async #closeClients(): Promise<void> {
    this.#clientsClosed.abort();
    await Promise.all(this.#clients.map(({ connected }) => connected.close()));
  }

  #makeClient(plan: ClientPlan, index: number): ChaosClient {
    const prng = this.#prng.fork();
    const routes = new Map<number, number>();
    this.#routes[index] = routes;
    const env = { clock: new BunClock(), net: new RoutedNet(routes) };
    const { lanes, thinkMsMax, timeoutMs } = plan;
    const portsNow = () => this.#nodes.members.map((place) => this.#cluster.ports[place]!);
    const connect = () => this.#cluster.client({ timeoutMs, env, ...this.#login }, portsNow());
    this.#watchingClients.push(connect());
    const recorder = this.#recorder;
    const ledger = this.#ledger;
    const keySpace = this.#keySpace;
    const etcdAddresses = () => this.#nodes.members.map((place) => this.#cluster.etcdAddress(place));
    const connectToEtcd = () =>
      new EtcdClient(etcdAddresses, this.#cluster.tls, timeoutMs, prng.int(0, 9), this.#etcdToken);
    return new ChaosClient({
      index,
      prng,
      lanes,
      thinkMsMax,
      valueBytesMax: this.#world.valueBytes,
      connect: plan.speaksEtcd ? connectToEtcd : connect,
      keySpace,
      recorder,
      ledger,
    });
  }

  async #runFaults(signal: AbortSignal): Promise<void> {
    const stage = { nodes: this.#nodes, links: this.#links, clientCount: this.#clients.length };
    const track = (menu: readonly Fault[], isBeat: boolean) =>
      new FaultTrack({
        stage,
        menu,
        prng: this.#prng.fork(),
        nextMs: (prng, holdMs) => {
          if (!isBeat) return holdMs + prng.int(500, 4_000);
          return Math.min(Math.max(holdMs + prng.int(100, 1_200), beatMsMin), beatMsMax);
        },
        isHeld: () =>
          this.#recorder.silenceMs > holdAfterMs ||
          (this.#replacements instanceof Losses && this.#replacements.needsRest),
        began: (fault, { target, holdMs }) => {
          this.#faults.began(fault, isBeat);
          const forTime = holdMs === 0 ? "" : `, for ${(holdMs / 1000).toFixed(1)} s`;
          this.#print(`${fault.name}: ${target}${forTime}`);
        },
        met: (fault) => this.#faults.met(fault),
      });
    await Promise.all([
      track(beatMenu, true).run(signal),
      track(slowMenu, false).run(signal),
      track(fieldMenuOf(this.#options), false).run(signal),
    ]);
  }

  /** Throws when a node has ended by itself, or when no write succeeds any more. */
  async #watch(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      this.#nodes.look();
      if (this.#recorder.silenceMs > silenceMsMax)
        throw new Error(`No write was acknowledged for ${silenceMsMax / 1000} s`);
      await sleep(lookEveryMs, signal);
    }
    this.#faults.ended();
  }

  async #printProgress(signal: AbortSignal): Promise<void> {
    for (;;) {
      await sleep(progressEveryMs, signal);
      if (signal.aborted) return;
      this.#print(`${this.#describeCounts()}; ${this.#faults.beats} kills, pauses and partitions`);
    }
  }

  /** This comes before the last restart, because a new connection would wake a watch that has gone silent. */
  async #awaitEtcdReaders(): Promise<void> {
    const client = this.#cluster.client({ timeoutMs: 40_000 });
    const catchUp = async () => {
      const revision = await client.put("last/empty", "");
      await Promise.all(this.#etcdReaders.map((readers) => readers.catchUp(revision)));
    };
    await catchUp();
    for (const readers of this.#etcdReaders) readers.holdSlowWatch();
    // A paused stream of grpc-js still takes 16 messages of any size.
    for (let count = 0; count < 32; count++) await client.put("last/empty", "");
    const valueBytes = Math.min(this.#world.valueBytes, 20_000);
    await putMany([client], {
      name: "last",
      count: Math.ceil(lastWritesBytes / valueBytes),
      keys: 10,
      valueBytes,
    });
    await client.put("last/largest", ".".repeat(this.#world.valueBytes));
    await catchUp();
    await client.close();
  }

  async #settle(): Promise<void> {
    this.#print("the faults are over");
    this.#watchers.hurry();
    try {
      await this.#awaitEtcdReaders();
      await this.#closeClients();
      this.#print("all nodes are killed and started once more");
      this.#problems.push(
        ...(await settle(this.#nodes, this.#recorder, this.#ledger, this.#options.rejoins === true)),
      );
      const client = this.#cluster.client({ timeoutMs: 20_000 });
      const problem = (await this.#programs.problem(client)) ?? (await this.#leases.problem(client));
      this.#problems.push(...(await this.#watchers.problems(client, this.#recorder.history)));
      this.#problems.push(
        ...this.#etcdReaders.flatMap((readers) => readers.problems(this.#watchers.versions)),
      );
      await client.close();
      if (problem !== undefined) this.#problems.push(problem);
    } catch (error) {
      this.#problems.push(messageOf(error));
    }
  }

  #check(): void {
    for (const index of this.#cluster.ports.keys()) {
      const log = this.#nodes.logOf(index);
      const at = log.search(bugPattern);
      if (at >= 0) this.#problems.push(`Node ${index + 1} speaks of a bug:\n${around(log, at)}`);
    }
    try {
      const verdict = checkLinearizable(this.#recorder.history);
      if (!verdict.ok)
        this.#problems.push(
          `The history of "${verdict.key}" is not linearizable:\n${verdict.explanation.join("\n")}`,
        );
    } catch (error) {
      this.#problems.push(`Cannot check the history: ${messageOf(error)}`);
    }
  }

  #report(): ChaosReport {
    const { directory } = this.#cluster;
    if (this.#problems.length > 0) {
      keepDirectory(directory);
      writeFileSync(join(directory, "history.jsonl"), this.#recorder.history.map(toJsonLine).join("\n"));
    }
    const seconds = (ms: number) => `${(ms / 1000).toFixed(1)} s`;
    const { watchedEvents, resumedWatches, compactedWatches } = this.#watchers.counts;
    const summary = [
      `${this.#describeCounts()}, all of them checked`,
      `faults: ${this.#faults.describe()}`,
      `frames: ${this.#links.framesLost} lost, ${this.#links.framesDelayed} delayed; ${this.#links.silenced} packets silenced`,
      `a full disk stopped a node ${this.#nodes.stoppedByDisk} times`,
      `${this.#nodes.setBack} directories set back in the end, and refused; ${this.#nodes.copiesBeside} copies ran beside their originals`,
      `${this.#nodes.restoredKeys} keys read from the last of ${this.#nodes.backupCount} backups, restored`,
      `${this.#nodes.restoredMembers} restored directories kept out of the living cluster`,
      `programs: ${this.#programs.counts.done} operations on many keys, ${this.#programs.counts.past} of them at earlier revisions`,
      `watches: ${this.#watchers.revision} revisions recorded, ${watchedEvents} events compared, ${resumedWatches} resumed, ${compactedWatches} compacted`,
      this.#describeEvents(),
      this.#leases.describe(),
      this.#describeFiles(),
      `longest gap between kills, pauses and partitions ${seconds(this.#faults.longestGapMs)}`,
      `longest time without an acknowledged write ${seconds(this.#recorder.longestSilenceMs)}`,
      this.#problems.length === 0 ? "all is well" : "FAILED",
    ].join("; ");
    return {
      problems: this.#problems,
      recorder: this.#recorder,
      faults: this.#faults,
      events: this.#events(),
      idle: this.#idle(),
      directory,
      summary,
    };
  }

  #idle(): string[] {
    const { stoppedByDisk, setBack, copiesBeside, restoredKeys, restoredMembers } = this.#nodes;
    const counts = {
      stoppedByDisk,
      restoredKeys,
      ...(this.#options.rejoins !== true && { setBack, copiesBeside, restoredMembers }),
      ...this.#events(),
      ...this.#leases.counts,
    };
    const none = Object.entries(counts).filter(([, count]) => count === 0);
    return [...this.#faults.idle, ...none.map(([name]) => name)];
  }

  #describeCounts(): string {
    const { ok, unknown, failed } = this.#recorder.counts;
    return `${ok + unknown + failed} operations (${ok} acknowledged, ${unknown} unknown, ${failed} failed)`;
  }

  #events(): ChaosEvents {
    const logs = [...this.#cluster.ports.keys()].map((index) => this.#nodes.logOf(index));
    const sum = (of: (log: string) => number) => logs.reduce((total, log) => total + of(log), 0);
    return {
      ...this.#watchers.counts,
      snapshots: sum(fetchesDone),
      snapshotsBegun: sum(fetchesBegun),
      replacementsBegun: this.#replacements.begun,
      replacements: this.#replacements.done,
      transfers: this.#nodes.handedOver,
      programOperations: this.#programs.counts.done,
      pastReads: this.#programs.counts.past,
      etcdLists: this.#etcdReaders.reduce((total, { lists }) => total + lists, 0),
      etcdRevisions: this.#etcdReaders.reduce((total, { revisions }) => total + revisions, 0),
      framesLost: this.#links.framesLost,
    };
  }

  #describeEvents(): string {
    const { snapshots, snapshotsBegun, replacements, transfers, etcdLists, etcdRevisions } = this.#events();
    return (
      `etcd port: ${etcdLists} lists, ${etcdRevisions} watched revisions compared; ` +
      `${snapshots} states fetched, ${snapshotsBegun} begun, ${this.#nodes.transfersHit} met harm on purpose; ` +
      `${replacements} machines replaced, ${this.#nodes.goneCount} ended; ${transfers} leaderships handed over`
    );
  }

  /** Describes the work that the small limits have caused in logs and stores. */
  #describeFiles(): string {
    const filesIn = (index: number, part: string) => {
      const directory = join(this.#cluster.dataDir(index), part);
      return existsSync(directory) ? readdirSync(directory) : [];
    };
    const counts = this.#nodes.present.map((index) => {
      const runs = filesIn(index, "store").filter((name) => name.endsWith(".run"));
      const newest = runs.reduce((most, name) => Math.max(most, Number.parseInt(name, 10)), 0);
      const segments = filesIn(index, "log").filter((name) => name.endsWith(".log"));
      const dropped = segments.reduce(
        (least, name) => Math.min(least, Number.parseInt(name, 10)),
        Number.POSITIVE_INFINITY,
      );
      return `${newest} runs, ${segments.length} segments from ${dropped} on`;
    });
    return `the nodes have ${counts.join("; ")}`;
  }

  #print(line: string): void {
    const seconds = (performance.now() - this.#startMs) / 1000;
    this.#options.print(`${seconds.toFixed(1).padStart(6)} s  ${line}`);
  }
}

/** Returns the settings for the configuration of a server. */
function overridesOf({ timings, ...world }: World, place: number): Overrides {
  const { memtableBytes, segmentBytes, logTailEntries, logTailBytes } = world;
  const limits = {
    ...{ keyBytes: keyBytesMax, valueBytes: world.valueBytes },
    ...{ memtableBytes, segmentBytes, logTailEntries, logTailBytes },
    connections: clientConnectionsMax,
  };
  return {
    limits,
    etcd: {},
    history: { revisions: historyRevisions },
    timings: timings[place % timings.length]!,
  };
}

function around(log: string, at: number): string {
  return log.slice(Math.max(0, at - 1_000), at + 1_000);
}
