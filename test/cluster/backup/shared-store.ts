/** A real directory into which clusters in virtual time back up, and the restores from it. */
import { readdirSync, readFileSync, statSync } from "node:fs";
import { BackupReader } from "../../../src/backup/backup-reader.ts";
import { ChainReplay } from "../../../src/backup/chain/chain-replay.ts";
import { chainsOf } from "../../../src/backup/chain/chains.ts";
import { ChainChoice } from "../../../src/backup/chain/choice.ts";
import { latestPoint } from "../../../src/backup/chain/point.ts";
import { stretchesOf } from "../../../src/backup/chain/spans.ts";
import { listBackups } from "../../../src/backup/listing.ts";
import { restoredState } from "../../../src/backup/restored-state.ts";
import { toEnd } from "../../../src/backup/schedule/backup-job.ts";
import { stateRowOf } from "../../../src/backup/state-row.ts";
import { noKeys } from "../../../src/env/storage/backup-keys.ts";
import { DirectoryStorage } from "../../../src/env/storage/directory-storage.ts";
import { EncryptedStorage } from "../../../src/env/storage/encrypted-storage.ts";
import { StateMachine } from "../../../src/kv/state-machine.ts";
import { decodeRows } from "../../../src/leveldb/install/row-chunk.ts";
import { concatBytes, toHex } from "../../../src/lib/bytes.ts";
import { temporaryDirectory } from "../../support/state/directories.ts";
import { MapStore } from "../../support/state/map-store.ts";

export class SharedStore {
  readonly directory = temporaryDirectory();
  /** The keys with which restores read. */
  keys = noKeys;
  /** They all run on one time. */
  readonly worlds = [];
  nowMs = 0;
  /** Longer steps are quicker, and blur the order of events within a step. */
  stepMs = 1;
  /** Hear of the files that servers store and remove. */
  onWrite = (_site, _name) => {};
  onRemove = (_site, _name) => {};
  /** When each full backup was ready for its upload. */
  readonly readyAtMs = new Map();
  /** A listing shows a new file, and hides a removed one, only after this time. A read is always current. */
  listLagMs = 0;
  /** For each name, when it last changed, and the file if it was removed then. */
  readonly changes = new Map();
  #realWork = Promise.resolve();
  #realWorkCount = 0;

  get storage() {
    return new EncryptedStorage(new DirectoryStorage(this.directory), this.keys, undefined, () => {});
  }

  get names() {
    return readdirSync(this.directory).sort();
  }

  pathOf(name) {
    return `${this.directory}/${name}`;
  }

  /** Returns what a listing of `prefix` shows in place of the present `files`. */
  lagging(files, prefix = "") {
    if (this.listLagMs === 0) return files;
    const recent = new Map([...this.changes].filter(([, { atMs }]) => this.nowMs - atMs < this.listLagMs));
    const removed = [...recent.values()].flatMap(({ file }) => (file?.name.startsWith(prefix) ? file : []));
    return [...files.filter(({ name }) => !recent.has(name)), ...removed];
  }

  /** Whether a text is in any file. */
  has(text) {
    return this.names.some((name) => readFileSync(this.pathOf(name)).includes(text));
  }

  /** Runs real I/O in the order of the calls, while virtual time stands still. So a seed gives the same run each time. */
  inNoTime(work) {
    this.#realWorkCount++;
    const done = this.#realWork.then(work);
    this.#realWork = done.catch(() => {}).then(() => void this.#realWorkCount--);
    return done;
  }

  async run(ms) {
    for (let passed = 0; passed < ms; passed += this.stepMs) {
      this.nowMs += this.stepMs;
      for (const { clock, machines } of this.worlds) {
        clock.run(this.stepMs);
        for (const machine of machines) machine.runDisk();
      }
      do {
        await this.#realWork;
        await new Promise((resume) => setImmediate(resume));
      } while (this.#realWorkCount > 0);
    }
  }

  /** By the names alone. */
  get chains() {
    return chainsOf(this.names.map((name) => ({ name, bytes: statSync(this.pathOf(name)).size })));
  }

  async stretches() {
    const { chains } = await listBackups(this.storage, true);
    return stretchesOf(chains).map(({ kind, from, to }) => [kind, from.revision, to.revision]);
  }

  /** Returns the backup of a point, its rows, and the state machine of a server that is restored from it. */
  async restore(given = {}, name = undefined) {
    const [wanted, directory, { storage }] = [{ ...latestPoint, ...given }, temporaryDirectory(), this];
    const [choice, { chains }] = [new ChainChoice(storage), await listBackups(storage, true)];
    const { chain, point } = await choice.choose(
      name ? await choice.chainsFrom(name, chains, wanted) : chains,
      wanted,
    );
    using opened = new DisposableStack();
    const open = (path) => opened.adopt(new BackupReader(path), (reader) => reader.close());
    await storage.withFile(chain.name, async (path) => {
      const full = open(path);
      using replay = new ChainReplay(
        full,
        toEnd(full.check(), () => {}),
        point,
        directory,
      );
      await Array.fromAsync(replay.read(storage, chain.path));
      toEnd(replay.write(`${directory}/backup`, 0), () => {});
    });
    const reader = open(`${directory}/backup`);
    const [backup, rows] = [toEnd(reader.check(), () => {}), [...reader.rows()]];
    const stored = [...decodeRows(concatBytes([...restoredState(backup, rows)]))].map(stateRowOf);
    const store = new MapStore(new Map(stored.map(({ key, ...record }) => [toHex(key), record])));
    return { backup, rows, machine: new StateMachine(store, 1) };
  }
}
