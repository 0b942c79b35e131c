import { currentMemoryLimit } from "./memory-limit.ts";
import { helperBytes } from "./process-usage.ts";

/** A smaller process leaves full collections to the runtime, unless it has used half of its memory. */
const residentBytesMin = 512 * 1024 * 1024;
/** After a full collection, the process may grow by this part of its size before the next one. */
const growth = 1 / 4;
const measureHelpersEveryMs = 100;

/**
 * Collects the garbage of one thread. The runtime lets old garbage grow in proportion to the live heap. Memtables
 * count as heap, so a server with a large state would keep hundreds of MB of it. But that heap has few objects,
 * so a full collection is short.
 */
export class Collector {
  readonly #collectYoung: () => void;
  /** The smallest size of the process since the last full collection. Freed memory goes back to the system with a delay. */
  #leastBytes = 0;
  #helpers = { bytes: 0, atMs: -Infinity };

  constructor(collectYoung: () => void) {
    this.#collectYoung = collectYoung;
  }

  get hasLittleMemory(): boolean {
    return hasLittleMemory();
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
    const [least, limit] = [this.#leastBytes, this.#ownLimit()];
    const garbageBytes = Math.min(least * growth, Math.max((limit - least) / 2, limit / 64));
    return Math.max(Math.min(residentBytesMin, limit / 2), least + garbageBytes);
  }

  /** Returns the part of the memory limit that the helper processes leave to this process. */
  #ownLimit(): number {
    const [nowMs, limit] = [performance.now(), currentMemoryLimit()];
    if (nowMs - this.#helpers.atMs >= measureHelpersEveryMs)
      this.#helpers = { bytes: helperBytes(), atMs: nowMs };
    return Math.max(limit - this.#helpers.bytes, limit / 4);
  }
}

let notedBytes = 0;

/**
 * Counts the bytes of a file that have passed through this process, and collects their buffers if memory is scarce. The
 * runtime would let tens of MB pile up, which a helper process takes from its server. Such a process has a small heap.
 */
export function noteGarbage(bytes: number): void {
  notedBytes += bytes;
  if (notedBytes < currentMemoryLimit() / 128) return;
  notedBytes = 0;
  if (hasLittleMemory()) Bun.gc(true);
}

function hasLittleMemory(): boolean {
  return currentMemoryLimit() / 2 <= residentBytesMin;
}

function residentBytes(): number {
  try {
    return process.memoryUsage.rss();
  } catch {
    // Reading the RSS needs a file descriptor, and the process may have none left.
    return 0;
  }
}
