/** Keeps the restore test from taking memory that the server needs. */
import type { Clock } from "../../env/clock.ts";
import type { Env } from "../../env/env.ts";
import { Task } from "../../env/tasks/scope.ts";
import { roundedSize } from "../../lib/text.ts";
import type { TestResult } from "./restore-test.ts";

/** A test begins only with this much free memory, and is ended when less than `endBytes` are left. */
const [beginBytes, endBytes] = [80 * 1024 * 1024, 32 * 1024 * 1024];
const measureEveryMs = 100;
/** A shortage often passes with the request that has caused it, so only this many in a row are reported. */
const shortagesMax = 3;

export class TestMemory {
  readonly #clock: Clock;
  readonly #memory: Env["memory"];
  #shortages = 0;

  constructor(clock: Clock, memory: Env["memory"]) {
    this.#clock = clock;
    this.#memory = memory;
  }

  /** Runs `test` while enough memory is free, and calls `stop` to end it early. `test` must not reject. */
  async run(test: () => Promise<TestResult>, stop: () => void): Promise<TestResult> {
    let problem = this.#shortageOf(beginBytes);
    if (problem === undefined) {
      const measure = (): number => {
        problem ??= this.#shortageOf(endBytes);
        if (problem !== undefined) stop();
        return measureEveryMs;
      };
      const task = this.#memory && new Task(this.#clock, measure).start(measureEveryMs);
      const result = await test().finally(() => task?.cancel());
      if (problem === undefined || result.outcome === "passed" || result.outcome === "failed") {
        this.#shortages = 0;
        return result;
      }
    }
    if (++this.#shortages < shortagesMax) return { outcome: "postponed", problem };
    this.#shortages = 0;
    return { outcome: "skipped", problem };
  }

  #shortageOf(wantedBytes: number): string | undefined {
    if (this.#memory === undefined) return undefined;
    const [usedBytes, limitBytes] = [this.#memory.usedBytes(), this.#memory.limitBytes()];
    if (limitBytes - usedBytes >= wantedBytes) return undefined;
    return (
      `the server and its helper processes use ${roundedSize(usedBytes)} of ${roundedSize(limitBytes)} of memory, ` +
      `and the test needs ${roundedSize(wantedBytes)} to be free; give the server more memory`
    );
  }
}
