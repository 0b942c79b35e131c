import type { StoreOptions, StoreSnapshot } from "../../../src/leveldb/options.ts";
import type { MergingIterator } from "../../../src/leveldb/read/merging-iterator.ts";
import { Store } from "../../../src/leveldb/store.ts";
import { type Bytes, fromUtf8, toUtf8 } from "../../../src/lib/bytes.ts";
import { KvraftError } from "../../../src/lib/error.ts";
import { MemoryDisk } from "../../support/simulated/memory-disk.ts";
import { MemoryTables } from "../../support/simulated/memory-tables.ts";
import { MemoryWorkers } from "../../support/simulated/memory-workers.ts";

/** The directory of the store. */
export const directory = "data/store";

/**
 * A store for tests: keys and values are text, and each flush has the next applied entry. Its worker works only when
 * the test tells it to.
 */
export class TextStore {
  readonly disk = new MemoryDisk();
  readonly tables = new MemoryTables(this.disk);
  readonly workers = new MemoryWorkers(this);
  readonly lines: string[] = [];
  readonly failures: KvraftError[] = [];
  readonly #options: StoreOptions;
  store: Store;
  #applied = 0;

  constructor(options: StoreOptions = {}) {
    this.#options = options;
    this.disk.createFolder("data");
    this.store = this.open({ createIfMissing: true });
  }

  open(options: StoreOptions = {}): Store {
    return Store.open(this, directory, {
      report: (line) => this.lines.push(line),
      failed: (error) => this.failures.push(error),
      ...this.#options,
      ...options,
    });
  }

  reopen(): void {
    this.store.close();
    this.store = this.open();
  }

  put(key: string, value: string, sequence?: number): void {
    this.store.put(toUtf8(key), toUtf8(value), sequence);
  }

  delete(key: string, sequence?: number): void {
    this.store.delete(toUtf8(key), sequence);
  }

  get(key: string, snapshot?: StoreSnapshot): string | undefined {
    return text(this.store.get(toUtf8(key), snapshot && { snapshot }));
  }

  /** Does the flush only, and leaves the merges for later. */
  flushOnly(): void {
    this.store.flush({ index: ++this.#applied, term: 1 });
  }

  /** Does all work of the worker, including merges. */
  flush(): void {
    this.flushOnly();
    this.workers.settle();
  }

  seal(): void {
    this.store.seal({ index: ++this.#applied, term: 1 });
  }

  all(iterator = this.store.newIterator()): string {
    const pairs: string[] = [];
    for (iterator.seekToFirst(); iterator.valid(); iterator.next()) pairs.push(at(iterator));
    iterator.close();
    return pairs.join(" ");
  }

  get runFiles(): string[] {
    return this.disk.list(directory).filter((name) => name.endsWith(".run"));
  }
}

export function text(bytes: Bytes | undefined): string | undefined {
  return bytes && fromUtf8(bytes);
}

/** The position of an iterator as text. */
export function at(iterator: MergingIterator): string {
  return iterator.valid() ? `${fromUtf8(iterator.key())}=${fromUtf8(iterator.value())}` : "(invalid)";
}

/** Returns the error that `run` throws, which must be a KvraftError. */
export function failureOf(run: () => unknown): KvraftError {
  try {
    run();
  } catch (error) {
    if (error instanceof KvraftError) return error;
    throw error;
  }
  throw new Error("nothing was thrown");
}
