import type { Store } from "../leveldb/store.ts";
import type { Persister } from "../raftlog/persister.ts";
import type { Driver } from "./driver.ts";

/** The log deletes one segment in a tick, after a short delay. It has finished when it has not shrunk for so many checks. */
const quietChecksMin = 12;

/** Frees the space of compacted revisions on request: a flush, a compaction of the whole store, and that of the log. */
export class Defragmentation {
  readonly #store: Store;
  readonly #log: Pick<Persister, "bytes">;
  readonly #driver: Pick<Driver, "applied" | "sealUpTo" | "isInstalling">;
  /** Those that have asked since the present run began share the next one. */
  readonly #waiting: (() => void)[] = [];
  #run: Generator<undefined, void, boolean> | undefined;

  constructor(
    store: Store,
    log: Pick<Persister, "bytes">,
    driver: Pick<Driver, "applied" | "sealUpTo" | "isInstalling">,
  ) {
    this.#store = store;
    this.#log = log;
    this.#driver = driver;
  }

  request(done: () => void): void {
    this.#waiting.push(done);
  }

  /** Called several times a second. The log is shortened only while `isTight`. */
  check(isTight: boolean): void {
    if (this.#waiting.length > 0) this.#run ??= this.#steps(this.#waiting.splice(0));
    if (this.#driver.isInstalling || this.#store.failure !== undefined) return;
    if (this.#run?.next(isTight).done === true) this.#run = undefined;
  }

  *#steps(waiting: readonly (() => void)[]): Generator<undefined, void, boolean> {
    const { index } = this.#driver.applied;
    // The flush saves the history floor, which tells the compaction what it may drop.
    for (; this.#store.applied.index < index; yield) this.#driver.sealUpTo(index);
    this.#store.beginCompactRange();
    while (this.#store.isCompacting) yield;
    for (let [quiet, least] = [0, this.#log.bytes]; (yield) && quiet < quietChecksMin; quiet++)
      if (this.#log.bytes < least) [quiet, least] = [0, this.#log.bytes];
    for (const done of waiting) done();
  }
}
