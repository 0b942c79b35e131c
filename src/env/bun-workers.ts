/**
 * Workers are threads of this process. Each thread runs the same program file and calls `serveWorker`.
 *
 * Messages go through MessagePorts, and are also counted in shared memory, so that a thread can block on `Atomics.wait`
 * until one arrives. Another counter shows whether the worker makes progress.
 */
import { edenGC } from "bun:jsc";
import {
  MessageChannel,
  type MessagePort,
  receiveMessageOnPort,
  Worker,
  workerData,
} from "node:worker_threads";
import { assert } from "../lib/assert.ts";
import { KvraftError, messageOf } from "../lib/error.ts";
import { Collector } from "./collector.ts";
import { BunDisk } from "./disk/bun-disk.ts";
import { lowerPriority } from "./priority.ts";
import { SqliteTables } from "./tables/sqlite-tables.ts";
import type { MakeWorkerService, WorkerPace, WorkerService, Workers, WorkerThread } from "./workers.ts";

/** The data that a worker gets when it starts. */
interface WorkerStart {
  readonly kind: typeof workerKind;
  readonly port: MessagePort;
  readonly counters: SharedArrayBuffer;
}

const workerKind = "kvraft worker";
/**
 * Indexes into the Int32Array that a worker shares with the main thread. A worker does its work in slices of a few
 * milliseconds.
 *
 * - `toWorkerPlace`: the number of messages to the worker
 * - `fromWorkerPlace`: the number of messages from the worker
 * - `endedPlace`: 1 after the worker has ended, 0 before
 * - `slicesPlace`: the number of slices that the worker has finished
 */
const toWorkerPlace = 0;
const fromWorkerPlace = 1;
const endedPlace = 2;
const slicesPlace = 3;
const placeCount = 4;
/**
 * How long `end` waits by default for a worker to exit, in ms. This should be enough for the worker to finish its current
 * work, including a slow disk sync.
 */
const endMsMax = 10_000;
/** The `nice` value of a worker. It gives the worker a lower priority than the event loop. */
const workerNice = 5;
/** After each step of non-urgent work, a worker sleeps for at most this many ms. This leaves CPU time for clients. */
const restMsMax = 50;

/** How long `wait` sleeps, in ms, when a worker has posted a message but not yet incremented the shared message counter. */
const countedMs = 0.1;
/** A worker runs a minor (young generation) garbage collection each time it has worked for this many ms. */
const collectEveryMs = 50;

const endMessage = "end";

/** The last message of a worker whose service threw an exception. */
interface Crash {
  readonly crash: string;
}

/**
 * Starts workers as threads of this process. `program` is the file that each thread runs. It must call `serveWorker`.
 */
export class BunWorkers implements Workers {
  readonly #program: string;
  readonly #keepsProcessAlive: boolean;

  /** With `keepsProcessAlive: false` the process may end while a worker runs, even in the middle of its work. */
  constructor(program: string, { keepsProcessAlive = true } = {}) {
    this.#program = program;
    this.#keepsProcessAlive = keepsProcessAlive;
  }

  start(receive: (message: unknown) => void): WorkerThread {
    const thread = new BunWorkerThread(this.#program, receive);
    if (!this.#keepsProcessAlive) thread.unref();
    return thread;
  }
}

class BunWorkerThread implements WorkerThread {
  readonly #worker: Worker;
  readonly #port: MessagePort;
  readonly #counters = new Int32Array(new SharedArrayBuffer(placeCount * 4));
  readonly #receive: (message: unknown) => void;
  #received = 0;
  #isEnded = false;

  constructor(program: string, receive: (message: unknown) => void) {
    this.#receive = receive;
    const { port1, port2 } = new MessageChannel();
    this.#port = port1;
    const start: WorkerStart = { kind: workerKind, port: port2, counters: this.#counters.buffer };
    this.#worker = startWorker(program, start);
    this.#worker.on("error", (error) => {
      throw error;
    });
    port1.on("message", (message: unknown) => this.#receiveMessage(message));
  }

  get slices(): number {
    return Atomics.load(this.#counters, slicesPlace);
  }

  unref(): void {
    this.#worker.unref();
    this.#port.unref();
  }

  post(message: unknown): void {
    assert(!this.#isEnded, "a worker that was ended is told nothing");
    this.#port.postMessage(message);
    Atomics.add(this.#counters, toWorkerPlace, 1);
    Atomics.notify(this.#counters, toWorkerPlace);
  }

  wait(ms: number): void {
    const untilMs = performance.now() + ms;
    while (!this.#receiveAll()) {
      const restMs = untilMs - performance.now();
      if (restMs <= 0) return;
      // Avoid a busy loop. The worker first posts a message, and then increments the shared counter. This thread may have
      // received the message between these two steps. The counter then differs from `#received`, so `Atomics.wait` on the
      // counter would return at once. In that case, sleep briefly instead.
      const isBeingCounted = Atomics.load(this.#counters, fromWorkerPlace) !== this.#received;
      if (isBeingCounted) Atomics.wait(this.#counters, endedPlace, 0, countedMs);
      else Atomics.wait(this.#counters, fromWorkerPlace, this.#received, restMs);
    }
  }

  /** Passes all queued messages from the worker to the `receive` callback. Returns false if there were none. */
  #receiveAll(): boolean {
    const before = this.#received;
    for (
      let next = receiveMessageOnPort(this.#port);
      next !== undefined;
      next = receiveMessageOnPort(this.#port)
    )
      this.#receiveMessage(next.message);
    return this.#received !== before;
  }

  end(msMax = endMsMax): boolean {
    this.post(endMessage);
    this.#isEnded = true;
    const outcome = Atomics.wait(this.#counters, endedPlace, 0, msMax);
    this.#port.close();
    // A worker that hangs must not keep the process alive.
    this.#worker.unref();
    void this.#worker.terminate();
    return outcome !== "timed-out";
  }

  #receiveMessage(message: unknown): void {
    this.#received++;
    if (this.#isEnded) return;
    if (isCrash(message)) throw new Error(message.crash);
    this.#receive(message);
  }
}

function startWorker(program: string, start: WorkerStart): Worker {
  try {
    return new Worker(program, { workerData: start, transferList: [start.port] });
  } catch (error) {
    start.port.close();
    const advice = "raise the limits of threads and memory for this user (ulimit -u, ulimit -v)";
    throw new KvraftError("IO_ERROR", `Cannot start a thread for the store: ${messageOf(error)}; ${advice}`);
  }
}

/** The entry point of a thread that `BunWorkers` has started: creates the service with `make` and runs it. */
export function serveWorker(make: MakeWorkerService): void {
  const { port, counters } = workerStart();
  // Only Linux has a priority for each thread. Other systems would lower that of the whole process.
  if (process.platform === "linux") lowerPriority(workerNice);
  new Server(port, new Int32Array(counters), make);
}

/** Returns whether this thread is a worker that BunWorkers has started. */
export function isWorker(): boolean {
  return (workerData as Partial<WorkerStart> | null | undefined)?.kind === workerKind;
}

function workerStart(): WorkerStart {
  assert(isWorker(), "a worker is started by BunWorkers");
  return workerData as WorkerStart;
}

class Server {
  readonly #port: MessagePort;
  readonly #counters: Int32Array<SharedArrayBuffer>;
  readonly #service: WorkerService;
  #isEnded = false;
  #uncollectedMs = 0;
  readonly #collector = new Collector(edenGC);

  constructor(port: MessagePort, counters: Int32Array<SharedArrayBuffer>, make: MakeWorkerService) {
    this.#port = port;
    this.#counters = counters;
    const env = {
      disk: new BunDisk(),
      tables: new SqliteTables(),
      monotonicMs: () => performance.now(),
      sleep: Bun.sleepSync,
    };
    this.#service = make(env, (message) => this.#send(message));
    port.on("message", (message: unknown) => this.#run(message));
  }

  #run(message: unknown): void {
    try {
      this.#receive(message);
      while (!this.#isEnded && this.#slice() !== "idle");
    } catch (error) {
      const crash = error instanceof Error ? (error.stack ?? error.message) : String(error);
      this.#send({ crash } satisfies Crash);
      this.#end();
    }
  }

  /**
   * Runs one time slice of background work, and then handles the messages that have arrived. Non-urgent work is throttled:
   * the thread sleeps for as long as it has worked, at most `restMsMax`. A new message wakes it early.
   */
  #slice(): WorkerPace {
    const beganMs = performance.now();
    const sent = Atomics.load(this.#counters, toWorkerPlace);
    const pace = this.#service.work();
    Atomics.add(this.#counters, slicesPlace, 1);
    const workedMs = performance.now() - beganMs;
    this.#collect(workedMs);
    if (pace === "gentle") Atomics.wait(this.#counters, toWorkerPlace, sent, Math.min(workedMs, restMsMax));
    let hasReceived = false;
    for (
      let next = receiveMessageOnPort(this.#port);
      next !== undefined;
      next = receiveMessageOnPort(this.#port)
    ) {
      hasReceived = true;
      this.#receive(next.message);
    }
    return hasReceived ? "busy" : pace;
  }

  /**
   * Runs a minor garbage collection after every `collectEveryMs` of work. I/O buffers lie outside the JavaScript heap, and
   * without this call hundreds of MB of unused buffers would pile up. A full collection each time would be too slow: it
   * takes several ms.
   */
  #collect(workedMs: number): void {
    this.#uncollectedMs += workedMs;
    if (this.#uncollectedMs < collectEveryMs) return;
    this.#uncollectedMs = 0;
    this.#collector.collect();
  }

  #receive(message: unknown): void {
    if (this.#isEnded) return;
    if (message === endMessage) {
      this.#service.end();
      this.#end();
    } else this.#service.receive(message);
  }

  #send(message: unknown): void {
    this.#port.postMessage(message);
    Atomics.add(this.#counters, fromWorkerPlace, 1);
    Atomics.notify(this.#counters, fromWorkerPlace);
  }

  #end(): void {
    this.#isEnded = true;
    Atomics.store(this.#counters, endedPlace, 1);
    Atomics.notify(this.#counters, endedPlace);
    this.#port.close();
  }
}

function isCrash(message: unknown): message is Crash {
  return typeof message === "object" && message !== null && "crash" in message;
}
