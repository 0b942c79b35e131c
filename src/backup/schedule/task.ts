import type { Clock } from "../../env/clock.ts";
import { messageOf } from "../../lib/error.ts";

const pauseMsMin = 2_000;

/** Work that runs again and again, one run at a time. After a failure it pauses, each time twice as long. */
export class Task {
  /** Why the last run failed. */
  problem: string | undefined;
  /** No run begins before this monotonic time. */
  notBeforeMs = 0;
  readonly #clock: Clock;
  readonly #pauseMsMax: number;
  readonly #failed: (problem: string, pauseMs: number) => void;
  #pauseMs = 0;
  #running: Promise<void> | undefined;

  constructor(clock: Clock, pauseMsMax: number, failed: (problem: string, pauseMs: number) => void) {
    this.#clock = clock;
    this.#pauseMsMax = pauseMsMax;
    this.#failed = failed;
  }

  get isRunning(): boolean {
    return this.#running !== undefined;
  }

  /** Begins a run, unless one lasts or it is too early. */
  start(work: () => Promise<void>): void {
    if (this.#clock.monotonicMs() >= this.notBeforeMs) void this.run(work);
  }

  /** Begins a run unless one lasts, and resolves at the end of either. It never rejects. */
  run(work: () => Promise<void>): Promise<void> {
    this.#running ??= work().then(
      () => this.#ended(undefined),
      (error: unknown) => this.#ended(messageOf(error)),
    );
    return this.#running;
  }

  #ended(problem: string | undefined): void {
    this.#running = undefined;
    this.problem = problem;
    this.#pauseMs = problem === undefined ? 0 : Math.min(this.#pauseMsMax, 2 * this.#pauseMs || pauseMsMin);
    if (problem === undefined) return;
    this.notBeforeMs = this.#clock.monotonicMs() + this.#pauseMs;
    this.#failed(problem, this.#pauseMs);
  }
}
