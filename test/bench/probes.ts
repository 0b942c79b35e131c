import { existsSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { temporaryFolder } from "../e2e/processes.ts";
import { until } from "../e2e/wait.ts";

interface Answers {
  stops: number;
  stacks: string[][];
}

/** Measures inside of other processes, with probe.js. */
export class Probes<Kind extends keyof Answers> {
  readonly #folder = temporaryFolder();
  /** Put these words before the command of a process. */
  readonly wrapper: readonly string[];

  constructor(kind: Kind) {
    const preload = `BUN_OPTIONS=--preload=${join(import.meta.dir, "probe.js")}`;
    this.wrapper = ["env", preload, `PROBE=${kind}`, `PROBE_FOLDER=${this.#folder}`];
  }

  /** Returns what each process has measured since the last call. */
  take(pids: readonly number[]): Promise<Answers[Kind][]> {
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
