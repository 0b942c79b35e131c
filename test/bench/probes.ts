import { existsSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { temporaryFolder } from "../e2e/processes.ts";
import { until } from "../e2e/wait.ts";

/** Measures the longest stop of the event loop in other processes, with probe.js. */
export class Probes {
  readonly #folder = temporaryFolder();
  /** Put these words before the command of a process. */
  readonly wrapper: readonly string[];

  constructor() {
    const preload = `BUN_OPTIONS=--preload=${join(import.meta.dir, "probe.js")}`;
    this.wrapper = ["env", preload, `PROBE_FOLDER=${this.#folder}`];
  }

  /** Returns what each process has measured since the last call. */
  take(pids: readonly number[]): Promise<number[]> {
    return Promise.all(
      pids.map(async (pid) => {
        const path = join(this.#folder, `${pid}`);
        rmSync(path, { force: true });
        process.kill(pid, "SIGUSR2");
        await until(`an answer of process ${pid}`, () => existsSync(path), 60_000);
        return JSON.parse(readFileSync(path, "utf8"));
      }),
    );
  }
}
