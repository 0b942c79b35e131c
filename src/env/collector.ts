import { currentMemoryLimit } from "./memory-limit.ts";

/** A smaller process leaves full collections to the runtime, unless it has used half of its memory. */
const residentBytesMin = 512 * 1024 * 1024;
/** After a full collection, the process may grow by this part of its size before the next one. */
const growth = 1 / 4;

/**
 * Collects the garbage of one thread. The runtime lets old garbage grow in proportion to the live heap. Memtables
 * count as heap, so a server with a large state would keep hundreds of MB of it. But that heap has few objects,
 * so a full collection is short.
 */
export class Collector {
  readonly #collectYoung: () => void;
  /** The smallest size of the process since the last full collection. Freed memory goes back to the system with a delay. */
  #leastBytes = 0;

  constructor(collectYoung: () => void) {
    this.#collectYoung = collectYoung;
  }

  get hasLittleMemory(): boolean {
    return currentMemoryLimit() / 2 <= residentBytesMin;
  }

  collect(): void {
    if (!this.collectIfGrown()) this.#collectYoung();
  }

  /** Runs a full collection if one is due, and returns whether it was. */
  collectIfGrown(): boolean {
    const bytes = residentBytes();
    this.#leastBytes = Math.min(this.#leastBytes, bytes || Infinity);
    if (bytes < this.#dueBytes()) return false;
    Bun.gc(true);
    this.#leastBytes = residentBytes();
    return true;
  }

  /** Near the limit, garbage may take half of the memory that is left. */
  #dueBytes(): number {
    const [least, limit] = [this.#leastBytes, currentMemoryLimit()];
    const garbageBytes = Math.min(least * growth, Math.max((limit - least) / 2, limit / 64));
    return Math.max(Math.min(residentBytesMin, limit / 2), least + garbageBytes);
  }
}

function residentBytes(): number {
  try {
    return process.memoryUsage.rss();
  } catch {
    // Reading the RSS needs a file descriptor, and the process may have none left.
    return 0;
  }
}
