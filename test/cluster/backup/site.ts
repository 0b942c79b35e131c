/** Three servers in virtual time that back up continuously into one real folder. Their helpers run in this process. */
import { readFileSync } from "node:fs";
import { BackupReader } from "../../../src/backup/backup-reader.ts";
import { chooseChain, latestPoint } from "../../../src/backup/chain/choice.ts";
import { Fold } from "../../../src/backup/chain/fold.ts";
import { stretchesOf } from "../../../src/backup/chain/spans.ts";
import { listBackups } from "../../../src/backup/listing.ts";
import { restoredState } from "../../../src/backup/restored-state.ts";
import { runJob } from "../../../src/backup/schedule/backup-job.ts";
import { ChainWriter } from "../../../src/backup/schedule/chain-writer.ts";
import { stateRowOf } from "../../../src/backup/state-row.ts";
import { FolderStorage } from "../../../src/env/storage/folder-storage.ts";
import { StateMachine } from "../../../src/kv/state-machine.ts";
import { decodeRows } from "../../../src/leveldb/install/row-chunk.ts";
import { concatBytes, toHex } from "../../../src/lib/bytes.ts";
import { startBackups } from "../../../src/server/assembly/backups.ts";
import { temporaryFolder } from "../../unit/backup/folders.ts";
import { MapStore } from "../../unit/kv/map-store.ts";
import { World } from "../server/world.ts";

export const continuousMs = 200;

export class Site {
  readonly world;
  readonly settings;
  readonly storage = new FolderStorage(temporaryFolder());
  readonly client;
  readonly lines = [];
  /** What the storage does with a write. With "unconfirmed" it stores the file, and reports a failure. */
  fault: "refused" | "refused for increments" | "unconfirmed" | "slow" | undefined;

  constructor(seed = 1, settings = {}, config = {}) {
    this.world = new World(3, seed);
    this.settings = { to: this.storage.folder, everyMs: 3_600_000, keep: 1000, continuousMs, ...settings };
    for (const machine of this.world.machines) this.start(machine, config);
    this.client = this.world.client(15_000);
  }

  start(machine, config = {}) {
    const server = machine.start({ backup: this.settings, ...config });
    const { clock } = machine;
    const storage = new FolderStorage(this.settings.to);
    storage.read = async (name) => readFileSync(storage.addressOf(name));
    storage.write = async (name, content) => {
      do await new Promise((resume) => clock.after(5, resume));
      while (this.fault === "slow");
      if (!this.fault?.startsWith("refused")) await this.storage.write(name, content);
      if (this.fault !== undefined) throw new Error(`the write is ${this.fault}`);
    };
    const stop = async () => {};
    const run = async (job, open, beginChain) => {
      if (this.fault === "refused") throw new Error("the backup is refused");
      return runJob(job, { open, beginChain, moved() {} });
    };
    const helpers = {
      full: { run, stop },
      increments: { openWriter: () => new ChainWriter(storage, () => {}), stop },
      incrementBytes: 600,
    };
    const env = { clock, random32: () => this.world.prng.u32() };
    startBackups(server, this.settings, (_, line) => this.lines.push(line), env, helpers);
  }

  get statuses() {
    return this.world.machines.map(({ server }) => server?.monitor.backups.status);
  }

  get saver() {
    return this.world.machines[this.statuses.findIndex((status) => status?.isRunning)];
  }

  /** Waits until the cluster says that it has saved all earlier writes. */
  async settle() {
    const { clock } = this.world;
    const sinceMs = clock.monotonicMs();
    const isSaved = (status) => status?.savedRevision && clock.monotonicMs() - status.lagMs > sinceMs;
    await this.world.until(() => this.statuses.some(isSaved), "all is saved", 60_000);
  }

  put(key, value = "1") {
    return this.world.wait(this.client.put(key, value));
  }

  async chains() {
    return (await listBackups(this.storage, true)).chains;
  }

  async stretches() {
    return stretchesOf(await this.chains()).map(({ kind, from, to }) => [kind, from.revision, to.revision]);
  }

  /** Returns the backup of a point, its rows, and the state machine of a server that is restored from it. */
  async restore(given = {}) {
    const [point, folder] = [{ ...latestPoint, ...given }, temporaryFolder()];
    const chain = chooseChain(await this.chains(), point, String);
    using opened = new DisposableStack();
    const open = (path) => opened.adopt(new BackupReader(path), (reader) => reader.close());
    const full = open(this.storage.addressOf(chain.name));
    using fold = new Fold(full, toEnd(full.check()), point, folder);
    await Array.fromAsync(fold.read(this.storage, chain.path));
    toEnd(fold.write(`${folder}/backup`, 0));
    const reader = open(`${folder}/backup`);
    const [backup, rows] = [toEnd(reader.check()), [...reader.rows()]];
    const stored = [...decodeRows(concatBytes([...restoredState(backup, rows)]))].map(stateRowOf);
    const store = new MapStore(new Map(stored.map(({ key, ...record }) => [toHex(key), record])));
    return { backup, rows, machine: new StateMachine(store, 1) };
  }
}

function toEnd(steps) {
  for (let step = steps.next(); ; step = steps.next()) if (step.done) return step.value;
}
