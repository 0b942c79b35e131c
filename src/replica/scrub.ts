import { defaultScrubEveryMs } from "../config/defaults.ts";
import { codeOf } from "../env/error-code.ts";
import { ColdRead } from "../lib/cold-read.ts";
import { UnreadableFile } from "../lib/corrupt-file.ts";
import { explanationOf, KvraftError, withoutAdvice } from "../lib/error.ts";
import type { ExaminationProgress } from "../lib/examination.ts";
import type { FileScrub } from "../lib/file-scrub.ts";
import type { UsedParts } from "./member-parts.ts";

interface Neighbours
  extends UsedParts<
    "env" | "clock" | "config" | "log" | "scope" | "identity" | "directory" | "store" | "persister"
  > {
  readonly handleCorruption: (error: KvraftError) => void;
}

interface Pass {
  readonly files: FileScrub[];
  readonly pauseMs: number;
  readonly total: number;
  /**
   * The bytes of the files that are fully checked (`doneBytes`), and those checked so far in the current file (`partBytes`).
   */
  doneBytes: number;
  partBytes: number;
  damage: KvraftError | undefined;
}

/**
 * The pauses between steps, in ms. A scheduled scrub then reads about 16 MB/s, and one that an operator asked for 100 MB/s.
 */
const pausesMs = { due: 8, asked: 1 };
/** The first pass begins within this time, so that a server that is restarted every night is checked too. */
const firstMsMax = 3_600_000;
/** A pass that has failed for another reason than corruption is tried again after this time. */
const retryMs = 60_000;

/** Reads all files of a running node in small steps, to find corruption while the other members still have sound copies. */
export class Scrub {
  /** The number of complete passes. */
  passes = 0;
  /** The first corruption found by the current pass, by the last complete pass, or by a read since then. */
  damage: KvraftError | undefined;
  readonly #replica: Neighbours;
  /** The time from the end of one pass to the next. 0 means that only a person starts one. */
  readonly #everyMs: number;
  #pass: Pass | undefined;
  #endedMs: number;
  #dueMs: number;

  constructor(replica: Neighbours) {
    this.#replica = replica;
    this.#endedMs = replica.clock.monotonicMs();
    this.#everyMs = replica.config.scrubEveryMs ?? defaultScrubEveryMs;
    // The members must not all scrub at the same time.
    const phase = Number.parseInt(replica.identity.nodeId.slice(-2), 16) / 256;
    this.#dueMs = this.#endedMs + (Math.min(this.#everyMs, firstMsMax) * (1 + phase)) / 2;
  }

  /** The time since the end of the last complete pass, or else since the start of the node. */
  get ageMs(): number {
    return this.#replica.clock.monotonicMs() - this.#endedMs;
  }

  /** Undefined between passes. */
  get progress(): ExaminationProgress | undefined {
    const pass = this.#pass;
    return pass && { done: Math.min(pass.total, pass.doneBytes + pass.partBytes), total: pass.total };
  }

  /** Called several times a second. */
  tick(): void {
    const { scope } = this.#replica;
    if (this.#everyMs > 0 && this.#pass === undefined && scope.clock.monotonicMs() >= this.#dueMs)
      this.begin("due");
  }

  /**
   * Starts a pass over all files. A running pass is dropped, because the files that it has checked may be corrupt by now.
   */
  begin(why: keyof typeof pausesMs): void {
    this.stop();
    const { env, directory, identity, persister, store } = this.#replica;
    const files = [
      directory.scrub(),
      ...persister.scrubs(env.disk, identity),
      ...store.scrubs(env),
    ].reverse();
    const total = files.reduce((sum, { bytes }) => sum + bytes, 0);
    this.#pass = { files, total, pauseMs: pausesMs[why], doneBytes: 0, partBytes: 0, damage: undefined };
    this.#later(this.#pass);
  }

  stop(): void {
    this.#pass?.files.at(-1)?.steps.return();
    this.#pass = undefined;
  }

  #later(pass: Pass): void {
    if (pass === this.#pass) this.#replica.scope.after(pass.pauseMs, () => this.#step(pass));
  }

  #step(pass: Pass): void {
    if (pass !== this.#pass) return;
    const file = pass.files.at(-1);
    if (file === undefined) return this.#end(pass);
    let step: IteratorResult<number | ColdRead, void>;
    try {
      step = file.isLive() ? file.steps.next() : file.steps.return();
    } catch (error) {
      if (!(error instanceof KvraftError)) throw error;
      this.#failed(pass, error);
      return this.#later(pass);
    }
    if (step.value instanceof ColdRead) return step.value.whenFetched(() => this.#step(pass));
    if (step.done === true) {
      pass.files.pop();
      pass.doneBytes += file.bytes;
    }
    pass.partBytes = step.done === true ? 0 : pass.partBytes + step.value;
    this.#later(pass);
  }

  #failed(pass: Pass, error: KvraftError): void {
    const { scope, log } = this.#replica;
    if (error.code === "IO_ERROR" && !(error instanceof UnreadableFile) && codeOf(error.cause) !== "EIO") {
      log("warn", `The scrub cannot go on, and begins anew in a minute: ${error.message}`);
      this.#dueMs = scope.clock.monotonicMs() + retryMs;
      return this.stop();
    }
    const damage = new KvraftError(
      "CORRUPTION",
      {
        problem: `The scrub has found corruption: ${withoutAdvice(error)}`,
        advice: explanationOf(error).advice,
      },
      {
        cause: error,
      },
    );
    this.#replica.handleCorruption(damage);
    this.damage = pass.damage ??= damage;
  }

  #end({ damage, total }: Pass): void {
    const { scope, log } = this.#replica;
    this.#pass = undefined;
    this.damage = damage;
    this.passes++;
    this.#endedMs = scope.clock.monotonicMs();
    this.#dueMs = this.#endedMs + this.#everyMs;
    if (damage === undefined) log("info", `the scrub has checked ${total} bytes, and found no corruption`);
  }
}
