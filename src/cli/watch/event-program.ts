import { existsSync } from "node:fs";
import type { WatchEvent } from "../../client/kv-client.ts";
import { formatDuration } from "../../config/units.ts";
import type { Clock } from "../../env/clock.ts";
import { codeOf } from "../../env/error-code.ts";
import { type Bytes, emptyBytes, toUtf8 } from "../../lib/bytes.ts";
import type { Encoding, Output } from "../context.ts";
import { exitStatus } from "../exit-status.ts";
import { cannotStart, notFound } from "../output/cannot-start.ts";
import { encodeText } from "../output/output.ts";
import { showBytes } from "../output/quoting.ts";
import { ProcessTree } from "../process-tree.ts";

/** When the watch stops, the processes of a running program get SIGTERM, and SIGKILL after this many milliseconds. */
const graceMs = 2_000;
const slowRunMs = 30_000;

/** How a run has ended. A number is the status with which kvraft should exit: the program cannot start, or was stopped. */
type RunResult = "succeeded" | "failed" | number;

/** Runs the program of `watch --exec` or `watch --on-change`. The program inherits kvraft's stdout and stderr. */
export class EventProgram {
  readonly #words: readonly string[];
  readonly #stderr: Output;
  readonly #encoding: Encoding;
  readonly #clock: Clock;
  readonly #runTimeoutMs: number | undefined;
  #running: ProcessTree | undefined;
  #isStopped = false;

  constructor(
    words: readonly string[],
    stderr: Output,
    encoding: Encoding,
    clock: Clock,
    runTimeoutMs?: number,
  ) {
    this.#words = words;
    this.#stderr = stderr;
    this.#encoding = encoding;
    this.#clock = clock;
    this.#runTimeoutMs = runTimeoutMs;
  }

  /**
   * Returns undefined if the program exists. Otherwise prints an error and returns exit status 127. This reveals a typo
   * before the first event arrives.
   */
  check(): number | undefined {
    const name = this.#words[0]!;
    const exists = name.includes("/") ? existsSync(name) : Bun.which(name) !== null;
    return exists ? undefined : notFound(this.#stderr, name);
  }

  /** Runs the program for one event and waits until it exits. */
  async runForEvent({ type, revision, key, record }: WatchEvent): Promise<RunResult> {
    const [name, encoding] = [this.#words[0]!, this.#encoding];
    const value = record?.value ?? emptyBytes;
    // An environment variable cannot hold arbitrary bytes, so KVRAFT_KEY is escaped or encoded as in the output of
    // `watch`.
    const shownKey = encoding === "bytes" ? showBytes(key) : encodeText(key, encoding);
    const stdin = encoding === "bytes" ? value : toUtf8(encodeText(value, encoding));
    try {
      return await this.#run(revision, { KVRAFT_KEY: shownKey, KVRAFT_TYPE: type }, stdin);
    } catch (error) {
      if (codeOf(error) !== "E2BIG") return cannotStart(this.#stderr, name, error);
      const why = `the key has ${key.length} bytes, which do not fit into KVRAFT_KEY`;
      this.#tell(`did not run for revision ${revision}: ${why}`);
      return "failed";
    }
  }

  /** Runs the program for all changes up to a revision, and waits until it exits. */
  runForRevision(revision: number): Promise<RunResult> {
    return this.#run(revision, {}, "ignore").catch((error: unknown) =>
      cannotStart(this.#stderr, this.#words[0]!, error),
    );
  }

  /** Stops the program, if it is running, with all that it has started. Later runs start nothing. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#running?.stop(graceMs);
  }

  /** Rejects with the error of the system if the program cannot start. */
  async #run(
    revision: number,
    variables: Record<string, string>,
    stdin: Bytes | "ignore",
  ): Promise<RunResult> {
    if (this.#isStopped) return exitStatus.done;
    this.#running = new ProcessTree(
      this.#words,
      { ...variables, KVRAFT_REVISION: `${revision}` },
      stdin,
      "shared",
    );
    const status = await this.#statusOf(this.#running, revision);
    // After a signal, `stop` may follow: Ctrl-C reaches the program and kvraft at the same time.
    if (this.#running.child.signalCode === null) this.#running = undefined;
    if (this.#isStopped) return exitStatus.done;
    if (status === 0) return "succeeded";
    if (status !== undefined) this.#tell(`ended with status ${status} for revision ${revision}`);
    return "failed";
  }

  /** Returns undefined if the run took too long. Then all its processes have ended, so the next run is alone. */
  async #statusOf(run: ProcessTree, revision: number): Promise<number | undefined> {
    const timeoutMs = this.#runTimeoutMs;
    const hasRun = (ms: number): string => `has run for ${formatDuration(ms)} for revision ${revision}`;
    let stopped: Promise<void> | undefined;
    const warning = this.#clock.after(slowRunMs, () => {
      const way = timeoutMs === undefined ? "; --run-timeout ends such a run" : "";
      if (stopped === undefined) this.#tell(`${hasRun(slowRunMs)}, and later changes wait for it${way}`);
    });
    const end = (ms: number): void => {
      this.#tell(`${hasRun(ms)}, and is stopped by --run-timeout`);
      stopped = run.stop(graceMs);
    };
    const limit = timeoutMs === undefined ? undefined : this.#clock.after(timeoutMs, () => end(timeoutMs));
    const status = await run.child.exited;
    warning.cancel();
    limit?.cancel();
    return stopped === undefined ? status : stopped.then(() => undefined);
  }

  #tell(text: string): void {
    this.#stderr.write(`kvraft: ${JSON.stringify(this.#words[0])} ${text}\n`);
  }
}
