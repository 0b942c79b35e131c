import { type Bytes, emptyBytes } from "../../lib/bytes.ts";

const pieceBytes = 128 * 1024;
/** The pool keeps so many free buffers for later iterators, which is enough for an answer of 1 MB. */
const freeMax = 16;
/** The pool of free buffers, shared by all stores of a thread. A buffer is not zeroed before it is reused. */
const free: Bytes[] = [];

/**
 * Lends buffers from a pool to one iterator, which reads blocks into them. The buffers return to the pool when the iterator
 * closes. Without the pool, scans would allocate new buffers, and tens of megabytes of them would pile up between garbage
 * collections.
 */
export class ScanMemory {
  readonly #taken: Bytes[] = [];
  /** The newest buffer, and how much of it is lent. */
  #piece: Bytes = emptyBytes;
  #used = 0;

  /** Returns a buffer of `bytes` bytes, valid until `release`. It may contain old data. */
  readonly take = (bytes: number): Bytes => {
    if (bytes > pieceBytes) return new Uint8Array(bytes);
    if (this.#used + bytes > this.#piece.length) {
      this.#piece = free.pop() ?? new Uint8Array(pieceBytes);
      this.#taken.push(this.#piece);
      this.#used = 0;
    }
    this.#used += bytes;
    return this.#piece.subarray(this.#used - bytes, this.#used);
  };

  /** Returns the buffers from `take` to the pool. They must not be used afterwards. */
  release(): void {
    for (const piece of this.#taken) if (free.length < freeMax) free.push(piece);
    this.#taken.length = 0;
    this.#piece = emptyBytes;
  }
}
