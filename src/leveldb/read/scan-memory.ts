import type { Bytes } from "../../lib/bytes.ts";

const pieceBytes = 32 * 1024;
/**
 * The maximum number of free buffers that the pool keeps for later iterators. Answering one range query needs about six
 * buffers.
 */
const freeMax = 32;
/** The pool of free buffers, shared by all stores of a thread. A buffer is not zeroed before it is reused. */
const free: Bytes[] = [];

/**
 * Lends buffers from a pool to one iterator, which reads blocks into them. The buffers return to the pool when the iterator
 * closes. Without the pool, scans would allocate new buffers, and tens of megabytes of them would pile up between garbage
 * collections.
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
