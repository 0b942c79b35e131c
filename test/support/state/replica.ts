import { stateRetention } from "../../../src/kv/history/state-retention.ts";
import { localPrefix } from "../../../src/kv/keys.ts";
import type { Result } from "../../../src/kv/result.ts";
import { StateMachine } from "../../../src/kv/state-machine.ts";
import { Store } from "../../../src/leveldb/store.ts";
import type { Bytes } from "../../../src/lib/bytes.ts";
import { MemoryDisk } from "../simulated/memory-disk.ts";
import { MemoryTables } from "../simulated/memory-tables.ts";
import { MemoryWorkers } from "../simulated/memory-workers.ts";

/** Applies a command completely, in as many steps as it needs. */
export function applyWhole(machine: StateMachine, index: number, data: Bytes): Result {
  let result = machine.applyCommand(index, data);
  while (result === undefined) result = machine.continueCommand();
  return result;
}

/** A replica on the real store, in memory. A crash can remove everything that was not flushed. */
export class Replica {
  readonly disk = new MemoryDisk();
  readonly tables = new MemoryTables(this.disk);
  readonly workers = new MemoryWorkers({ disk: this.disk, tables: this.tables });
  runsMax = 2;
  db = this.#open();
  machine = new StateMachine(this.db, 0);
  applied = 0;
  /** Whether commands must wait for every block that they have not read lately. */
  isCold = false;

  apply(data: Bytes): Result {
    const { machine, tables } = this;
    if (!this.isCold) return applyWhole(machine, ++this.applied, data);
    const fetches = [];
    tables.fetchLater = (fetch) => fetches.push(fetch) > 0;
    machine.waits.resume = () => {};
    let result = machine.applyCommand(++this.applied, data);
    for (; result === undefined; result = machine.continueCommand())
      for (const fetch of fetches.splice(0)) fetch();
    tables.fetchLater = machine.waits.resume = undefined;
    return result;
  }

  flush(): void {
    while (!this.machine.save(2));
    this.db.flush({ index: this.applied, term: 1 });
  }

  /** Starts again from the flushed state, and applies the rest of the log. */
  restart(log: readonly Bytes[]): void {
    this.db.close();
    this.db = this.#open();
    this.applied = this.db.applied.index;
    this.machine = new StateMachine(this.db, this.applied);
    for (const data of log.slice(this.applied)) this.apply(data);
  }

  /** Installs the flushed state of another replica, which is newer than the state of this one. */
  takeStateOf(other: Replica): void {
    let isInstalled = false;
    const install = this.db.beginInstall({
      consumed: () => {},
      installed: () => {
        isInstalled = true;
      },
      refused: (error) => {
        throw error;
      },
    });
    const scan = other.db.scanDurable({ withHistory: true, limit: localPrefix });
    for (let rows = scan.read(4096); rows !== undefined; rows = scan.read(4096)) install.add(rows);
    const { sequence, applied, historyFloor } = scan;
    install.finish({ sequence, applied, historyFloor });
    this.workers.settle();
    if (!isInstalled) throw new Error("the state was not installed");
    this.applied = scan.applied.index;
    scan.close();
    this.machine.reload(this.applied);
  }

  #open(): Store {
    const options = {
      ...stateRetention,
      createIfMissing: true,
      runsMax: this.runsMax,
      memtableBytesMax: 1 << 20,
    };
    const env = { disk: this.disk, tables: this.tables, workers: this.workers };
    return Store.open(env, "data", options);
  }
}
