import type { Store } from "../leveldb/store.ts";
import type { Persister } from "../raftlog/persister.ts";
import type { Driver } from "./driver.ts";

/** The log deletes one segment in a tick, after a short delay. It has finished when it has not shrunk for so many checks. */
const quietChecksMin = 12;

/** Frees the space of compacted revisions on request: a flush, a compaction of the whole store, and that of the log. */
export class Defragmentation {
  /** The last log entry that a defragmentation has flushed. */
  index = 0;
  readonly #store: Store;
  readonly #log: Pick<Persister, "bytes" | "firstIndex">;
  readonly #driver: Pick<Driver, "applied" | "sealUpTo" | "isInstalling" | "endSegment">;
  /** Those that have asked since the present run began share the next one. */
  readonly #waiting: (() => void)[] = [];
  #run: Generator<undefined, void, undefined> | undefined;

  constructor(
    store: Store,
    log: Pick<Persister, "bytes" | "firstIndex">,
    driver: Pick<Driver, "applied" | "sealUpTo" | "isInstalling" | "endSegment">,
  ) {
    this.#store = store;
    this.#log = log;
    this.#driver = driver;
  }

  get isRunning(): boolean {
    return this.#run !== undefined;
  }

  request(done: () => void): void {
    this.#waiting.push(done);
  }

  /** Called several times a second. */
  check(): void {
    if (this.#waiting.length > 0) this.#run ??= this.#steps(this.#waiting.splice(0));
    if (this.#driver.isInstalling || this.#store.failure !== undefined) return;
    if (this.#run?.next().done === true) this.#run = undefined;
  }

  *#steps(waiting: readonly (() => void)[]): Generator<undefined, void, undefined> {
    const endedAfter = this.#driver.applied.index;
    this.#driver.endSegment();
    yield;
    const { index } = this.#driver.applied;
    // The flush saves the history floor, which tells the compaction what it may drop.
    for (; this.#store.applied.index < index; yield) this.#driver.sealUpTo(index);
    this.index = index;
    this.#store.beginDefragment();
    while (this.#store.isCompacting) yield;
    for (let [quiet, least] = [0, this.#log.bytes]; quiet < quietChecksMin; quiet++) {
      yield;
      if (this.#log.firstIndex > endedAfter) break;
      if (this.#log.bytes < least) [quiet, least] = [0, this.#log.bytes];
    }
    for (const done of waiting) done();
  }
}
