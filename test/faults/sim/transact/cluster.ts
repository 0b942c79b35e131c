import { clientEndsOf, KVClient } from "../../../../src/client/kv-client.ts";
import { defaultHistory, defaultLimits } from "../../../../src/config/defaults.ts";
import { Prng } from "../../../../src/env/prng.ts";
import { KVServer } from "../../../../src/server/kv-server.ts";
import { shortTimings } from "../../../support/short-timings.ts";
import { MemoryTables } from "../../../support/simulated/memory-tables.ts";
import { EventLoop } from "../event-loop.ts";
import { SimDisk } from "../sim-disk.ts";
import { type NetWeather, SimNet } from "../sim-net.ts";
import { calm } from "../sim-net-world.ts";
import { SimProcess } from "../sim-process.ts";
import { noStoreWork, SimWorkers } from "../sim-workers.ts";
import { Timeline } from "../timeline.ts";

interface Shape {
  readonly weather: Partial<NetWeather>;
  /** The shortest and the longest time of a durable write. */
  readonly diskMs: readonly [number, number];
}

class Member {
  readonly address;
  process: SimProcess | undefined;
  server: KVServer | undefined;
  readonly #cluster: SimCluster;
  readonly #disk: SimDisk;

  constructor(cluster: SimCluster, host: string, [writeMsMin, writeMsMax]: Shape["diskMs"]) {
    const weather = { writeMsMin, writeMsMax, syncMsMin: 0.1, syncMsMax: 1, storeHangsUntilMs: 0 };
    this.#cluster = cluster;
    this.address = { host, port: 5001 };
    this.#disk = new SimDisk(cluster.timeline, cluster.prng.fork(), weather);
  }

  start(): void {
    const { timeline, members, net, prng, loop } = this.#cluster;
    const process = new SimProcess(timeline, { name: this.address.host, lookMs: 0.002 });
    this.process = process;
    const disk = this.#disk.of(process);
    const env = {
      clock: process,
      disk,
      net: net.of(process, process.name),
      tables: new MemoryTables(disk),
      workers: new SimWorkers(timeline, process, this.#disk, noStoreWork()),
      random32: () => prng.u32(),
    };
    const config = {
      me: members.indexOf(this),
      servers: members.map(({ address }) => address),
      dataDir: "data",
      timings: shortTimings,
      limits: defaultLimits,
      history: { ...defaultHistory, automatic: false },
    };
    process.soon(() => {
      this.server = KVServer.start(config, { env, log() {} });
      void this.server.stopped.then((failure) => {
        if (process.isAlive) loop.fail(`${process.name} has ended by itself: ${failure?.message}`);
      });
    });
  }

  /** Kills the process or cuts the power, and starts the server again after `downMs`. */
  restart(how: "kill" | "lost" | "kept" | "torn", downMs: number): void {
    const { process } = this;
    if (process === undefined) return;
    this.process = this.server = undefined;
    this.#disk.killed(process);
    process.die();
    this.#cluster.net.died(process, process.name, how === "kill" ? "reset" : "silent");
    if (how !== "kill") this.#disk.powerCut(how);
    this.#cluster.timeline.after(downMs, undefined, () => this.start());
  }
}

/** Three servers and any number of clients, on the simulator's network and disks. */
export class SimCluster {
  readonly timeline = new Timeline();
  readonly loop = new EventLoop(this.timeline, () => `the leader is ${this.leader?.address.host}`);
  readonly prng: Prng;
  readonly net: SimNet;
  readonly members: Member[];

  constructor(prng: Prng, { weather, diskMs }: Shape) {
    this.prng = prng;
    this.net = new SimNet(this.timeline, prng.fork(), { ...calm, ...weather });
    this.members = ["s1", "s2", "s3"].map((host) => new Member(this, host, diskMs));
  }

  get leader(): Member | undefined {
    return this.members.find(({ server }) => server?.isLeader);
  }

  /** Returns a client on a machine of its own, and a pause in its process. */
  program(name: string) {
    const process = new SimProcess(this.timeline, { name, lookMs: 0.002 });
    const names = new Prng(this.prng.u32());
    const env = { clock: process, net: this.net.of(process, name), newName: () => `${name}-${names.u32()}` };
    const addresses = this.members.map(({ address }) => address);
    const sleep = (ms: number) => new Promise<void>((resume) => process.after(ms, resume));
    return { name, client: new KVClient(clientEndsOf(addresses, env), { env }), sleep };
  }

  /** Starts the servers, and lets time pass until `story` has ended. */
  run(story: () => Promise<void>): void {
    let isDone = false;
    for (const member of this.members) member.start();
    this.timeline.after(0, undefined, () =>
      story().then(
        () => (isDone = true),
        (error) => this.loop.fail(error.stack),
      ),
    );
    this.loop.until("the story ends", 120_000, () => isDone);
  }
}
