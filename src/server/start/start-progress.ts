import type { Clock } from "../../env/clock.ts";
import type { ExaminationProgress } from "../../lib/examination.ts";

/** Signals, probes and the messages to systemd need turns of the event loop. */
const turnMs = 50;
const progressEveryMs = 5_000;

/** Long work before the start of a server. It logs how far it has got, and ends when the signal says so. */
export class StartProgress {
  readonly #clock: Clock;
  readonly #log: (line: string) => void;
  readonly #signal: AbortSignal | undefined;
  #dueMs = 0;

  constructor(clock: Clock, log: (line: string) => void, signal: AbortSignal | undefined) {
    this.#clock = clock;
    this.#log = log;
    this.#signal = signal;
  }

  tell(stage: string, { done, total }: ExaminationProgress): void {
    this.#signal?.throwIfAborted();
    if (this.#clock.monotonicMs() < this.#dueMs) return;
    this.#dueMs = this.#clock.monotonicMs() + progressEveryMs;
    this.#log(`${stage}, ${Math.floor((100 * done) / Math.max(1, done, total))} %`);
  }

  async inTurns<Result>(stage: string, steps: Generator<ExaminationProgress, Result>): Promise<Result> {
    using own = steps;
    for (let turnEndsMs = 0; ; ) {
      const step = own.next();
      if (step.done) return step.value;
      if (this.#clock.monotonicMs() < turnEndsMs) continue;
      await new Promise<void>((resume) => this.#clock.soon(resume));
      this.tell(stage, step.value);
      turnEndsMs = this.#clock.monotonicMs() + turnMs;
    }
  }
}
