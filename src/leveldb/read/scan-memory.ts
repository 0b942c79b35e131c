import type { Bytes } from "../../lib/bytes.ts";

const pieceBytes = 32 * 1024;
/** At most this many free buffers are pooled for later iterators. One answer to a range query needs about six. */
const freeMax = 32;
/** The pool of free buffers, shared by all stores of a thread. A buffer is not zeroed before it is reused. */
const free: Bytes[] = [];

/**
 * Lends pooled buffers to one iterator for the blocks that it reads, until the iterator closes. Without pooling, scans
 * would pile up tens of megabytes before the garbage collector frees them.
 */
export class ScanMemory {
  readonly #taken: Bytes[] = [];

  /** Returns a buffer of `bytes` bytes, valid until `release`. It may contain old data. */
  readonly take = (bytes: number): Bytes => {
    if (bytes > pieceBytes) return new Uint8Array(bytes);
    const piece = free.pop() ?? new Uint8Array(pieceBytes);
    this.#taken.push(piece);
    return bytes === pieceBytes ? piece : piece.subarray(0, bytes);
  };

  /** Returns the buffers from `take` to the pool. They must not be used afterwards. */
  release(): void {
    for (const piece of this.#taken) if (free.length < freeMax) free.push(piece);
    this.#taken.length = 0;
  }
}
