import type { Clock } from "../../env/clock.ts";
import { Backoff } from "../../env/tasks/backoff.ts";
import { messageOf } from "../../lib/error.ts";

const pauseMsMin = 2_000;

/** One kind of the backup member's work, which the member's loop starts when it is due. A job backs off after a failure. */
export class BackupMemberJob {
  /** Why the last run failed. */
  problem: string | undefined;
  /** No run begins before this monotonic time. */
  notBeforeMs = 0;
  readonly #clock: Clock;
  readonly #backoff: Backoff;
  readonly #failed: (problem: string, pauseMs: number) => void;
  #running: Promise<void> | undefined;

  constructor(clock: Clock, pauseMsMax: number, failed: (problem: string, pauseMs: number) => void) {
    this.#clock = clock;
    this.#backoff = new Backoff(pauseMsMin, pauseMsMax);
    this.#failed = failed;
  }

  get isRunning(): boolean {
    return this.#running !== undefined;
  }

  /** Starts a run, unless a run is in progress or `notBeforeMs` has not come yet. */
  start(work: () => Promise<void>): void {
    if (this.#clock.monotonicMs() >= this.notBeforeMs) void this.run(work);
  }

  /** Starts a run unless a run is in progress, and resolves when the new or the existing run ends. Never rejects. */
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
    if (problem === undefined) return this.#backoff.reset();
    const pauseMs = this.#backoff.next();
    this.notBeforeMs = this.#clock.monotonicMs() + pauseMs;
    this.#failed(problem, pauseMs);
  }
}
