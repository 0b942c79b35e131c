import type { StoreState } from "../leveldb/properties.ts";
import type { Store } from "../leveldb/store.ts";
import type { Persister } from "../raftlog/persister.ts";
import type { Driver } from "./driver.ts";

/** The log deletes one segment in a tick, after a short delay. It has finished when it has not shrunk for so many checks. */
const quietChecksMin = 12;
const mebibyte = 1024 * 1024;
/** For the log's new segment and the small files. */
const reserveBytes = mebibyte;

/** Gets the reason if the defragmentation was refused. */
export type Done = (problem?: string) => void;
export type MeasureFreeBytes = (done: (bytes: number | undefined) => void) => void;

/** Frees the space of compacted revisions on request: a flush, a compaction of the whole store, and that of the log. */
export class Defragmentation {
  /** The last log entry that a defragmentation has flushed. */
  index = 0;
  readonly #store: Store;
  readonly #log: Pick<Persister, "bytes" | "firstIndex">;
  readonly #driver: Pick<Driver, "applied" | "sealUpTo" | "isInstalling" | "endSegment">;
  readonly #measureFreeBytes: MeasureFreeBytes;
  /** Those that have asked since the present run began share the next one. */
  readonly #waiting: Done[] = [];
  #run: Generator<undefined, void, undefined> | undefined;

  constructor(
    store: Store,
    log: Pick<Persister, "bytes" | "firstIndex">,
    driver: Pick<Driver, "applied" | "sealUpTo" | "isInstalling" | "endSegment">,
    measureFreeBytes: MeasureFreeBytes,
  ) {
    this.#measureFreeBytes = measureFreeBytes;
    this.#store = store;
    this.#log = log;
    this.#driver = driver;
  }

  get isRunning(): boolean {
    return this.#run !== undefined;
  }

  request(done: Done): void {
    this.#waiting.push(done);
  }

  /** Called several times a second. */
  check(): void {
    if (this.#waiting.length > 0) this.#run ??= this.#serve(this.#waiting.splice(0));
    if (this.#driver.isInstalling || this.#store.failure !== undefined) return;
    if (this.#run?.next().done === true) this.#run = undefined;
  }

  *#serve(waiting: readonly Done[]): Generator<undefined, void, undefined> {
    const problem = yield* this.#steps();
    for (const done of waiting) done(problem);
  }

  *#steps(): Generator<undefined, string | undefined, undefined> {
    const { memtableBytes, sealedBytes } = this.#store.state;
    const beforeFlush = yield* this.#lackOfRoom(memtableBytes + sealedBytes);
    if (beforeFlush !== undefined) return beforeFlush;
    const endedAfter = this.#driver.applied.index;
    this.#driver.endSegment();
    yield;
    const { index } = this.#driver.applied;
    // The flush saves the history floor, which tells the compaction what it may drop.
    for (; this.#store.applied.index < index; yield) this.#driver.sealUpTo(index);
    this.index = index;
    const beforeMerge = yield* this.#lackOfRoom(mergeBytesOf(this.#store.state));
    if (beforeMerge !== undefined) return beforeMerge;
    this.#store.beginDefragment();
    while (this.#store.isCompacting) yield;
    for (let [quiet, least] = [0, this.#log.bytes]; quiet < quietChecksMin; quiet++) {
      yield;
      if (this.#log.firstIndex > endedAfter) break;
      if (this.#log.bytes < least) [quiet, least] = [0, this.#log.bytes];
    }
    return undefined;
  }

  /** A full disk would stop the server, which a request must not bring about. */
  *#lackOfRoom(bytes: number): Generator<undefined, string | undefined, undefined> {
    let measured: { readonly freeBytes: number | undefined } | undefined;
    this.#measureFreeBytes((freeBytes) => {
      measured = { freeBytes };
    });
    while (measured === undefined) yield;
    const { freeBytes = Number.POSITIVE_INFINITY } = measured;
    const neededBytes = bytes + reserveBytes;
    if (freeBytes >= neededBytes) return undefined;
    return (
      `a defragmentation needs about ${Math.ceil(neededBytes / mebibyte)} MiB of free space, and the disk has ` +
      `${Math.floor(freeBytes / mebibyte)} MiB; make room there, and try again`
    );
  }
}

/** A merge writes a file before it frees any, and a partly read file of each run stays. It writes no garbage. */
function mergeBytesOf({ runs: { runs, fileBytes }, spaceRatio }: StoreState): number {
  const largest = runs.map(({ parts }) => Math.max(0, ...parts.map(({ table }) => table.file.bytes)));
  const partlyRead = largest.reduce((sum, bytes) => sum + bytes, 0);
  return Math.min(partlyRead + Math.max(0, ...largest), fileBytes / spaceRatio);
}
