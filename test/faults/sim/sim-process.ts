import type { Clock, Timer } from "../../../src/env/clock.ts";
import type { Timeline } from "./timeline.ts";

/** The moment of virtual time 0, in ms since 1970. */
export const epochMs = 1_700_000_000_000;

export interface SimProcessOptions {
  readonly name: string;
  /** The rate of the process's clock, as a multiple of virtual time. [1] */
  readonly clockRate?: number;
  /** The error of the wall clock, in ms. [0] */
  readonly skewMs?: number;
  /** Whether this is a thread of another process. [false] */
  readonly isThread?: boolean;
  /** How long it takes to read the clock, in ms. So work with a time limit comes to an end. [0.02] */
  readonly lookMs?: number;
}

/**
 * One process, from its start to its death. Work takes time: each reading of the clock, and each sync. While the
 * process is busy or paused (by SIGSTOP, or a virtual machine that stands still), its events wait, and its clock goes
 * on.
 */
export class SimProcess implements Clock {
  readonly name: string;
  #busyUntilMs = 0;
  /** The present error of the wall clock, in ms. */
  skewMs: number;
  #isAlive = true;
  /** Whether this is a thread beside the event loop of a process. */
  readonly isThread: boolean;
  readonly #threads: SimProcess[] = [];
  readonly #timeline: Timeline;
  readonly #rate: number;
  readonly #lookMs: number;
  readonly #bornMs: number;

  constructor(timeline: Timeline, options: SimProcessOptions) {
    this.#timeline = timeline;
    this.name = options.name;
    this.isThread = options.isThread ?? false;
    this.skewMs = options.skewMs ?? 0;
    this.#rate = options.clockRate ?? 1;
    this.#lookMs = options.lookMs ?? 0.02;
    this.#bornMs = timeline.nowMs;
  }

  /**
   * No event of the process happens before this moment. The moment never becomes earlier, so waiting events keep their
   * order.
   */
  get busyUntilMs(): number {
    return this.#busyUntilMs;
  }

  get isAlive(): boolean {
    return this.#isAlive;
  }

  /**
   * The process's own moment of virtual time. It is ahead of the timeline by the work that the process has done in the
   * present event.
   */
  get nowMs(): number {
    return Math.max(this.#timeline.nowMs, this.#busyUntilMs);
  }

  /** The process works, or stands still, for this time. */
  spend(ms: number): void {
    this.#busyUntilMs = this.nowMs + ms;
  }

  /** Pauses the process with all its threads. */
  pause(ms: number): void {
    for (const one of [this, ...this.#threads]) one.spend(ms);
  }

  /** Pauses this process until the other one has reached the same moment. */
  waitFor(other: SimProcess): void {
    this.#busyUntilMs = Math.max(this.#busyUntilMs, other.nowMs);
  }

  /** Returns another thread of this process. It works independently, and dies with the process. */
  thread(name: string): SimProcess {
    const thread = new SimProcess(this.#timeline, {
      name: `${this.name} ${name}`,
      clockRate: this.#rate,
      lookMs: this.#lookMs,
      isThread: true,
    });
    this.#threads.push(thread);
    return thread;
  }

  die(): void {
    this.#isAlive = false;
    for (const thread of this.#threads) thread.die();
  }

  monotonicMs(): number {
    this.spend(this.#lookMs);
    return (this.nowMs - this.#bornMs) * this.#rate;
  }

  wallMs(): number {
    return epochMs + Math.floor(this.nowMs) + this.skewMs;
  }

  after(ms: number, run: () => void): Timer {
    return this.#timeline.at(this.nowMs + ms / this.#rate, this, run);
  }

  soon(run: () => void): void {
    this.#timeline.at(this.nowMs, this, run);
  }
}
