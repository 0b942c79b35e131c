/**
 * A machine with etcd's layout, which crashes again and again while it moves a flat directory, imports a restore of etcd,
 * swaps a forced node in, or sets its files aside. Many faults need a kill and then a power cut at two exact steps, so each
 * of the four has many trials.
 */
import { clientEndsOf } from "../../../src/client/client-ends.ts";
import { KVClient } from "../../../src/client/kv-client.ts";
import { defaultEtcd, defaultHistory, defaultLimits } from "../../../src/config/defaults.ts";
import { replaceEtcdFiles } from "../../../src/offline/etcd-swap.ts";
import { shortTimings } from "../../support/short-timings.ts";
// A start loads it on demand, for which virtual time does not wait.
import "../../../src/offline/flat-move.ts";
import { Prng } from "../../../src/env/prng.ts";
import { assert } from "../../../src/lib/assert.ts";
import { toUtf8 } from "../../../src/lib/bytes.ts";
import { KvraftError } from "../../../src/lib/error.ts";
import { swapNodes } from "../../../src/offline/forced-swap.ts";
import { inspectDirectory } from "../../../src/offline/inspect.ts";
import { findDirectory, finishInterrupted, openDirectory } from "../../../src/offline/open.ts";
import { restoreIntoDirectory } from "../../../src/offline/restore.ts";
import { writeMark } from "../../../src/offline/set-aside.ts";
import { KVServer } from "../../../src/server/kv-server.ts";
import { prepareDirectory } from "../../../src/server/start/data-directory.ts";
import { MemoryTables } from "../../support/simulated/memory-tables.ts";
import { backupOf } from "../../support/state/prepared.ts";
import { calmWorld } from "./calm-world.ts";
import { EventLoop } from "./event-loop.ts";
import type { Plan } from "./plan.ts";
import { SimDisk } from "./sim-disk.ts";
import { SimNet } from "./sim-net.ts";
import { SimProcess } from "./sim-process.ts";
import { SimTree } from "./sim-tree.ts";
import { noStoreWork, SimWorkers } from "./sim-workers.ts";
import { Timeline } from "./timeline.ts";

const trials = 20;
const db = "data/member/snap/db";
const walFile = "data/member/wal/0000000000000000-0000000000000000.wal";
const address = { host: "l1", port: 5001 };
const config = {
  me: 0,
  servers: [address],
  dataDir: "data",
  timings: shortTimings,
  limits: { ...defaultLimits, segmentBytes: 4096, valueBytes: 1024, keyBytes: 256 },
  history: defaultHistory,
  etcd: { ...defaultEtcd, listen: [], importDataDir: true },
};
const text = toUtf8("text");
const inMember = [["data/member/wal/README", text]];

const under = (directory, files) => [...files].map(([path, bytes]) => [`${directory}/${path}`, bytes]);
/** Leaves out what holds no data. */
const listing = (files) =>
  [...files]
    .filter(([path]) => !/(LOCK|\.new)$/.test(path))
    .map(([path, bytes]) => `${path} ${Bun.hash(bytes)}`)
    .sort()
    .join(", ");

interface Step {
  readonly name: string;
  readonly files: Iterable<[string, Uint8Array]>;
  /** For each kind of disk operation, about how many of them the step has. */
  readonly crashPoints: Record<string, number>;
  /** What an earlier process has done, which does not crash. */
  before?(env): unknown;
  /** What the first process does, if the step is not that of a start. */
  begin?(disk): void;
  afterCrash?(): void;
  /** Called after a whole start, a power cut, and another start. */
  atEnd(): void;
  /** Whether a server must then have the keys. */
  readonly serves: boolean;
}

export class LayoutWorld {
  readonly counts = { layoutSteps: 0, layoutCrashes: 0 };
  readonly #timeline = new Timeline();
  readonly #operator = new SimProcess(this.#timeline, { name: "operator" });
  #names = 0;
  readonly #prng: Prng;
  readonly #net: SimNet;
  readonly #tell: (line: string) => void;
  #tree: SimTree;
  #process: SimProcess;
  #doing = "a flat directory is made";

  constructor(plan: Plan, tell: (line: string) => void) {
    this.#tell = tell;
    this.#prng = new Prng(plan.seed ^ 0x1a_70_07);
    this.#net = new SimNet(this.#timeline, this.#prng.fork(), calmWorld(plan.seed, []).weather);
  }

  run(): void {
    const loop = new EventLoop(this.#timeline, () => this.#doing);
    let isDone = false;
    const story = async () => {
      const node = await this.#makeNode();
      for (const stepOf of [this.#move, this.#import, this.#swap, this.#setAside])
        for (let left = trials; left > 0; left--) await this.#try(stepOf.call(this, node), left === 1);
      isDone = true;
    };
    this.#operator.soon(() => void story().catch((error) => loop.fail(`${this.#doing}: ${error.message}`)));
    loop.until("all steps have ended", 600_000, () => isDone);
  }

  #move(node): Step {
    const own = [...node, ...under("set-aside", node), ["force-spent", text]];
    return {
      name: "a move",
      files: [...under("data", own), ["data/member", text]],
      crashPoints: { "": 60, "sync-directory": 30 },
      afterCrash: () => {
        const copy = this.#newTree(under("copy/member", this.#tree.files("data/member")));
        const { kind, objection } = inspectDirectory(copy.of(this.#operator), "copy", config.etcd);
        const isWhole = listing(copy.files("copy/member/snap/db")) === listing(own);
        assert(
          copy.files("copy").size === 0 || kind === "refused" || objection !== undefined || isWhole,
          "a copy of member has all data, or is refused",
        );
      },
      atEnd: () => {
        assert(listing(this.#tree.files(db)) === listing(own), "all files are in the data directory");
        this.#expectOnlyMember();
      },
      serves: true,
    };
  }

  #import(): Step {
    const earlier = this.#prng.chance(1, 2);
    return {
      name: "an import",
      files: [
        [db, text],
        [walFile, text],
      ],
      crashPoints: { "": earlier ? 30 : 60, "sync-directory": 16, remove: 8, rename: 8 },
      // 0.7.0 imports beside `member`.
      ...(earlier && { before: (env) => this.#fill(env, "data") }),
      afterCrash: () => {
        const disk = this.#tree.of(this.#operator);
        assert(disk.read(db) === undefined || disk.exists(walFile), "while etcd can start, it has its WAL");
      },
      atEnd: () => {
        assert(this.#inspect().kind === "prepared", "the import is whole");
        this.#expectOnlyMember();
      },
      serves: true,
    };
  }

  #swap(node): Step {
    const forced = [...node].map(([path, bytes]) => [path, Uint8Array.of(...bytes.subarray(0, 64), 0)]);
    const outcomes = [node, [...forced, ...under("before-force-id", node)]].map(listing);
    return {
      name: "a swap",
      files: [...inMember, ...under(db, node), ...under(`${db}/force-new`, forced)],
      crashPoints: { "": 45, "sync-directory": 20 },
      begin: (disk) => swapNodes(disk, db, "id"),
      atEnd: () =>
        assert(
          outcomes.includes(listing(this.#tree.files(db))),
          "the directory has one whole node, and the old files",
        ),
      serves: false,
    };
  }

  #setAside(node): Step {
    const mark = { stage: "clearing", why: "", oldId: "a", clusterId: "b", folder: "set-aside" };
    const earlier = ["log/9-9.log", "store/9.run", "condemned"].map((path) => [
      `${db}/set-aside/${path}`,
      text,
    ]);
    const unsynced = "log/8-8.log";
    return {
      name: "setting aside",
      files: [...inMember, ...under(db, node), ...earlier],
      crashPoints: { "": 40, "sync-directory": 13 },
      before: ({ disk }) => {
        writeMark(disk, db, mark);
        disk.open(`${db}/${unsynced}`, "create").close();
      },
      atEnd: () => {
        const files = this.#tree.files(db);
        for (const path of ["rejoin", `set-aside/${unsynced}`]) files.delete(path);
        assert(listing(files) === listing(under("set-aside", node)), "the files of one node are set aside");
      },
      serves: false,
    };
  }

  async #try(step: Step, isLast: boolean) {
    const prng = this.#prng;
    this.#doing = `${step.name} in etcd's layout`;
    this.#tell(this.#doing);
    this.#tree = this.#newTree(step.files);
    if (step.before) await this.#runProcess(step.before);
    let { begin } = step;
    for (let crashes = 0, count = prng.int(1, 3); crashes < count; crashes++) {
      const [operation, most] = prng.pick(Object.entries(step.crashPoints));
      const how = prng.chance(crashes === 0 ? 3 : 1, 4) ? "kill" : prng.pick(["lost", "torn", "torn"]);
      this.#tree.below.stopAt(operation, prng.int(0, most), () => {
        this.#tell(`l1 crashes: ${how}`);
        this.counts.layoutCrashes++;
        this.#crash(how);
      });
      await this.#runProcess((env) => (begin ? begin(env.disk) : this.#start(env)));
      begin = undefined;
      step.afterCrash?.();
    }
    this.#tree.below.stopAt("never", 0, () => {});
    const wasDone = this.#isSettled();
    await this.#runProcess((env) => this.#start(env));
    this.#crash(prng.pick(["lost", "torn"]));
    assert(wasDone || this.#isSettled(), "a step that a start has finished stays finished");
    await this.#runProcess((env) => this.#start(env));
    step.atEnd();
    this.counts.layoutSteps++;
    if (step.serves && isLast)
      await this.#whileServing(db, async (client) =>
        assert((await client.get("a7")) === "value 7", "the server has its keys"),
      );
  }

  /** What a server does before it opens its log and its store. Only the reading of etcd's files is left out. */
  async #start(env) {
    const isOfEtcd = findDirectory(env.disk, "data", "use", config.etcd).kind === "etcd";
    if (isOfEtcd)
      await replaceEtcdFiles(env, config, { check() {}, fill: (directory) => this.#fill(env, directory) });
    const directory = await prepareDirectory(env, config, () => {});
    assert(directory === db, "the data directory is in member");
    using _opened = openDirectory(env.disk, directory, "use");
    finishInterrupted(env.disk, directory);
  }

  async #fill(env, dataDir) {
    const { checked, rows } = backupOf("a");
    const founders = { clusterId: "00000000000000c1", servers: [{ ...address, nodeId: "00000000000000a1" }] };
    const origin = { checksum: checked.checksum, servers: "l1:5001", level: 1, founders };
    const options = { env, config: { ...config, dataDir }, progress() {} };
    await restoreIntoDirectory(checked, rows, { revision: checked.revision, place: 0, origin }, options);
  }

  async #makeNode() {
    this.#tree = this.#newTree([]);
    await this.#whileServing("data", async (client) => {
      for (let at = 0; at < 10; at++) await client.put(`a${at}`, `value ${at}`);
    });
    return this.#tree.files("data");
  }

  async #whileServing(dataDir, use) {
    let server;
    const process = this.#newProcess();
    process.soon(() => {
      server = KVServer.start({ ...config, dataDir }, { env: this.#envOf(process) });
    });
    const newName = () => `operator/${++this.#names}`;
    const env = { clock: this.#operator, net: this.#net.of(this.#operator, "operator"), newName };
    const client = new KVClient(clientEndsOf([address], env), { env, timeoutMs: 30_000 });
    await use(client);
    await client.close();
    await new Promise((resume) => process.soon(() => server.stop().then(resume)));
    this.#crash("kill");
  }

  /** Resolves when the work is done, or the process has crashed. */
  async #runProcess(work) {
    const process = this.#newProcess();
    let failure;
    const run = async () => await work(this.#envOf(process));
    const ended = (error) => {
      if (!process.isAlive) return;
      failure = error;
      this.#crash("kill");
    };
    process.soon(() => void run().then(() => ended(undefined), ended));
    while (process.isAlive) await new Promise((resume) => this.#operator.after(5, resume));
    if (failure instanceof KvraftError) assert(false, `it starts after any crash: ${failure.message}`);
    if (failure !== undefined) throw failure;
  }

  #crash(how) {
    this.#tree.below.killed(this.#process);
    this.#process.die();
    this.#net.died(this.#process, address.host, "reset");
    if (how !== "kill") this.#tree.below.powerCut(how);
  }

  #inspect() {
    return inspectDirectory(this.#tree.of(this.#operator), "data", config.etcd);
  }

  #isSettled(): boolean {
    const { kind, directory } = this.#inspect();
    return directory === db && !["etcd", "moving", "importing", "swapping", "setting aside"].includes(kind);
  }

  /** etcdutl restores only into an empty directory. */
  #expectOnlyMember() {
    const disk = this.#tree.of(this.#operator);
    const found = `${[...disk.list("data"), ...disk.listFolders("data")]}`;
    assert(found === "member", `nothing lies beside member: ${found}`);
  }

  #newProcess() {
    this.#process = new SimProcess(this.#timeline, { name: address.host });
    return this.#process;
  }

  #newTree(files) {
    const weather = { writeMsMin: 0.5, writeMsMax: 2, syncMsMin: 0.1, syncMsMax: 0.2, storeHangsUntilMs: 0 };
    const tree = new SimTree(new SimDisk(this.#timeline, this.#prng.fork(), weather));
    tree.load(new Map(files));
    return tree;
  }

  #envOf(process: SimProcess) {
    const disk = this.#tree.of(process);
    const workers = new SimWorkers(this.#timeline, process, this.#tree, noStoreWork());
    const own = { net: this.#net.of(process, address.host), tables: new MemoryTables(disk) };
    return { ...own, clock: process, disk, workers, random32: () => this.#prng.u32() };
  }
}
