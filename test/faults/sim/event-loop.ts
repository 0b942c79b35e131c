import { assert } from "../../../src/lib/assert.ts";
import { PowerCut } from "./sim-disk.ts";
import type { Timeline } from "./timeline.ts";

/** A run with more events than this has an endless loop. */
const eventsMax = 5_000_000;

/** Lets virtual time pass, for a given time or until a condition holds. */
export class EventLoop {
  events = 0;
  readonly #timeline: Timeline;
  readonly #describe: () => string;
  /** The error that a callback threw. It ends the run. */
  #fault: Error | undefined;

  /** `describe` returns the state of all machines, for the error when a condition does not come true. */
  constructor(timeline: Timeline, describe: () => string) {
    this.#timeline = timeline;
    this.#describe = describe;
  }

  /** Ends the run after the present event. */
  fail(reason: string): void {
    this.#fault ??= new Error(reason);
  }

  runFor(ms: number, goesOn = (): boolean => true): void {
    const untilMs = this.#timeline.nowMs + ms;
    while (goesOn() && this.#timeline.nextMs <= untilMs && this.#runNext());
  }

  /** Throws when the condition does not hold within `msMax`. */
  until(what: string, msMax: number, condition: () => boolean): void {
    const limitMs = this.#timeline.nowMs + msMax;
    while (!condition()) {
      if (this.#timeline.nowMs > limitMs)
        assert(false, `${what}, within ${msMax} ms of virtual time; ${this.#describe()}`);
      assert(this.#runNext(), "time goes on");
    }
  }

  #runNext(): boolean {
    assert(++this.events <= eventsMax, `a run has fewer than ${eventsMax} events`);
    const hasRun = this.#runOne();
    if (this.#fault !== undefined) throw this.#fault;
    return hasRun;
  }

  /** Runs one event. A power cut in the middle of an event ends that event. */
  #runOne(): boolean {
    try {
      return this.#timeline.runNext();
    } catch (error) {
      if (!(error instanceof PowerCut)) throw error;
      return true;
    }
  }
}
