import type { Disk } from "../../../src/env/disk/disk.ts";
import type { Tables } from "../../../src/env/tables/tables.ts";
import type { Workers, WorkerThread } from "../../../src/env/workers.ts";
import { Compactor } from "../../../src/leveldb/compaction/compactor.ts";
import { assert } from "../../../src/lib/assert.ts";

/** Each look at a worker's clock advances it by this much, so that a slice of work ends at its first look. */
const lookMs = 5;

/**
 * Workers in the thread of the test. `step` does one slice, and `settle` does all work. They work by themselves if the
 * test can run functions later.
 */
export class MemoryWorkers implements Workers {
  readonly #env: { readonly disk: Disk; readonly tables: Tables };
  readonly #later: ((run: () => void) => void) | undefined;
  readonly #threads: MemoryThread[] = [];

  constructor(env: { readonly disk: Disk; readonly tables: Tables }, later?: (run: () => void) => void) {
    this.#env = env;
    this.#later = later;
  }

  start(receive: (message: unknown) => void): WorkerThread {
    const thread = new MemoryThread(this.#env, receive, this.#later);
    this.#threads.push(thread);
    return thread;
  }

  /** Does one slice of work for each worker. Returns whether there was any work. */
  step(): boolean {
    let isBusy = false;
    for (const thread of this.#threads) if (thread.step()) isBusy = true;
    return isBusy;
  }

  /** Does slices of work, and holds their reports back. */
  workUnheard(slices: number): void {
    for (const thread of this.#threads) for (let left = slices; left > 0; left--) thread.work();
  }

  /** Counts a slice for each worker, as if each had ended a slice of something long. */
  seemToWork(): void {
    for (const thread of this.#threads) thread.slices++;
  }

  /** Works until there is nothing more to do. */
  settle(): void {
    while (this.step());
  }
}

/** Copies plain data as `structuredClone` does, but several times faster. */
function copyOf(value: unknown): unknown {
  assert(typeof value !== "function", "a message contains no function");
  if (typeof value !== "object" || value === null) return value;
  if (value instanceof Uint8Array) return new Uint8Array(value);
  if (Array.isArray(value)) return value.map(copyOf);
  assert(value.constructor === Object, "a message contains only plain data");
  const copy: Record<string, unknown> = { ...value };
  for (const name in copy) copy[name] = copyOf(copy[name]);
  return copy;
}

class MemoryThread implements WorkerThread {
  readonly #service: Compactor;
  readonly #receive: (message: unknown) => void;
  readonly #later: ((run: () => void) => void) | undefined;
  /** Messages to the worker and from the worker that were not received yet. */
  readonly #inbox: unknown[] = [];
  readonly #outbox: unknown[] = [];
  slices = 0;
  #nowMs = 0;
  #isScheduled = false;
  #isEnded = false;

  constructor(
    env: { readonly disk: Disk; readonly tables: Tables },
    receive: (message: unknown) => void,
    later: ((run: () => void) => void) | undefined,
  ) {
    this.#receive = receive;
    this.#later = later;
    const clock = { ...env, monotonicMs: () => (this.#nowMs += lookMs), sleep: () => {} };
    // Copies the message, as real threads do.
    this.#service = new Compactor(clock, (report) => this.#outbox.push(copyOf(report)));
  }

  post(message: unknown): void {
    assert(!this.#isEnded, "a worker that was ended is told nothing");
    this.#inbox.push(message);
    this.#schedule();
  }

  wait(): void {
    while (this.#outbox.length === 0 && this.work());
    this.#deliver();
  }

  end(): boolean {
    for (const message of this.#inbox.splice(0)) this.#service.receive(message);
    this.#service.end();
    this.#isEnded = true;
    return true;
  }

  /** Returns whether there was any work. */
  step(): boolean {
    if (this.#isEnded) return false;
    const isBusy = this.work();
    const isTold = this.#outbox.length > 0;
    this.#deliver();
    return isBusy || isTold;
  }

  work(): boolean {
    const messages = this.#inbox.splice(0);
    for (const message of messages) this.#service.receive(message);
    this.slices++;
    return this.#service.work() !== "idle" || messages.length > 0;
  }

  #deliver(): void {
    for (const message of this.#outbox.splice(0)) if (!this.#isEnded) this.#receive(message);
  }

  #schedule(): void {
    if (this.#later === undefined || this.#isScheduled) return;
    this.#isScheduled = true;
    this.#later(() => {
      this.#isScheduled = false;
      if (this.step()) this.#schedule();
    });
  }
}
