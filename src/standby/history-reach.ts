import type { History } from "../config/config.ts";
import type { StateReader } from "../kv/state-reader.ts";

interface Sample {
  readonly atMs: number;
  readonly revision: number;
  readonly bytes: number;
}

/** The write rate is measured over the last one to two intervals of this length. */
const sampleEveryMs = 30_000;
/** The shortest span over which a rate is measured, so that a single write does not look like a high rate. */
const spanMsMin = 1_000;

/** Estimates how far back the history reaches at the present rate of writes. */
export class HistoryReach {
  readonly #machine: Pick<StateReader, "revision" | "historyBytes">;
  #samples: Sample[] = [];

  constructor(machine: Pick<StateReader, "revision" | "historyBytes">) {
    this.#machine = machine;
  }

  /** Returns the estimate in ms, or undefined if only clients compact the history. Call this method regularly. */
  msAt(atMs: number, history: History): number | undefined {
    const now = { atMs, revision: this.#machine.revision, bytes: this.#machine.historyBytes };
    const last = this.#samples.at(-1);
    if (last === undefined || atMs - last.atMs >= 2 * sampleEveryMs) this.#samples = [now];
    else if (atMs - last.atMs >= sampleEveryMs) this.#samples = [last, now];
    if (history.automatic === false) return undefined;
    const first = this.#samples[0]!;
    const spanMs = Math.max(spanMsMin, atMs - first.atMs);
    const msFor = (limit: number, used: number): number =>
      used > 0 ? (spanMs * limit) / used : history.ageMs;
    const byRate = Math.min(
      msFor(history.revisions, now.revision - first.revision),
      msFor(history.bytes, now.bytes - first.bytes),
    );
    return Math.floor(Math.max(history.leastMs, Math.min(history.ageMs, byRate)));
  }
}
