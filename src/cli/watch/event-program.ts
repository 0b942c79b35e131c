import { existsSync } from "node:fs";
import type { WatchEvent } from "../../client/kv-client.ts";
import { codeOf } from "../../env/error-code.ts";
import { type Bytes, emptyBytes, toUtf8 } from "../../lib/bytes.ts";
import { cannotStart, notFound } from "../cannot-start.ts";
import type { Encoding, Output } from "../context.ts";
import { exitStatus } from "../exit-status.ts";
import { encodeText } from "../output/output.ts";
import { ProcessTree } from "../process-tree.ts";
import { showBytes } from "../prompt/quoting.ts";

/** When the watch stops, the processes of a running program get SIGTERM, and SIGKILL after this many milliseconds. */
const graceMs = 2_000;

/** How a run has ended. A number is the status with which kvraft should exit: the program cannot start, or was stopped. */
type RunResult = "succeeded" | "failed" | number;

/** Runs the program of `watch --exec` or `watch --on-change`. The program inherits kvraft's stdout and stderr. */
export class EventProgram {
  readonly #words: readonly string[];
  readonly #stderr: Output;
  readonly #encoding: Encoding;
  #running: ProcessTree | undefined;
  #isStopped = false;

  constructor(words: readonly string[], stderr: Output, encoding: Encoding) {
    this.#words = words;
    this.#stderr = stderr;
    this.#encoding = encoding;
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
      this.#stderr.write(`kvraft: ${JSON.stringify(name)} did not run for revision ${revision}: ${why}\n`);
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
    const status = await this.#running.child.exited;
    // After a signal, `stop` may follow: Ctrl-C reaches the program and kvraft at the same time.
    if (this.#running.child.signalCode === null) this.#running = undefined;
    if (this.#isStopped) return exitStatus.done;
    if (status === 0) return "succeeded";
    this.#stderr.write(
      `kvraft: ${JSON.stringify(this.#words[0])} ended with status ${status} for revision ${revision}\n`,
    );
    return "failed";
  }
}
