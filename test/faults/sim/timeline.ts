import { drainMicrotasks } from "bun:jsc";
import type { SimProcess } from "./sim-process.ts";

/** An event at a moment of virtual time. `cancel` may be called at any time, and more than once. */
export interface SimEvent {
  atMs: number;
  readonly order: number;
  readonly owner: SimProcess | undefined;
  run: (() => void) | undefined;
  cancel(): void;
}

/**
 * Virtual time: a queue of events, ordered by their times, and by their creation for equal times. No code runs outside
 * of events, so one seed gives one history. An event of a dead process never runs. An event of a busy or paused process
 * waits, and keeps its place in the order.
 */
export class Timeline {
  #nowMs = 0;
  #order = 0;
  #running: SimProcess | undefined;
  /** A binary heap with the next event first. */
  readonly #heap: Event[] = [];

  get nowMs(): number {
    return this.#nowMs;
  }

  /** Returns a number that grows with every call and every event. It shows the order of events within one moment. */
  stamp(): number {
    return ++this.#order;
  }

  /**
   * Calls `run` once at `atMs`, or at once if that moment has passed. `owner` is the process of the event, if there is
   * one.
   */
  at(atMs: number, owner: SimProcess | undefined, run: () => void): SimEvent {
    const event = new Event(Math.max(atMs, this.#nowMs), ++this.#order, owner, run);
    this.#push(event);
    return event;
  }

  after(ms: number, owner: SimProcess | undefined, run: () => void): SimEvent {
    return this.at(this.#nowMs + ms, owner, run);
  }

  /** The process whose event runs now. */
  get running(): SimProcess | undefined {
    return this.#running;
  }

  /** The time of the next event. Infinity when there is none. */
  get nextMs(): number {
    return this.#heap[0]?.atMs ?? Number.POSITIVE_INFINITY;
  }

  /** Runs the next event, and all promises that settle because of it. Returns false when there is no event. */
  runNext(): boolean {
    for (let event = this.#heap[0]; event !== undefined; event = this.#heap[0]) {
      const { owner, run } = event;
      if (run === undefined || owner?.isAlive === false) {
        this.#removeFirst();
        continue;
      }
      if (owner !== undefined && owner.busyUntilMs > event.atMs) {
        event.atMs = owner.busyUntilMs;
        this.#replaceFirst(event);
        continue;
      }
      this.#removeFirst();
      this.#nowMs = event.atMs;
      event.run = undefined;
      this.#running = owner;
      run();
      drainMicrotasks();
      this.#running = undefined;
      return true;
    }
    return false;
  }

  #push(event: Event): void {
    const heap = this.#heap;
    let at = heap.push(event) - 1;
    while (at > 0) {
      const parent = (at - 1) >> 1;
      if (!isBefore(event, heap[parent]!)) break;
      heap[at] = heap[parent]!;
      at = parent;
    }
    heap[at] = event;
  }

  #removeFirst(): void {
    const last = this.#heap.pop()!;
    if (this.#heap.length > 0) this.#replaceFirst(last);
  }

  /** Puts the event at the top of the heap, and lets it sink to its place. */
  #replaceFirst(event: Event): void {
    const heap = this.#heap;
    let at = 0;
    for (;;) {
      let child = 2 * at + 1;
      if (child >= heap.length) break;
      if (child + 1 < heap.length && isBefore(heap[child + 1]!, heap[child]!)) child++;
      if (!isBefore(heap[child]!, event)) break;
      heap[at] = heap[child]!;
      at = child;
    }
    heap[at] = event;
  }
}

class Event implements SimEvent {
  atMs: number;
  readonly order: number;
  readonly owner: SimProcess | undefined;
  run: (() => void) | undefined;

  constructor(atMs: number, order: number, owner: SimProcess | undefined, run: () => void) {
    this.atMs = atMs;
    this.order = order;
    this.owner = owner;
    this.run = run;
  }

  cancel(): void {
    this.run = undefined;
  }
}

function isBefore(a: Event, b: Event): boolean {
  return a.atMs < b.atMs || (a.atMs === b.atMs && a.order < b.order);
}
