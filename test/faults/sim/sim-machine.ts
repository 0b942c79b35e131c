import { type Address, formatAddresses } from "../../../src/address/address.ts";
import type { ServerConfig } from "../../../src/config/config.ts";
import { defaultEtcd, defaultLimits } from "../../../src/config/defaults.ts";
import type { Env } from "../../../src/env/env.ts";
import type { Prng } from "../../../src/env/prng.ts";
import { assert } from "../../../src/lib/assert.ts";
import type { Bytes } from "../../../src/lib/bytes.ts";
import { KvraftError } from "../../../src/lib/error.ts";
import { openEtcdPort } from "../../../src/server/assembly/etcd-port.ts";
import { openHttpPort } from "../../../src/server/assembly/http-port.ts";
import { KVServer } from "../../../src/server/kv-server.ts";
import { supportedLevel, testLevel } from "../../../src/wire/feature-level.ts";
import { MemoryTables } from "../../support/simulated/memory-tables.ts";
import { quickPasswords } from "../../support/simulated/quick-passwords.ts";
import { finalizeAfterMs } from "./level-checker.ts";
import { updatePeerUrls } from "./peer-url-updates.ts";
import type { Fate, MachinePlan, Plan } from "./plan.ts";
import { preparedFiles } from "./restored-founders.ts";
import { PowerCut, SimDisk } from "./sim-disk.ts";
import { etcdPort } from "./sim-etcd-client.ts";
import { httpPort } from "./sim-http-client.ts";
import type { SimNet } from "./sim-net.ts";
import { SimProcess } from "./sim-process.ts";
import { fileSystemsOf, SimVolume } from "./sim-volume.ts";
import { noStoreWork, SimWorkers } from "./sim-workers.ts";
import type { Timeline } from "./timeline.ts";
import type { Trace } from "./trace.ts";

/** In a world with users, the members prove to each other that they have this key. */
const clusterKey = Uint8Array.from({ length: 32 }, (_, at) => 64 + at);

/** Called when a process has ended, either with a failure or because it was asked to end. */
export type Ended = (machine: SimMachine, failure: KvraftError | undefined) => void;

export const dataDir = "data";
/** So little history that it is compacted again and again. */
const shortHistory = { revisions: 100, ageMs: 2000, bytes: 64 * 1024, leastMs: 500 };

/** The machine of one server. Its disk and its clock outlive its processes. */
export class SimMachine {
  readonly place: number;
  readonly name: string;
  readonly disk: SimDisk;
  readonly weather: { writeMsMin: number; writeMsMax: number; syncMsMin: number; syncMsMax: number } & {
    isHung: boolean;
    storeHangsUntilMs: number;
    storeHeldUntilMs: number;
    isFull: boolean;
    failSyncs: boolean;
  };
  readonly plan: MachinePlan;
  readonly storeWork = noStoreWork();
  /** The highest level that the build supports with which it is started next. */
  level: number;
  /** The same for its last process, which may end long after an upgrade has asked it to. */
  startedLevel = 0;
  /** How often it got a build with a higher level. */
  upgrades = 0;
  upgradedAtMs = 0;
  skewMs: number;
  /** The smallest and the largest error that the wall clock ever had, in ms. */
  skewMsMin: number;
  skewMsMax: number;
  /** The machine must stay down until a person starts it again. */
  isHeldDown = false;
  /** The node cannot repair its corrupt data by itself. An operator would replace it. */
  isBroken = false;
  /** The disk was made to fail or to be full, so the process may end by itself. */
  mayFail = false;
  isDamaged = false;
  /** The machine is not in use now. */
  isSpare: boolean;
  /** The disk was lost, and the node that was on it is still a member. */
  isWiped = false;
  /** How many times the lost directory was prepared from the backup again. */
  restoredAgain = 0;
  /** The node learned that it is no longer a member, and has ended. */
  isRemoved = false;
  /** The server that the machine asks to join the cluster. Undefined for a founder. */
  joinVia: Address | undefined;
  /** How many times a process ended, a process was paused, the clock jumped, and the address changed. */
  deaths = 0;
  pauses = 0;
  clockJumps = 0;
  moves = 0;
  /** How many times a process of this machine reported that two processes claim to be the same node. */
  twinsSeen = 0;
  /** The machine belongs to another cluster. */
  isForeign = false;
  /** When the last process ended, in virtual time. */
  endedAtMs: number | undefined;
  process: SimProcess | undefined;
  server: KVServer | undefined;
  /** The host of the machine's address. At first, this is the name of the machine. */
  host: string;
  /** The id of the node whose disk was lost. A new node has to replace it. */
  lostId: string | undefined;
  /** Called when all data on the disk is lost. */
  onWiped: (machine: SimMachine) => void = () => {};
  /** Called when the server sets its directory aside. */
  onSetAside: (machine: SimMachine) => void = () => {};
  /** A copy has replaced the directory. */
  wasSetBack = false;
  /** Called when the disk has been set back to an earlier state. */
  onSetBack: (machine: SimMachine) => void = () => {};
  readonly #world: {
    readonly timeline: Timeline;
    readonly net: SimNet;
    readonly trace: Trace;
    readonly plan: Plan;
    readonly machines: readonly SimMachine[];
  };
  #isStopping = false;
  #names = 0;
  readonly #prng: Prng;
  readonly #ended: Ended;

  constructor(
    world: {
      readonly timeline: Timeline;
      readonly net: SimNet;
      readonly trace: Trace;
      readonly plan: Plan;
      readonly machines: readonly SimMachine[];
    },
    place: number,
    prng: Prng,
    ended: Ended,
    name = `n${place + 1}`,
  ) {
    this.#world = world;
    this.place = place;
    this.name = name;
    this.host = this.name;
    this.plan = world.plan.machines[place]!;
    this.isSpare = place >= world.plan.founders;
    this.level = this.plan.level ?? supportedLevel;
    this.skewMs = this.plan.skewMs;
    this.skewMsMin = this.skewMs;
    this.skewMsMax = this.skewMs;
    this.#prng = prng;
    this.#ended = ended;
    const { writeMsMin, writeMsMax, syncMsMax } = this.plan;
    this.weather = {
      writeMsMin,
      writeMsMax,
      syncMsMin: 0.1,
      syncMsMax,
      isHung: false,
      storeHangsUntilMs: 0,
      storeHeldUntilMs: 0,
      isFull: false,
      failSyncs: false,
    };
    this.disk = new SimDisk(world.timeline, prng.fork(), this.weather);
    if (world.plan.volumeBytes !== undefined) {
      const volume = new SimVolume(name, world.plan.volumeBytes);
      this.disk.volumeOf = () => volume;
    }
  }

  /** Called once, when this machine is about to replace its state by one that it has fetched. */
  whenInstallBegins: (() => void) | undefined;

  get address(): Address {
    return { host: this.host, port: 5001 };
  }

  get peerUrl(): string {
    return `http://${this.host}:${this.#world.plan.peerPort ?? this.address.port}`;
  }

  /** Changes the address. The next process listens there. */
  moveTo(host: string): void {
    this.#world.trace.add(`${this.name} has the address ${host} now`);
    this.moves++;
    this.#world.net.assign(host, this.name);
    this.host = host;
  }

  get isUp(): boolean {
    return this.server !== undefined;
  }

  get holdsNode(): boolean {
    return this.server?.services.member !== undefined;
  }

  get isLeader(): boolean {
    return this.server?.isLeader === true;
  }

  /** An operator or a time server sets the wall clock. */
  jumpClock(byMs: number): void {
    this.skewMs += byMs;
    this.skewMsMin = Math.min(this.skewMsMin, this.skewMs);
    this.skewMsMax = Math.max(this.skewMsMax, this.skewMs);
    if (this.process === undefined) return;
    this.clockJumps++;
    this.process.skewMs = this.skewMs;
  }

  /** The process was asked to end, and is still transferring its leadership. */
  get isStopping(): boolean {
    return this.#isStopping;
  }

  /** A third of the blocks that were not fetched lately are cold. */
  #fetcherOf(process: SimProcess) {
    const { coldReadMs } = this.plan;
    if (coldReadMs === undefined) return undefined;
    return (fetch: () => void) => {
      const isCold = this.#prng.chance(1, 3);
      if (isCold) process.after(coldReadMs, fetch);
      return isCold;
    };
  }

  /** Starts the process, unless it runs already or must stay down. */
  start(): void {
    if (this.isUp || this.isHeldDown || this.isBroken || this.isSpare) return;
    const { timeline, net, trace } = this.#world;
    const { clockRate } = this.plan;
    const process = new SimProcess(timeline, { name: this.name, clockRate, skewMs: this.skewMs });
    this.process = process;
    const disk = this.disk.of(process);
    const env: Env = {
      clock: process,
      net: net.of(process, this.name),
      disk,
      tables: new MemoryTables(disk, this.#fetcherOf(process)),
      workers: new SimWorkers(timeline, process, this.disk, this.storeWork),
      ...(this.disk.volumeOf && { fileSystems: fileSystemsOf(process, this.disk.volumeOf) }),
      passwords: quickPasswords(process),
      newName: () =>
        Bun.hash(`${this.#world.plan.seed} ${this.name} ${++this.#names}`)
          .toString(36)
          .padStart(21, "0"),
      random32: () => this.#prng.u32(),
    };
    this.weather.storeHeldUntilMs = 0;
    trace.add(`${this.name} starts`);
    try {
      const log = (level: string, line: string) => {
        trace.add(`${this.name} ${level}: ${line}`);
        if (line.startsWith("Two processes say that they are node")) this.twinsSeen++;
        if (line.startsWith("Cannot answer"))
          timeline.after(0, undefined, () => assert(false, `${this.name} logs no bug: ${line}`));
        if (line.startsWith("Setting the files")) this.onSetAside(this);
        if (line.startsWith("The scrub has found") && !this.isDamaged)
          throw new Error(`${this.name} is sound: ${line}`);
      };
      const { reservations, startsMs, peerPort = 5001 } = this.#world.plan;
      const isByUrl = reservations === "by URL";
      const join = this.joinVia && isByUrl ? { ...this.joinVia, port: peerPort } : this.joinVia;
      const { level } = this;
      this.startedLevel = level;
      const config = {
        ...this.#config(),
        ...(this.plan.levelMax && { levelMax: this.plan.levelMax }),
        membership: {
          ...(isByUrl && { peerUrls: [this.peerUrl] }),
          ...(startsMs && { formation: "majority" }),
        },
        ...(this.#world.plan.guests ? { clusterKey: ["cluster.key"] } : {}),
        ...(this.#world.plan.etcdClients && {
          etcd: { ...defaultEtcd, listen: [{ host: this.host, port: etcdPort }] },
          http: {
            listen: { host: this.host, port: httpPort },
            allowWrites: true,
            hosts: [],
            connections: 64,
          },
        }),
      };
      const server = KVServer.start(config, {
        env,
        log,
        level,
        readFile: () => clusterKey,
        ...(join && { join }),
      });
      // The server may have caught the power cut of a disk operation that it can do without.
      if (!process.isAlive) return;
      this.server = server;
      if (config.etcd) openEtcdPort(server, config, log, env);
      if (config.http) openHttpPort(server, config, log, env);
      if (isByUrl) void updatePeerUrls(this, env.clock, this.#world.machines);
      void server.stopped.then((failure) => this.#stopped(server, failure));
    } catch (error) {
      if (error instanceof PowerCut) return;
      if (!(error instanceof KvraftError)) throw error;
      trace.add(`${this.name} cannot start: ${error.code} ${error.message}`);
      this.#died("reset");
      this.#ended(this, error);
    }
  }

  /** Ends the process as SIGTERM does. The process decides what it does before its end. */
  stop(): void {
    const { server, process } = this;
    if (server === undefined) return;
    this.#isStopping = true;
    this.#world.timeline.after(0, process, () => void server.stop());
  }

  /** Ends the process, if one runs. The next one is of a build that supports the next level. */
  upgrade(): void {
    this.stop();
    if (this.level === testLevel) return;
    this.#world.trace.add(`${this.name} is upgraded to level ${testLevel}`);
    this.level = testLevel;
    this.upgradedAtMs = this.#world.timeline.nowMs;
    this.upgrades++;
  }

  /** Pauses the process as SIGSTOP does. */
  pause(ms: number): void {
    if (this.process?.isAlive !== true) return;
    this.pauses++;
    this.process.pause(ms);
  }

  /** Ends the process as kill -9 does. The system continues. */
  kill(): void {
    if (this.process?.isAlive !== true) return;
    this.#world.trace.add(`${this.name} is killed`);
    this.disk.killed(this.process);
    this.#died("reset");
  }

  /** Ends the process and the system. */
  cutPower(fate: Fate, isTold: boolean): void {
    this.#world.trace.add(`${this.name} loses power, what was not synced is ${fate}`);
    if (this.process?.isAlive === true) this.#died(isTold ? "reset" : "silent");
    this.disk.powerCut(fate);
  }

  /** Replaces the directory by a copy. The machine is down, and stays down until it is started. */
  setBack(files: ReadonlyMap<string, Bytes>): void {
    this.kill();
    this.#world.trace.add(`${this.name} is set back to a copy of its directory`);
    this.disk.wipe();
    this.disk.load(files);
    this.isDamaged = true;
    this.wasSetBack = true;
    this.onSetBack(this);
  }

  /**
   * Replaces the directory by a copy of another machine's directory. The machine is down, and stays down until it is started.
   */
  becomeCopy(of: SimMachine, files: ReadonlyMap<string, Bytes>): void {
    this.#world.trace.add(`${this.name} has a copy of the directory of ${of.name}`);
    this.disk.load(files);
    this.isSpare = false;
    this.joinVia = of.joinVia;
  }

  /** Makes the machine a cluster of its own at this host. */
  becomeForeign(host: string): void {
    this.isSpare = false;
    this.isForeign = true;
    this.moveTo(host);
  }

  /** Loses the disk. Without `--join`, a file that lists only this server then gives a cluster of its own. */
  loseDiskAndCluster(): void {
    this.wipe();
    [this.isWiped, this.isForeign, this.joinVia] = [true, true, undefined];
  }

  /** Replaces the disk by a new one. The machine is down, and stays down until it is started. */
  wipe(): void {
    this.kill();
    this.#world.trace.add(`${this.name} has an empty disk`);
    this.disk.wipe();
    this.isDamaged = false;
    this.isBroken = false;
    this.onWiped(this);
  }

  /** Prepares the directory from the backup, as for a founder. The machine is down. */
  prepare(): void {
    this.#world.trace.add(`${this.name} has a directory that was prepared from the backup`);
    this.disk.load(preparedFiles(dataDir, this.place, formatAddresses(this.#founders)));
  }

  /** A person restores the lost directory of a single member from the backup. This is a mistake. */
  restoreAgain(): void {
    if (this.#world.plan.restored === undefined || this.joinVia !== undefined) return;
    this.prepare();
    this.restoredAgain++;
  }

  get #founders(): Address[] {
    const { plan, machines } = this.#world;
    // In the list of a copy, the address of the copy stands in the place of the original's address.
    const places = machines.slice(0, plan.founders);
    return places.map(({ place, address }) => (place === this.place ? this.address : address));
  }

  #died(how: "reset" | "silent"): void {
    const { process } = this;
    this.process = undefined;
    this.server = undefined;
    this.#isStopping = false;
    if (process === undefined) return;
    this.deaths++;
    this.endedAtMs = this.#world.timeline.nowMs;
    process.die();
    this.#world.net.died(process, this.name, how);
  }

  #stopped(server: KVServer, failure: KvraftError | undefined): void {
    if (this.server !== server) return;
    const { trace } = this.#world;
    trace.add(`${this.name} has ended${failure === undefined ? "" : `: ${failure.code} ${failure.message}`}`);
    if (this.process !== undefined) this.disk.killed(this.process);
    this.#died("reset");
    this.#ended(this, failure);
  }

  #config(): ServerConfig {
    const { timings, limits, history = shortHistory } = this.#world.plan;
    // A person who moves a machine tells it the addresses of the others.
    const others = this.#world.machines.filter((machine) => machine !== this && !machine.isSpare);
    const isFounder = this.joinVia === undefined;
    const hasMoved = this.moves > 0 && !this.isWiped;
    const joined = hasMoved ? others.filter(({ place }) => place >= this.#world.plan.founders) : [];
    const listed = isFounder
      ? [...this.#founders, ...joined.map(({ address }) => address)]
      : [this.address, ...others.map(({ address }) => address)];
    const { peerPort, losses, hasListsOfOne } = this.#world.plan;
    const isAlone = this.isForeign || hasListsOfOne;
    const servers = (isAlone ? [this.address] : listed).map((address, at) => ({
      ...address,
      ...(peerPort !== undefined && { peerPort }),
      ...(losses && { name: `member${at + 1}` }),
    }));
    return {
      me: isFounder && !isAlone ? this.place : 0,
      servers,
      dataDir,
      timings,
      limits: { ...defaultLimits, valueBytes: 16 * 1024, keyBytes: 256, ...limits },
      history,
      logLevel: "info",
      upgrade: { finalizeAfterMs },
      ...(losses && { rejoin: { perDay: 100 }, scrubEveryMs: 1500 }),
    };
  }
}
