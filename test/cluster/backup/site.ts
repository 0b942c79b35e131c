/** Servers in virtual time that back up continuously into a SharedStore. Their helpers run in this process. */
import { statSync } from "node:fs";
import { runBackup } from "../../../src/backup/schedule/backup-job.ts";
import { backupMemberSideOf } from "../../../src/backup/schedule/backup-member-calls.ts";
import { runRestoreTest } from "../../../src/backup/schedule/restore-test.ts";
import { noKeys } from "../../../src/env/storage/backup-keys.ts";
import { DirectoryStorage } from "../../../src/env/storage/directory-storage.ts";
import { EncryptedStorage } from "../../../src/env/storage/encrypted-storage.ts";
import { sleep } from "../../../src/env/tasks/waits.ts";
import { KvraftError } from "../../../src/lib/error.ts";
import { startBackups } from "../../../src/server/assembly/backups.ts";
import { CrashDisk } from "../../support/simulated/crash-disk.ts";
import { World } from "../../support/simulated/world.ts";
import { temporaryDirectory } from "../../support/state/directories.ts";
import { prepare } from "../../support/state/prepared.ts";
import { SharedStore } from "./shared-store.ts";

export const continuousMs = 200;
/** The 20 s of a real server. The manual's minute is three of these. */
export const checkMs = 600;

/** With "unconfirmed" the storage takes a file, and reports a failure. "slow" holds all writes, "slow for backups" some. */
type Fault =
  | "away"
  | "refused"
  | "refused for increments"
  | "refused for removals"
  | "refused for lists"
  | "unconfirmed"
  | "slow"
  | "slow for backups"
  | "slow for increments";

export class Site {
  readonly world;
  readonly store;
  readonly settings;
  readonly client;
  readonly lines = [];
  readonly #dataDir = temporaryDirectory();
  fault: Fault | undefined;
  /** If set, only this machine has the fault. */
  faultyMachine;
  /** Of the next start. */
  keys = noKeys;
  spoolBounds;
  /** How long the storage takes for a write. */
  writeMs = 5;
  /** If set, the process of each restore test ends with it. */
  testError;
  /** How long each restore test takes at least, and how many tests and full backups have begun and not ended. */
  testMs = 0;
  readonly running = { tests: 0, backups: 0 };
  /** The `Env.memory` of each server. */
  memory;
  /** The number of pages and whole lists that were asked for. */
  listCount = 0;

  /** `disks` are those of the machines. Without `isStopped`, the servers start at once. */
  constructor(seed = 1, settings = {}, config = {}, more = {}) {
    const {
      store = new SharedStore(),
      disks = [],
      count = disks.length || 3,
      isStopped = false,
      ...fields
    } = more;
    Object.assign(this, fields);
    this.store = store;
    this.world = new World(count, seed);
    this.world.clock.standStill(store.nowMs);
    this.world.run = (ms) => store.run(ms);
    store.worlds.push(this.world);
    const usual = { to: store.directory, everyMs: 3_600_000, keep: 1000, continuousMs, testEveryMs: 0 };
    this.settings = { ...usual, ...settings };
    for (const machine of this.world.machines) {
      machine.disk = disks[machine.place] ?? machine.disk;
      if (!isStopped) this.start(machine, config);
    }
    this.client = this.world.client(15_000);
  }

  /** Returns a cluster on snapshots of the disks, in a network of its own. */
  copy(seed, more = {}) {
    const disks = this.world.machines.map(({ disk }) => {
      const copy = new CrashDisk();
      for (const path of disk.snapshot().keys()) copy.replace(path, disk.raw(path).slice());
      return copy;
    });
    return new Site(seed, this.settings, {}, { store: this.store, disks, keys: this.keys, ...more });
  }

  /** Returns a new cluster of one from a result of `SharedStore.restore`, which saves to the same place. */
  async restoredFrom(seed, { backup, rows }) {
    const site = new Site(
      seed,
      this.settings,
      {},
      { store: this.store, count: 1, keys: this.keys, isStopped: true },
    );
    const [machine] = site.world.machines;
    await prepare(machine.disk, machine.config, { checked: backup, rows });
    site.start(machine);
    return site;
  }

  start(machine, config = {}, options = {}) {
    const server = machine.start({ backup: this.settings, ...config });
    startBackups(server, {
      config: { ...machine.config, ...config },
      settings: this.settings,
      keys: this.keys,
      log: (_, line) => this.lines.push(line),
      env: { clock: machine.clock, random32: () => this.world.prng.u32(), memory: this.memory },
      helpers: this.#helpersOf(machine),
      ...options,
    });
  }

  async restart(machines = this.world.machines) {
    for (const machine of machines) await machine.stop().then(() => this.start(machine));
  }

  /** Ends all servers like a power cut, and takes their world out of time. */
  destroy() {
    for (const machine of this.world.machines) machine.crash();
    this.store.worlds.splice(this.store.worlds.indexOf(this.world), 1);
  }

  get statuses() {
    return this.world.machines.map(({ server }) => server?.monitor.backups.status);
  }

  get saver() {
    return this.world.machines[
      this.statuses.findIndex((status) => status?.saver && status.saver !== "relieved")
    ];
  }

  /** That of the backup member, or of any server. */
  get status() {
    return this.statuses[this.saver?.place] ?? this.statuses.find(Boolean);
  }

  /** Waits until the cluster says that it has saved all earlier writes. */
  async settle() {
    const { clock } = this.world;
    const sinceMs = clock.monotonicMs();
    const isSaved = (status) => status?.savedRevision && clock.monotonicMs() - status.lagMs > sinceMs;
    await this.until(() => this.statuses.some(isSaved), "all is saved");
  }

  async until(condition, what, msMax = 60_000) {
    for (const endMs = this.store.nowMs + msMax; !condition(); await this.store.run(1))
      if (this.store.nowMs > endMs)
        throw new Error(
          `still not so: ${what}\n${JSON.stringify(this.statuses)}\n${this.lines.slice(-8).join("\n")}`,
        );
  }

  put(key, value = "1") {
    return this.world.wait(this.client.put(key, value));
  }

  count(text) {
    return this.lines.filter((line) => line.includes(text)).length;
  }

  restore(point = {}, name = undefined) {
    return this.store.restore(point, name);
  }

  stretches() {
    return this.store.stretches();
  }

  #helpersOf(machine) {
    const [{ store }, { clock }, dataDir] = [this, machine, this.#dataDir];
    let running = { sides: [] };
    const own = (setup) => ({ ...setup, spool: { ...setup.spool, dataDir } });
    /** A job begins with real I/O, until it opens the storage. */
    const job = (setup, run) => {
      const [opened, helper] = [Promise.withResolvers(), running];
      void store.inNoTime(() => opened.promise);
      const openStorage = async (use) => {
        opened.resolve();
        return this.#storageOf(machine, clock, setup, use, () => helper !== running);
      };
      return run({ openStorage, moved() {} }).finally(opened.resolve);
    };
    return {
      incrementBytes: 600,
      checkMsMax: checkMs,
      backUp: (setup, order, open) => {
        this.running.backups++;
        const done = job(setup, (host) => runBackup(own(setup), order, { ...host, openSnapshot: open }));
        const count = () => this.running.backups--;
        done.then(count, count);
        return done;
      },
      testRestore: async (setup, order, signal) => {
        if (this.testError) throw this.testError;
        this.running.tests++;
        try {
          for (let ms = 0; ms < this.testMs; ms += 50)
            await sleep(clock, 50).then(() => signal.throwIfAborted());
          return await job(setup, (host) => runRestoreTest(own(setup), order, host));
        } finally {
          this.running.tests--;
        }
      },
      openBackupMember: (setup) => {
        const helper = running;
        const open = async (publicKey) => ({
          ...this.#storageOf(machine, clock, setup, { publicKey }, () => helper !== running),
          directory: undefined,
        });
        const side = backupMemberSideOf(temporaryDirectory(), open, () => 0, this.spoolBounds);
        const addBlock = side.writer.addBlock.bind(side.writer);
        side.writer.addBlock = (...block) => store.inNoTime(() => addBlock(...block));
        helper.sides.push(side);
        return { ...side, ended: new Promise(() => {}) };
      },
      async stop() {
        for (const side of running.sides) side[Symbol.dispose]();
        running = { sides: [] };
      },
    };
  }

  /** The real storage behind this site's faults. */
  #storageOf(machine, clock, { secretKeys }, { publicKey, room }, isStopped) {
    const { store } = this;
    const real = new EncryptedStorage(
      new DirectoryStorage(store.directory),
      { secretKeys, publicKey },
      room,
      () => {},
    );
    const has = (...faults) => faults.includes(this.fault) && (this.faultyMachine ?? machine) === machine;
    const refuse = (...faults) => {
      if (isStopped()) throw new Error("it was stopped");
      if (has("away", ...faults)) throw new KvraftError("IO_ERROR", `the storage is ${this.fault}`);
    };
    const pause = async (...slow) => {
      do await new Promise((resume) => clock.after(this.writeMs, resume));
      while (has(...slow));
    };
    const plain =
      (method, isList) =>
      async (...given) => {
        refuse(isList ? "refused for lists" : "away");
        if (isList) this.listCount++;
        return store.inNoTime(() => real[method](...given));
      };
    const stored = async (name, write) => {
      const bytes = await store.inNoTime(write);
      store.changes.set(name, { atMs: store.nowMs });
      store.onWrite(this, name);
      return bytes;
    };
    return {
      directory: real.directory,
      addressOf: (name) => real.addressOf(name),
      list: async (prefix, isWanted = () => true) =>
        store.lagging(await plain("list", true)(prefix), prefix).filter(({ name }) => isWanted(name)),
      async listPage(prefix, after) {
        const { files, next } = await plain("listPage", true)(prefix, after);
        return { files: store.lagging(files, prefix), next };
      },
      // S3 answers this from a listing.
      has: async (name) =>
        store.lagging((await plain("has")(name)) ? [{ name }] : [], name).some((file) => file.name === name),
      ...Object.fromEntries(["read", "readStart"].map((method) => [method, plain(method)])),
      async withFile(name, use) {
        refuse();
        const copied = Promise.withResolvers();
        await store.inNoTime(() => {});
        void store.inNoTime(() => copied.promise);
        const withCopy = (path) => {
          copied.resolve();
          return use(path);
        };
        return real.withFile(name, withCopy).finally(copied.resolve);
      },
      async put(path, name) {
        store.readyAtMs.set(name, store.nowMs);
        await pause("slow", "slow for backups");
        refuse("refused");
        return stored(name, () => real.put(path, name));
      },
      async write(name, content) {
        await pause("slow", "slow for increments");
        refuse("refused", "refused for increments");
        const bytes = await stored(name, () => real.write(name, content));
        refuse("unconfirmed");
        return bytes;
      },
      remove: async (name) => {
        refuse("refused", "refused for removals");
        store.onRemove(this, name);
        const bytes = statSync(store.pathOf(name), { throwIfNoEntry: false })?.size;
        if (bytes !== undefined) store.changes.set(name, { atMs: store.nowMs, file: { name, bytes } });
        return store.inNoTime(() => real.remove(name));
      },
    };
  }
}
