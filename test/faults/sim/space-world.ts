/**
 * A cluster on small disks, which its clients fill, and other programs too. No server may end for its own use of space,
 * nothing acknowledged may be lost, and writes must resume once space is freed. It is a world of its own, because the
 * checkers of the others expect that no write is refused.
 */
import { clientEndsOf } from "../../../src/client/client-ends.ts";
import { KVClient } from "../../../src/client/kv-client.ts";
import { defaultHistory, defaultLimits } from "../../../src/config/defaults.ts";
import { Prng } from "../../../src/env/prng.ts";
import { assert } from "../../../src/lib/assert.ts";
import { emptyBytes } from "../../../src/lib/bytes.ts";
import { KvraftError } from "../../../src/lib/error.ts";
import { spareName } from "../../../src/raftlog/spare-segment.ts";
import { reserveFileBytesOn } from "../../../src/replica/space/budget.ts";
import { KVServer } from "../../../src/server/kv-server.ts";
import { ownSource } from "../../../src/service/caller.ts";
import { eventKinds } from "../../../src/wire/history/event.ts";
import { shortTimings } from "../../support/short-timings.ts";
import { MemoryTables } from "../../support/simulated/memory-tables.ts";
import { calmWorld } from "./calm-world.ts";
import { EventLoop } from "./event-loop.ts";
import { sendLargeUpkeep } from "./large-upkeep.ts";
import { PowerCut, SimDisk } from "./sim-disk.ts";
import { SimNet } from "./sim-net.ts";
import { SimProcess } from "./sim-process.ts";
import { fileSystemsOf, SimVolume } from "./sim-volume.ts";
import { noStoreWork, SimWorkers } from "./sim-workers.ts";
import { Timeline } from "./timeline.ts";

const stepMsMax = 60_000;
/** A restarted member does not know that its disk was full, and merges its garbage only once it is idle. */
const reclaimMsMax = 5000;
/** A batch of such values mostly fits into the reserve files. */
const smallValueBytes = 8000;
const mebibyte = 1024 * 1024;
/** For each kind of disk operation, after how many of them at most something happens. */
const operations = { "": 400, "write data/log": 60, ".log.tmp": 12, ".run": 200, MANIFEST: 12 };

type Layout = "own disks" | "log apart" | "one disk";

interface Shape {
  readonly layout?: Layout;
  readonly members?: number;
  readonly diskBytes?: number;
  readonly keepsAllocations?: boolean;
}

class Machine {
  readonly world: SpaceWorld;
  readonly address;
  readonly weather;
  readonly disk: SimDisk;
  readonly volumes: SimVolume[];
  process: SimProcess | undefined;
  server: KVServer | undefined;
  /** Another program has filled the disk so that a start may fail. */
  mayNotStart = false;

  constructor(world: SpaceWorld, host: string, volumes: SimVolume[]) {
    const { prng, timeline } = world;
    this.weather = {
      writeMsMin: 0.5,
      writeMsMax: prng.pick([2, 10, 30]),
      syncMsMin: 0.1,
      syncMsMax: prng.pick([1, 5]),
      storeHangsUntilMs: 0,
    };
    this.world = world;
    this.address = { host, port: 5001 };
    this.volumes = volumes;
    this.disk = new SimDisk(timeline, prng.fork(), this.weather);
    this.disk.volumeOf = (path) => volumes.at(path.startsWith("data/log") ? -1 : 0);
  }

  get member() {
    return this.server?.services.member;
  }

  start() {
    const { timeline, machines, net, prng, tell, history, loop } = this.world;
    if (this.process !== undefined) return;
    const process = new SimProcess(timeline, { name: this.address.host });
    this.process = process;
    const disk = this.disk.of(process);
    const env = {
      clock: process,
      disk,
      net: net.of(process, this.address.host),
      tables: new MemoryTables(disk),
      workers: new SimWorkers(timeline, process, this.disk, noStoreWork()),
      fileSystems: fileSystemsOf(process, this.disk.volumeOf),
      random32: () => prng.u32(),
    };
    const servers = machines.map(({ address }) => address);
    const config = {
      me: machines.indexOf(this),
      servers,
      dataDir: "data",
      timings: shortTimings,
      limits: defaultLimits,
      history,
    };
    process.soon(() => {
      const before = this.disk.files();
      try {
        this.server = KVServer.start(config, { env, log: (_, line) => tell(`${process.name}: ${line}`) });
      } catch (error) {
        if (error instanceof PowerCut) return;
        if (!(error instanceof KvraftError)) throw error;
        // A start writes the last batch of the log again, which may be larger than the reserve.
        const neededBytes = Number(/at least (\d+) bytes/.exec(error.message)?.[1] ?? 0);
        const isTooLarge =
          neededBytes > reserveFileBytesOn(this.volumes[0].totalBytes) && this.volumes[0].taken !== undefined;
        if (!(this.mayNotStart || isTooLarge) || error.code !== "NO_SPACE")
          loop.fail(`${process.name} does not start: ${error.message}`);
        const left = [...this.disk.files().keys()].filter((path) => !before.has(path));
        assert(left.length === 0, `a start that fails leaves no new file: ${left}`);
        return this.restart("kill", 500);
      }
      void this.server.stopped.then((failure) => {
        if (!process.isAlive) return;
        if (failure !== undefined) loop.fail(`${process.name} has ended by itself: ${failure.message}`);
        this.restart("kill");
      });
    });
  }

  restart(
    how = this.world.prng.pick(["kill", "lost", "kept", "torn"]),
    afterMs = this.world.prng.int(0, 500),
  ) {
    const { process, world } = this;
    if (process === undefined) return;
    world.tell(`${process.name} ends: ${how}`);
    this.process = this.server = undefined;
    this.disk.killed(process);
    process.die();
    world.net.died(process, this.address.host, "reset");
    if (how !== "kill") this.disk.powerCut(how);
    world.timeline.after(afterMs, undefined, () => this.start());
  }

  /** Runs `happen` just before one of the next operations of the disk. */
  atOperation(happen: () => void) {
    const [text, count] = this.world.prng.pick(Object.entries(operations));
    this.disk.stopAt(text, this.world.prng.int(0, count), happen);
  }
}

export class SpaceWorld {
  readonly timeline = new Timeline();
  readonly counts = {
    ownFills: 0,
    foreignFills: 0,
    fullStarts: 0,
    evictedSnapshots: 0,
    strandedWatches: 0,
    lastingFills: 0,
  };
  readonly loop = new EventLoop(this.timeline, () => this.#describe());
  readonly prng: Prng;
  readonly net: SimNet;
  readonly machines: Machine[];
  readonly history;
  readonly tell: (line: string) => void;
  readonly #operator = new SimProcess(this.timeline, { name: "operator" });
  #names = 0;
  readonly #layout: Layout;
  readonly #diskBytes: number;
  readonly #valueBytes: number;
  /** For each key, the values that it may have. A value is named by its number, and 0 is no value. */
  readonly #model = new Map<string, Set<number>>();
  #client!: KVClient;
  /** The puts that may still take effect. */
  readonly #open = new Set<number>();
  #values = 0;
  #step = "";
  #stepBeganMs = 0;

  /** What `shape` leaves out is random. */
  constructor(seed: number, tell: (line: string) => void, shape: Shape = {}) {
    const prng = new Prng(seed ^ 0x5_9ace);
    this.prng = prng;
    this.tell = tell;
    this.net = new SimNet(this.timeline, prng.fork(), calmWorld(seed, []).weather);
    this.#layout = shape.layout ?? prng.pick(["own disks", "own disks", "log apart", "one disk"]);
    this.#diskBytes = shape.diskBytes ?? prng.pick([3, 3, 4]) * mebibyte;
    this.#valueBytes = prng.pick([15_000, 30_000, 60_000]);
    this.history = { ...defaultHistory, leastMs: 1200, automatic: prng.chance(1, 3) };
    const count = shape.members ?? prng.pick([1, 3, 3, 3]);
    const shared = new SimVolume("shared", count * this.#diskBytes);
    this.machines = Array.from({ length: count }, (_, at) => {
      // Equal disks differ a little.
      const own = new SimVolume(`disk${at}`, this.#diskBytes - 4096 * prng.int(0, 40));
      const volumes = {
        "own disks": [own],
        "log apart": [own, new SimVolume(`log${at}`, mebibyte)],
        "one disk": [shared],
      };
      return new Machine(this, `s${at + 1}`, volumes[this.#layout]);
    });
    const keepsAllocations = shape.keepsAllocations ?? new Prng(seed ^ 0xe_4).chance(1, 2);
    for (const { volumes } of this.machines)
      for (const each of volumes) each.keepsAllocations = keepsAllocations;
    tell(
      `── ${count} members, ${this.#layout} of ${this.#diskBytes} bytes, values of up to ${this.#valueBytes} bytes`,
    );
  }

  /** Forms the cluster and runs `story` on it. By default, the story is random. */
  run(story: (client: KVClient) => Promise<void> = () => this.#randomStory()): void {
    let isDone = false;
    const told = async () => {
      await this.#form();
      this.#begin("the story runs");
      await story(this.#client);
      isDone = true;
    };
    this.#operator.soon(
      () => void told().catch((error) => this.loop.fail(`${this.#step}: ${error.message}`)),
    );
    this.loop.until(
      "the story ends",
      Infinity,
      () => isDone || this.timeline.nowMs > this.#stepBeganMs + stepMsMax,
    );
    assert(isDone, `${this.#step}, within ${stepMsMax} ms of virtual time; ${this.#describe()}`);
  }

  async #form() {
    const { machines } = this;
    const newName = () => `operator/${++this.#names}`;
    const env = { clock: this.#operator, net: this.net.of(this.#operator, "operator"), newName };
    const addresses = machines.map(({ address }) => address);
    this.#client = new KVClient(clientEndsOf(addresses, env), { env, timeoutMs: 3000 });
    this.#begin("the cluster forms");
    for (const machine of machines) machine.start();
    await this.insist(() => this.#put("first"));
    await this.awaitInStep();
    await this.sleep(300);
  }

  async #randomStory() {
    const { machines, prng } = this;
    for (let round = 0; round < 2; round++)
      await (prng.chance(1, 2) ? this.#fillByClients() : this.#fillByOthers());
    if (prng.chance(1, 3))
      await this.keepFull(machines.length === 1 && prng.chance(1, 2) ? "quota" : "blocks");
    this.#begin("after a power cut everywhere, all that was acknowledged is there");
    for (const machine of machines) machine.restart();
    await this.#verify();
  }

  async #fillByClients() {
    const { machines, prng } = this;
    const client = this.#client;
    this.#begin("clients fill the disks");
    const lease = await this.insist(() => client.leases.grant({ ttlMs: 3_600_000 }));
    const [hasCrash, keys] = [prng.chance(1, 3), prng.pick([Infinity, Infinity, 30])];
    const victim = prng.pick(machines);
    if (hasCrash) victim.atOperation(() => victim.restart());
    const mayLag = !hasCrash && machines.length > 1;
    const lag = mayLag && prng.chance(2, 3) ? await this.#makeVoterLag() : undefined;
    const bytesMax = 3 * this.#diskBytes;
    const paused = prng.chance(1, 2)
      ? this.sleep(prng.int(0, 300)).then(() => this.#pauseSnapshot())
      : undefined;
    let [bytes, number] = [0, 0];
    const write = async () => {
      // With automatic compaction, rewritten keys may never fill a disk.
      while (
        bytes < bytesMax &&
        (await this.#put(`k/${prng.u32() % 7}/${number++ % keys}`, this.#valueBytes).catch(codeOf)) !==
          "ErrQuota"
      )
        bytes += this.#valueBytes / 2;
    };
    const writers = prng.pick([2, 8, 40]);
    await Promise.all(Array.from({ length: writers }, write));
    // A burst, or garbage that is not merged yet, may make a member refuse writes for a while.
    while (bytes < this.#diskBytes / 3) await this.sleep(300).then(write);
    victim.disk.stopAt("", 0, () => {});
    await lag?.ended;
    if (bytes < bytesMax) this.counts.ownFills++;

    this.#begin("a full cluster keeps all its members");
    await this.awaitInStep();
    if (prng.chance(1, 3)) {
      this.counts.fullStarts++;
      for (const machine of machines) machine.restart();
    }
    this.#begin("a full cluster serves reads, renewals, deletions and compaction");
    await this.#verify();
    await this.insist(() => client.leases.renew(lease));
    await (await paused)?.();
    await this.#clear();
  }

  /** After an idle time, a follower is down while the disks fill. Another member may lead when it returns. */
  async #makeVoterLag() {
    const { machines, prng } = this;
    await this.sleep(prng.pick([0, 16_000]));
    const downMs = prng.int(1000, 4000);
    prng.pick(machines.filter(({ server }) => !server?.isLeader)).restart("kill", downMs);
    const ended = this.sleep(downMs).then(() => {
      if (prng.chance(1, 2)) machines.find(({ server }) => server?.isLeader)?.restart("kill", 3000);
    });
    return { ended };
  }

  async #fillByOthers() {
    const { machines, prng } = this;
    this.#begin("another program fills a disk");
    const victims = prng.chance(3, 4) && this.#layout !== "one disk" ? [prng.pick(machines)] : machines;
    const how = prng.pick(["once", "once", "nearly", "blocks", "inodes", "quota"]);
    const volumes = new Set(victims.map((each) => prng.pick(each.volumes)));
    // The reserve files lie beside the store, and only what frees no further block leaves their space to the server.
    const mustStart = ["once", "nearly"].includes(how) && this.#layout === "own disks";
    for (const each of victims) each.mayNotStart = !mustStart;
    let isFilled = false;
    const fill = () => {
      if (isFilled) return;
      isFilled = true;
      this.tell(`another program fills ${[...volumes].map(({ id }) => id)}: ${how}`);
      for (const volume of volumes) {
        const bytes = volume.space.freeBytes - (how === "nearly" ? prng.int(0, 300_000) : 0);
        volume.taken = how === "once" || how === "nearly" ? { bytes } : how;
      }
    };
    victims[0].atOperation(fill);
    const isMinority = victims.length < machines.length;
    const watch = isMinority ? this.#watchAt(victims[0]) : undefined;
    const failAtNoSpace = (error) => {
      if (error.code === "ErrQuota")
        this.loop.fail(`a quorum has space, and a put is refused: ${error.message}`);
      throw error;
    };
    const write = async (writer: number) => {
      for (let left = 12, at = 0; left > 0; left--) {
        const put = () => this.#put(`k/${writer}/${at++ % 4}`);
        // The others are not held up.
        if (isMinority) await this.insist(() => put().catch(failAtNoSpace), 8000);
        else if ((await put().catch(codeOf)) !== undefined) return;
      }
    };
    await Promise.all([0, 1, 2].map(write));
    fill();
    await Promise.all([3, 4].map(write));
    this.counts.foreignFills++;
    if (watch !== undefined) {
      this.#begin("a watch at the full member gets the last change, or ends");
      const revision = Math.max(...machines.map(({ member }) => member?.db.appliedRevision ?? 0));
      while (!watch.hasEnded && watch.upTo < revision) await this.sleep(100);
      this.counts.strandedWatches += Number(watch.hasEnded);
    }
    if (prng.chance(1, 2)) {
      this.counts.fullStarts++;
      victims[0].restart();
      await this.sleep(1000);
    }
    this.tell("the other program frees the space");
    for (const volume of volumes) volume.taken = undefined;
    this.#begin("writes resume once the other program has freed the space");
    await this.insist(() => this.#put("resumed"));
    await this.awaitInStep();
    if (prng.chance(1, 2)) prng.pick(machines).restart();
    await this.#verify();
    await this.#clear();
    for (const each of victims) each.mayNotStart = false;
  }

  /** Watches all keys at one member, as a client that never looks for another one. */
  #watchAt({ member, process }: Machine) {
    const seen = { upTo: 0, hasEnded: member === undefined };
    const sink = {
      source: ownSource,
      wantsNextPage: true,
      page: ({ upTo }) => (seen.upTo = upTo),
      ended: () => (seen.hasEnded = true),
    };
    const selection = {
      range: { start: emptyBytes, end: undefined },
      kinds: eventKinds,
      withPrevious: false,
    };
    process?.soon(() => member?.db.watch(sink, selection, member.db.appliedRevision + 1));
    return seen;
  }

  /** Another program keeps all disks full, until the logs have used up the space that they hold, and longer. */
  async keepFull(how: "blocks" | "quota") {
    const client = this.#client;
    const volumes = this.machines.flatMap((each) => each.volumes);
    const ttlMs = shortTimings.diskStallMs + 3000;
    this.#begin("renewals go on while another program keeps all disks full");
    const lease = await this.insist(() => client.leases.grant({ ttlMs }));
    await this.insist(() => client.put("held", "yes", { lease }));
    await this.awaitInStep();
    const hasSpares = this.machines.every(({ disk }) => disk.exists(`data/log/${spareName}`));
    for (const volume of volumes) volume.taken = how;
    const renews = () => client.leases.renew(lease).then(Boolean, () => false);
    let bytes = 0;
    for (; (await renews()) && (await sendLargeUpkeep(client, 2000)); bytes += 2000)
      this.#stepBeganMs = this.timeline.nowMs;
    assert(!hasSpares || bytes >= 50_000, `the spare segments take more than ${bytes} bytes`);
    while (await renews());
    this.counts.lastingFills++;
    this.#begin("reads go on without a write, and the lease that cannot be renewed stays");
    await this.sleep(ttlMs - 2000);
    assert((await client.get("held")) === "yes", "a lease lasts while its renewals are refused");
    for (const volume of volumes) volume.taken = undefined;
    await this.insist(() => client.leases.revoke(lease).then(() => this.#put("resumed")));
    await this.awaitInStep();
  }

  async #clear() {
    const client = this.#client;
    await this.insist(() => client.deleteRange({ prefix: "k/" }));
    for (const key of this.#model.keys()) if (key.startsWith("k/")) this.#model.set(key, new Set([0]));
    await this.insist(() => client.compact());
    this.#begin("writes resume after a deletion and a compaction");
    await this.insist(() => this.#put("resumed"));
    await this.awaitInStep();
    this.#begin("the space comes back");
    const hasSpace = (machine: Machine) =>
      machine.volumes[0].space.freeBytes > machine.volumes[0].totalBytes / 8;
    while (!this.machines.every(hasSpace)) await this.sleep(50);
    // The reserve alone can be an eighth of so small a disk, and takes no puts.
    const takesPuts = ({ disk }) =>
      disk?.fileSystems[0].writableBytes >= disk?.fileSystems[0].offeredBytes / 8;
    const untilMs = this.timeline.nowMs + reclaimMsMax;
    for (; !(await client.status()).every(takesPuts); await this.sleep(200))
      assert(this.timeline.nowMs < untilMs, `all members have writable space within ${reclaimMsMax} ms`);
    await this.sleep(1500);
  }

  /** Opens a snapshot that nobody reads. Returns a function that closes it. */
  #pauseSnapshot() {
    const machine = this.prng.pick(this.machines);
    const { member, process } = machine;
    if (member === undefined) return undefined;
    const caller = { source: {}, peer: undefined, answered: (head) => (token = head.token), refused() {} };
    let token: number | undefined;
    process.soon(() => member.snapshots.open(caller, false, 1000));
    const refused = (_, text) => (this.counts.evictedSnapshots += Number(text.includes("nearly full")));
    return () =>
      process.soon(() => {
        member.snapshots.read({ ...caller, answered() {}, refused }, token, 0);
        member.snapshots.left(caller.source, true);
      });
  }

  async #put(key: string, bytesMax = smallValueBytes) {
    const number = ++this.#values;
    const possible = this.#model.get(key) ?? new Set([0]);
    const earlier = [...possible].filter((each) => !this.#open.has(each));
    this.#model.set(key, possible.add(number));
    this.#open.add(number);
    try {
      await this.#client.put(key, `${number} `.padEnd(this.prng.int(20, bytesMax), "v"));
    } catch (error) {
      if (error.outcome !== "unknown") possible.delete(number);
      throw error;
    }
    this.#open.delete(number);
    for (const each of earlier) possible.delete(each);
  }

  async #verify() {
    const records = await this.insist(() => Array.fromAsync(this.#client.scan()));
    const numbers = new Map(
      records.map(({ keyText, valueText }) => [keyText, Number.parseInt(valueText, 10)]),
    );
    for (const [key, possible] of this.#model) {
      const found = numbers.get(key) ?? 0;
      assert(
        possible.has(found) || this.#open.has(found),
        `${key} has value ${found}, and not one of ${[...possible]}`,
      );
    }
  }

  async awaitInStep() {
    const { indexes } = await this.insist(
      async () => this.machines.find(({ server }) => server?.isLeader).member.status,
    );
    for (const machine of this.machines)
      while (!(machine.member?.status.indexes.applied >= indexes.commit)) await this.sleep(50);
  }

  async insist<T>(call: () => Promise<T>, msMax = stepMsMax / 2): Promise<T> {
    for (const untilMs = this.timeline.nowMs + msMax; ; await this.sleep(100))
      try {
        return await call();
      } catch (error) {
        if (this.timeline.nowMs > untilMs) throw new Error(`${error.message}; ${this.#describe()}`);
      }
  }

  #begin(step: string) {
    this.tell(`── ${step}`);
    [this.#step, this.#stepBeganMs] = [step, this.timeline.nowMs];
  }

  #describe(): string {
    const describe = ({ address, member, volumes }: Machine) =>
      `${address.host}: applied ${member?.status.indexes.applied}, ${volumes.map(({ space }) => space.freeBytes)} bytes free`;
    return this.machines.map(describe).join("; ");
  }

  sleep(ms: number) {
    return new Promise((resume) => this.#operator.after(ms, resume));
  }
}

function codeOf(error: { readonly code?: string }): string {
  return error.code ?? "failed";
}
