import type { EmbeddedEnv } from "../../../../src/env/embedded-env.ts";
import { Prng } from "../../../../src/env/prng.ts";
import { LevelDB, type Options } from "../../../../src/leveldb/embedded/embedded-level-db.ts";
import type { Fate } from "../../../faults/sim/plan.ts";
import { type DiskWeather, SimDisk } from "../../../faults/sim/sim-disk.ts";
import { SimProcess } from "../../../faults/sim/sim-process.ts";
import { Timeline } from "../../../faults/sim/timeline.ts";
import { MemoryTables } from "../../../support/simulated/memory-tables.ts";
import { MemoryWorkers } from "../../../support/simulated/memory-workers.ts";

/** A `kill -9`, or a power cut with this fate of the bytes that were not synced. */
export type Crash = "kill" | Fate;

export const directory = "database";

/** A machine with the disk and the time of the simulator, on which one process after the other uses a database. */
export class Machine {
  readonly timeline = new Timeline();
  readonly weather: DiskWeather = {
    isFull: false,
    failSyncs: false,
    isHung: false,
    writeMsMin: 0.5,
    writeMsMax: 2,
    syncMsMin: 0,
    syncMsMax: 0,
    storeHangsUntilMs: 0,
    storeHeldUntilMs: 0,
  };
  readonly disk: SimDisk;
  /** The time between two slices of the worker. It is longer than a sync, so that flushes lag behind the log. */
  workerMs = 3;
  process!: SimProcess;
  env!: EmbeddedEnv;
  readonly #prng: Prng;

  constructor(seed = 1) {
    this.#prng = new Prng(seed);
    this.disk = new SimDisk(this.timeline, this.#prng, this.weather);
    this.#start();
  }

  get logPaths(): string[] {
    return [...this.disk.files().keys()].filter((path) => path.endsWith(".wal")).sort();
  }

  /** Opens the database with the smallest write buffer, so that a few writes cause a flush. */
  open(options: Options = {}): LevelDB {
    const sizes = { writeBufferSize: 1024, maxFileSize: 65_536 };
    return LevelDB.open(directory, { createIfMissing: true, ...sizes, ...options, env: this.env });
  }

  /** Ends the process, and starts the next one. */
  crash(crash: Crash): void {
    this.process.die();
    this.disk.stopAt("", Infinity, () => {});
    this.disk.killed(this.process);
    if (crash !== "kill") this.disk.powerCut(crash);
    this.#start();
  }

  /** Lets the process die after this number of further changes of the disk. */
  dieAfter(steps: number): void {
    this.disk.stopAt("", steps, () => this.process.die());
  }

  /** Lets virtual time pass until the promise has settled. Throws if the process dies before that. */
  async wait<Result>(promise: Promise<Result>): Promise<Result> {
    let isSettled = false;
    void Promise.allSettled([promise]).then(() => {
      isSettled = true;
    });
    for (;;) {
      await new Promise(setImmediate);
      if (isSettled) return promise;
      if (!this.process.isAlive) throw new Error("The process has died");
      this.timeline.runNext();
    }
  }

  #start(): void {
    const clock = new SimProcess(this.timeline, { name: "program" });
    const disk = this.disk.of(clock);
    const tables = new MemoryTables(disk);
    const workers = new MemoryWorkers({ disk, tables }, (run) => clock.after(this.workerMs, run));
    const start: typeof workers.start = (receive) => {
      const thread = workers.start(receive);
      const wait = thread.wait.bind(thread);
      // A real worker does no work during a wait of no time.
      return Object.assign(thread, { wait: (ms: number) => ms > 0 && wait(ms) });
    };
    this.process = clock;
    this.env = {
      clock,
      disk,
      tables,
      workers: { start },
      random32: () => this.#prng.u32(),
      absolute: (path) => path,
    };
  }
}

export function entriesOf(database: LevelDB): [string, string][] {
  using iterator = database.newIterator();
  const entries: [string, string][] = [];
  for (iterator.seekToFirst(); iterator.valid(); iterator.next())
    entries.push([iterator.keyText(), iterator.valueText()]);
  return entries;
}
