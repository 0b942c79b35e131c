import type { Clock, Timer } from "../../env/clock.ts";
import { Backoff } from "../../env/tasks/backoff.ts";

/** The command normally runs once changes pause for --settle. If they never pause, it runs after this many such periods. */
const settlesMax = 10;
const [retryMsMin, retryMsMax] = [1_000, 60_000];

/**
 * Decides when the command of `watch --on-change` runs: at once the first time, then after each burst of changes, and never
 * twice at once. A run that fails is repeated, because otherwise an outage during the run would lose the last change.
 */
export class ChangeRuns {
  readonly #clock: Clock;
  readonly #settleMs: number;
  readonly #run: () => Promise<boolean>;
  /** The times of the first and the last change since the command was last started. Undefined if there is none. */
  #burst: { readonly firstMs: number; readonly lastMs: number } | undefined;
  #state: "new" | "idle" | "running" | "stopped" = "new";
  readonly #backoff = new Backoff(retryMsMin, retryMsMax);
  /** 0 unless the last run has failed. */
  #retryMs = 0;
  #timer: Timer | undefined;

  /** `run` resolves with whether it has succeeded. */
  constructor(clock: Clock, settleMs: number, run: () => Promise<boolean>) {
    this.#clock = clock;
    this.#settleMs = settleMs;
    this.#run = run;
  }

  changed(): void {
    const nowMs = this.#clock.monotonicMs();
    this.#burst = { firstMs: this.#burst?.firstMs ?? nowMs, lastMs: nowMs };
    if (this.#state === "new") void this.#start();
    else if (this.#state === "idle") this.#schedule();
  }

  stop(): void {
    this.#state = "stopped";
    this.#timer?.cancel();
  }

  #schedule(): void {
    this.#timer?.cancel();
    const burst = this.#burst;
    if (burst === undefined && this.#retryMs === 0) return;
    const dueMs =
      burst && Math.min(burst.lastMs + this.#settleMs, burst.firstMs + settlesMax * this.#settleMs);
    const waitMs = dueMs === undefined ? this.#retryMs : dueMs - this.#clock.monotonicMs();
    if (waitMs <= 0) void this.#start();
    else this.#timer = this.#clock.after(waitMs, () => void this.#start());
  }

  async #start(): Promise<void> {
    this.#state = "running";
    this.#burst = undefined;
    const hasSucceeded = await this.#run();
    if (this.#state !== "running") return;
    this.#state = "idle";
    if (hasSucceeded) this.#backoff.reset();
    this.#retryMs = hasSucceeded ? 0 : this.#backoff.next();
    this.#schedule();
  }
}
