/** A smaller process leaves full collections to the runtime. */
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

  collect(): void {
    const bytes = residentBytes();
    this.#leastBytes = Math.min(this.#leastBytes, bytes || Infinity);
    if (bytes < Math.max(residentBytesMin, this.#leastBytes * (1 + growth))) return this.#collectYoung();
    Bun.gc(true);
    this.#leastBytes = residentBytes();
  }
}

function residentBytes(): number {
  try {
    return process.memoryUsage.rss();
  } catch {
    // Reading it needs a descriptor, and the process may have none left.
    return 0;
  }
}
