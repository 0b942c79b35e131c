/**
 * A cluster that loses its majority. One member forces a new cluster and crashes meanwhile, the old members come back, and
 * the new cluster grows. It is a world of its own, because the checkers of the others allow for only one history.
 */

import { clientEndsOf } from "../../../src/client/client-ends.ts";
import { KVClient } from "../../../src/client/kv-client.ts";
import { defaultHistory, defaultLimits } from "../../../src/config/defaults.ts";
import { Prng } from "../../../src/env/prng.ts";
import { assert } from "../../../src/lib/assert.ts";
import { KvraftError } from "../../../src/lib/error.ts";
import { StoppedNode } from "../../../src/offline/stopped-node.ts";
import { readIdentity } from "../../../src/replica/datadir/identity.ts";
import { Replica } from "../../../src/replica/replica.ts";
import { KVServer } from "../../../src/server/kv-server.ts";
import { forceNewCluster } from "../../../src/server/start/force.ts";
import { shortTimings } from "../../support/short-timings.ts";
import { MemoryTables } from "../../support/simulated/memory-tables.ts";
import { calmWorld } from "./calm-world.ts";
import { EventLoop } from "./event-loop.ts";
import type { Plan } from "./plan.ts";
import { SimDisk } from "./sim-disk.ts";
import { SimNet } from "./sim-net.ts";
import { SimProcess } from "./sim-process.ts";
import { noStoreWork, SimWorkers } from "./sim-workers.ts";
import { Timeline } from "./timeline.ts";
import { wrap } from "./wrap.ts";

const stepMsMax = 30_000;
const fates = ["lost", "kept", "torn"] as const;
/** For each kind of disk operation, about how many of them a force has. */
const crashPoints = {
  "": 90,
  force: 70,
  "before-force": 12,
  "sync-directory data": 30,
  "rename data/force-": 12,
};

class Machine {
  readonly world: ForceWorld;
  readonly address;
  readonly disk: SimDisk;
  readonly weather = { writeMsMin: 0.5, writeMsMax: 6, syncMsMin: 0.1, syncMsMax: 1, storeHangsUntilMs: 0 };
  process: SimProcess | undefined;
  server: KVServer | undefined;
  failure: KvraftError | undefined;

  constructor(world: ForceWorld, host: string) {
    this.world = world;
    this.address = { host, port: 5001 };
    this.disk = new SimDisk(world.timeline, world.prng.fork(), this.weather);
    this.disk.hasLinks = world.plan.seed % 5 !== 0;
  }

  envOf(process: SimProcess) {
    const { timeline, net, prng } = this.world;
    const disk = this.disk.of(process);
    const workers = new SimWorkers(timeline, process, this.disk, noStoreWork());
    const own = { net: net.of(process, this.address.host), tables: new MemoryTables(disk) };
    return { ...own, clock: process, disk, workers, random32: () => prng.u32() };
  }

  /** Resolves when the server listens, has failed, or has crashed. */
  async start({ forces = false, join = undefined } = {}) {
    const { timeline, machines, plan, tell } = this.world;
    const process = new SimProcess(timeline, { name: this.address.host });
    [this.process, this.failure] = [process, undefined];
    const config = {
      me: machines.indexOf(this),
      servers: machines.map(({ address }) => address),
      dataDir: "data",
      timings: shortTimings,
      limits: { ...defaultLimits, ...plan.limits, valueBytes: 16 * 1024, keyBytes: 256 },
      history: defaultHistory,
      ...(forces && { forceNewCluster: true }),
    };
    const options = { env: this.envOf(process), join, log: (_, line) => tell(`${process.name}: ${line}`) };
    tell(`${process.name} starts${forces ? " with --force-new-cluster" : ""}`);
    const run = async () => {
      if (forces) await forceNewCluster(config, options);
      if (!process.isAlive) return;
      this.server = KVServer.start(config, options);
      throw await this.server.stopped;
    };
    const ended = (error) => {
      if (!process.isAlive) return;
      if (!(error instanceof KvraftError)) throw error;
      this.failure = error;
      this.crash("kill");
    };
    process.soon(() => void run().catch(ended));
    await this.world.until(() => this.server !== undefined || !process.isAlive);
  }

  crash(how = this.world.prng.pick(["kill", ...fates])) {
    const { process, world } = this;
    world.tell(`${this.address.host} crashes: ${how} ${this.failure?.message ?? ""}`);
    this.process = this.server = undefined;
    if (process !== undefined) {
      this.disk.killed(process);
      process.die();
      world.net.died(process, this.address.host, "reset");
    }
    if (how !== "kill") this.disk.powerCut(how);
  }

  /** What `kvraft doctor` shows. */
  get lastEntry() {
    const env = this.envOf(new SimProcess(this.world.timeline, { name: "doctor" }));
    using node = StoppedNode.open({ env, directory: "data", withUncommitted: true, report: () => {} });
    return node.last;
  }
}

export class ForceWorld {
  readonly timeline = new Timeline();
  readonly counts = { forces: 0, crashedForces: 0, refusedForces: 0 };
  readonly plan: Plan;
  readonly prng: Prng;
  readonly net: SimNet;
  readonly machines: Machine[];
  readonly tell: (line: string) => void;
  readonly #operator = new SimProcess(this.timeline, { name: "operator" });
  #names = 0;
  #step = "";

  constructor(plan: Plan, tell: (line: string) => void) {
    this.plan = plan;
    this.tell = tell;
    this.prng = new Prng(plan.seed ^ 0x0f_04_ce);
    this.net = new SimNet(this.timeline, this.prng.fork(), calmWorld(plan.seed, []).weather);
    this.machines = Array.from(
      { length: this.prng.pick([3, 3, 5]) },
      (_, at) => new Machine(this, `f${at + 1}`),
    );
  }

  /** `story` takes the place of the usual one. */
  run(story = () => this.#story(), msMax = 4 * stepMsMax): void {
    const loop = new EventLoop(this.timeline, () => this.#step);
    const oldIds = new Set();
    using _hook = wrap(Replica, "peerConnected", function (original, peer, ...rest) {
      if (this.identity.origin === undefined && this.identity.state === "formed") oldIds.add(peer);
      else if (oldIds.has(peer)) loop.fail(`the forced cluster hears the old member ${peer}`);
      original.call(this, peer, ...rest);
    });
    let isDone = false;
    const told = async () => {
      await story();
      isDone = true;
    };
    this.#operator.soon(() => void told().catch((error) => loop.fail(`${this.#step}: ${error.message}`)));
    loop.until("the forced cluster has grown", msMax, () => isDone);
  }

  async until(condition: () => boolean) {
    while (!condition()) await this.sleep(10);
  }

  async #story() {
    const { machines, prng } = this;
    this.#step = "the old cluster works";
    for (const machine of machines) await machine.start();
    const writer = this.clientOf(machines);
    await writer.put("kept", "1", { ttlMs: 3_600_000 });
    if (prng.chance(1, 3)) await this.#forceByMistake(prng.pick(machines));
    const acknowledged = await this.#writeUntilAllCrash(writer);
    const ends = new Map(machines.map((machine) => [machine, machine.lastEntry]));
    const [furthest] = machines.toSorted(
      (a, b) => ends.get(b).term - ends.get(a).term || ends.get(b).index - ends.get(a).index,
    );
    const survivor = prng.chance(2, 3) ? furthest : prng.pick(machines);
    await this.#force(survivor);

    this.#step = "the new cluster has the keys of the survivor";
    const client = this.clientOf([survivor]);
    const numbers = (await keysOf(client)).filter((key) => /^\d/.test(key)).map(Number);
    assert(
      numbers.every((number, at) => number === at),
      `no write in between is missing: ${numbers}`,
    );
    assert(
      survivor !== furthest || numbers.length >= acknowledged,
      `the furthest member has all ${acknowledged} acknowledged writes, not ${numbers.length}`,
    );
    await client.put("new", "1");
    const keys = await keysOf(client);
    survivor.crash();
    await survivor.start({ forces: true });

    this.#step = "the old members come back";
    const others = machines.filter((machine) => machine !== survivor);
    for (const machine of others) await machine.start();
    await this.clientOf(others).put("old", "1");
    await this.sleep(prng.int(0, 1000));
    await this.#grow(client, survivor, others.slice(0, 2));
    assert(`${await keysOf(client)}` === `${keys}`, "the new cluster has its own writes, and no others");
    for (const { failure } of machines) assert(failure === undefined, `no server ends: ${failure?.message}`);
    this.counts.forces++;
  }

  async #forceByMistake(machine: Machine) {
    await this.sleep(1000);
    machine.crash();
    await machine.start({ forces: true });
    assert(machine.failure?.code === "IDENTITY", "a force is refused while the others have a leader");
    this.counts.refusedForces++;
    await machine.start();
  }

  /** Writes the keys 0, 1, 2 and so on. Returns how many were acknowledged. */
  async #writeUntilAllCrash(writer: KVClient) {
    const { prng, machines } = this;
    await this.sleep(500);
    const count = prng.int(1, 60);
    const put = (number) => writer.put(`${number}`.padStart(3, "0"), "v".repeat(prng.int(1, 4000)));
    const lagsFrom = prng.int(0, 2 * count);
    for (let number = 0; number < count; number++) {
      if (number === lagsFrom) prng.pick(machines).crash();
      await put(number);
    }
    put(count).catch(() => {});
    await this.sleep(prng.int(0, 5));
    for (const machine of machines) machine.crash();
    void writer.close();
    return count;
  }

  async #force(survivor: Machine) {
    const { prng } = this;
    this.#step = "the survivor forces a new cluster";
    const start = async (forces) => {
      await survivor.start({ forces });
      assert(survivor.failure === undefined, `it starts after any crash: ${survivor.failure?.message}`);
    };
    for (let left = prng.int(0, 5); left > 0; left--) {
      const [text, operations] = prng.pick(Object.entries(crashPoints));
      survivor.disk.stopAt(text, prng.int(0, operations), () => {
        this.counts.crashedForces++;
        survivor.crash();
      });
      await start(prng.chance(3, 4));
      survivor.crash();
    }
    survivor.disk.stopAt("", 0, () => {});
    await start(true);
  }

  async #grow(client: KVClient, survivor: Machine, wiped: Machine[]) {
    this.#step = "the new cluster grows";
    for (const machine of wiped) {
      machine.crash();
      machine.disk.wipe();
      await machine.start({ join: survivor.address });
      const { nodeId } = readIdentity(machine.disk.of(machine.process), "data");
      const promote = () => client.changeMembers({ promote: [nodeId] });
      while (await promote().catch(() => true)) await this.sleep(200);
    }
    this.#step = "all restart, and the flag was forgotten in the survivor's unit";
    for (const machine of [survivor, ...wiped]) machine.crash();
    await survivor.start({ forces: true });
    await this.sleep(1000);
    assert(survivor.server?.isLeader === false, "one voter of three does not lead");
    for (const machine of wiped) await machine.start();
  }

  clientOf(machines: Machine[]) {
    const newName = () => `operator/${++this.#names}`;
    const env = { clock: this.#operator, net: this.net.of(this.#operator, "operator"), newName };
    const addresses = machines.map(({ address }) => address);
    return new KVClient(clientEndsOf(addresses, env), { env, timeoutMs: stepMsMax });
  }

  sleep(ms: number) {
    return new Promise((resume) => this.#operator.after(ms, resume));
  }
}

async function keysOf(client: KVClient) {
  return (await Array.fromAsync(client.scan({ prefix: "" }))).map(({ key }) => Buffer.from(key).toString());
}
