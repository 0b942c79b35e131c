import { existsSync } from "node:fs";
import type { WatchEvent } from "../../client/kv-client.ts";
import { emptyBytes, toUtf8 } from "../../lib/bytes.ts";
import { cannotStart, notFound } from "../cannot-start.ts";
import type { Encoding, Output } from "../context.ts";
import { exitStatus } from "../exit-status.ts";
import { encodeText } from "../output.ts";
import { showBytes } from "../prompt/quoting.ts";

/** When the watch ends, a running command gets SIGTERM, and SIGKILL after this many milliseconds. */
const graceMs = 2_000;

/** The command of `watch --exec`. It writes to the stdout and stderr of kvraft. */
export class EventProgram {
  readonly #words: readonly string[];
  readonly #stderr: Output;
  readonly #encoding: Encoding;
  #child: Bun.Subprocess | undefined;
  #isStopped = false;

  constructor(words: readonly string[], stderr: Output, encoding: Encoding) {
    this.#words = words;
    this.#stderr = stderr;
    this.#encoding = encoding;
  }

  /** Returns an exit status when the program does not exist. The first event may come days after a mistyped name. */
  check(): number | undefined {
    const name = this.#words[0]!;
    const exists = name.includes("/") ? existsSync(name) : Bun.which(name) !== null;
    return exists ? undefined : notFound(this.#stderr, name);
  }

  /** Runs the command for an event, and waits for its end. Returns an exit status when the watch must end. */
  async run({ type, revision, key, record }: WatchEvent): Promise<number | undefined> {
    if (this.#isStopped) return exitStatus.done;
    const [name, encoding] = [this.#words[0]!, this.#encoding];
    const value = record?.value ?? emptyBytes;
    // A variable cannot hold all bytes. So the key has the same form as in the printed line.
    const shownKey = encoding === "bytes" ? showBytes(key) : encodeText(key, encoding);
    try {
      this.#child = Bun.spawn([...this.#words], {
        stdio: [encoding === "bytes" ? value : toUtf8(encodeText(value, encoding)), "inherit", "inherit"],
        env: { ...process.env, KVRAFT_KEY: shownKey, KVRAFT_TYPE: type, KVRAFT_REVISION: `${revision}` },
      });
    } catch (error) {
      return cannotStart(this.#stderr, name, error);
    }
    const status = await this.#child.exited;
    if (this.#isStopped) return exitStatus.done;
    if (status !== 0)
      this.#stderr.write(
        `kvraft: ${JSON.stringify(name)} ended with status ${status} for revision ${revision}\n`,
      );
    return undefined;
  }

  /** Ends a running command, and starts no further one. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    const timer = setTimeout(() => this.#child?.kill("SIGKILL"), graceMs);
    this.#child?.kill("SIGTERM");
    await this.#child?.exited;
    clearTimeout(timer);
  }
}
