import type { Clock } from "../../env/clock.ts";
import { Backoff } from "../../env/tasks/backoff.ts";
import { Scope, Task } from "../../env/tasks/scope.ts";

/** The command normally runs once changes pause for --settle. If they never pause, it runs after this many such periods. */
const settlesMax = 10;
const [retryMsMin, retryMsMax] = [1_000, 60_000];

/**
 * Decides when the command of `watch --on-change` runs: at once the first time, then after each burst of changes, and never
 * twice at once. A run that fails is repeated, because otherwise an outage during the run would lose the last change.
 */
export class ChangeRuns {
  readonly #scope: Scope;
  readonly #settleMs: number;
  readonly #runs: Task;
  /** The times of the first and the last change since the command was last started. Undefined if there is none. */
  #burst: { readonly firstMs: number; readonly lastMs: number } | undefined;
  #state: "new" | "idle" | "running" = "new";

  /** `run` resolves with whether it has succeeded. */
  constructor(clock: Clock, settleMs: number, run: () => Promise<boolean>) {
    this.#scope = new Scope(clock);
    this.#settleMs = settleMs;
    const backoff = new Backoff(retryMsMin, retryMsMax);
    this.#runs = new Task(this.#scope, async () => {
      [this.#state, this.#burst] = ["running", undefined];
      const retryMs = (await run()) ? void backoff.reset() : backoff.next();
      this.#state = "idle";
      return this.#untilSettledMs() ?? retryMs;
    });
  }

  changed(): void {
    const nowMs = this.#scope.clock.monotonicMs();
    this.#burst = { firstMs: this.#burst?.firstMs ?? nowMs, lastMs: nowMs };
    if (this.#state === "new") this.#runs.run();
    else if (this.#state === "idle") this.#runs.restart(this.#untilSettledMs()!);
  }

  stop(): void {
    this.#scope.close();
  }

  #untilSettledMs(): number | undefined {
    if (this.#burst === undefined) return undefined;
    const { firstMs, lastMs } = this.#burst;
    const dueMs = Math.min(lastMs + this.#settleMs, firstMs + settlesMax * this.#settleMs);
    return Math.max(0, dueMs - this.#scope.clock.monotonicMs());
  }
}
