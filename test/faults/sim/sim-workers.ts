import type { Workers, WorkerThread } from "../../../src/env/workers.ts";
import { Compactor } from "../../../src/leveldb/compaction/compactor.ts";
import type { CompactorOrder, CompactorReport } from "../../../src/leveldb/compaction/compactor-messages.ts";
import { assert } from "../../../src/lib/assert.ts";
import { MemoryTables } from "../../support/simulated/memory-tables.ts";
import type { SimDisk } from "./sim-disk.ts";
import type { SimProcess } from "./sim-process.ts";
import type { Timeline } from "./timeline.ts";

/** The work of the stores' workers in all processes of a machine. */
export interface StoreWork {
  flushes: number;
  /** The number of merge steps, and how many of them were not the last step of their merge. */
  mergeSteps: number;
  unfinishedSteps: number;
  /** How many workers continued a merge that a crash or a stop had interrupted. */
  resumedMerges: number;
}

export function noStoreWork(): StoreWork {
  return { flushes: 0, mergeSteps: 0, unfinishedSteps: 0, resumedMerges: 0 };
}

export function addStoreWork(sum: StoreWork, work: StoreWork): void {
  sum.flushes += work.flushes;
  sum.mergeSteps += work.mergeSteps;
  sum.unfinishedSteps += work.unfinishedSteps;
  sum.resumedMerges += work.resumedMerges;
}

/**
 * Workers in virtual time. They are threads of a process: they work beside it, wait for the disk by themselves, and die
 * with the process.
 */
export class SimWorkers implements Workers {
  readonly #timeline: Timeline;
  readonly #process: SimProcess;
  readonly #disk: SimDisk;
  readonly #done: StoreWork;

  /** Adds the work of the workers to `done`. */
  constructor(timeline: Timeline, process: SimProcess, disk: SimDisk, done: StoreWork) {
    this.#done = done;
    this.#timeline = timeline;
    this.#process = process;
    this.#disk = disk;
  }

  start(receive: (message: unknown) => void): WorkerThread {
    return new SimThread(this.#timeline, this.#process, this.#disk, this.#done, receive);
  }
}

/** The same value as in src/env/bun-workers.ts. */
const restMsMax = 50;

class SimThread implements WorkerThread {
  readonly #timeline: Timeline;
  readonly #owner: SimProcess;
  readonly #thread: SimProcess;
  readonly #service: Compactor;
  readonly #done: StoreWork;
  readonly #receive: (message: unknown) => void;
  /** Messages to the worker, and messages from the worker, that were not delivered yet, oldest first. */
  readonly #inbox: unknown[] = [];
  readonly #outbox: unknown[] = [];
  /** How many slices of work the timeline has passed. */
  slices = 0;
  #isWorking = false;
  #isEnded = false;

  constructor(
    timeline: Timeline,
    owner: SimProcess,
    disk: SimDisk,
    done: StoreWork,
    receive: (message: unknown) => void,
  ) {
    this.#done = done;
    this.#timeline = timeline;
    this.#owner = owner;
    this.#receive = receive;
    this.#thread = owner.thread("worker");
    const own = disk.of(this.#thread);
    const env = {
      disk: own,
      tables: new MemoryTables(own),
      monotonicMs: () => this.#thread.monotonicMs(),
      sleep: () => assert(false, "a simulated disk never lacks a descriptor"),
    };
    this.#service = new Compactor(env, (report) => this.#send(report));
  }

  post(message: unknown): void {
    const order = message as CompactorOrder;
    if (order.kind === "begin" && order.manifest.merges.length > 0) this.#done.resumedMerges++;
    this.#inbox.push(message);
    this.#timeline.at(this.#owner.nowMs, this.#thread, () => this.#work());
  }

  /** The owner stands still while the worker works. */
  wait(): void {
    this.#thread.waitFor(this.#owner);
    while (this.#outbox.length === 0 && this.#slice() !== "idle");
    this.#owner.waitFor(this.#thread);
    this.#deliver();
  }

  end(): boolean {
    for (const message of this.#inbox.splice(0)) this.#service.receive(message);
    this.#service.end();
    this.#isEnded = true;
    this.#thread.die();
    return true;
  }

  #work(): void {
    if (this.#isWorking) return this.#listen();
    this.#isWorking = true;
    this.#goOn();
  }

  #goOn(): void {
    const beganMs = this.#thread.nowMs;
    const pace = this.#slice();
    if (pace === "idle") {
      this.#isWorking = false;
      return;
    }
    const restMs = pace === "gentle" ? Math.min(this.#thread.nowMs - beganMs, restMsMax) : 0;
    this.#timeline.at(this.#thread.nowMs + restMs, this.#thread, () => {
      this.slices++;
      this.#goOn();
    });
  }

  #slice(): "idle" | "busy" | "gentle" {
    const isTold = this.#inbox.length > 0;
    this.#listen();
    const pace = this.#service.work();
    return isTold && pace === "idle" ? "busy" : pace;
  }

  #listen(): void {
    for (const message of this.#inbox.splice(0)) this.#service.receive(message);
  }

  #send(report: CompactorReport): void {
    if (report.kind === "installed") this.#count(report.isFlush, report.manifest.merges.length);
    this.#outbox.push(report);
    this.#timeline.at(this.#thread.nowMs, this.#owner, () => this.#deliver());
  }

  #count(isFlush: boolean, merges: number): void {
    if (isFlush) this.#done.flushes++;
    else this.#done.mergeSteps++;
    if (!isFlush && merges > 0) this.#done.unfinishedSteps++;
  }

  #deliver(): void {
    for (const message of this.#outbox.splice(0)) if (!this.#isEnded) this.#receive(message);
  }
}

export function sumOfStoreWork(works: readonly StoreWork[]): StoreWork {
  const sum = noStoreWork();
  for (const work of works) addStoreWork(sum, work);
  return sum;
}
