import type { Bytes } from "./bytes.ts";

/** Up to this size the buffer doubles. Then it takes its final size at once, because untouched pages use no memory. */
const doubledBytesMax = 1024 * 1024;

/** Collects an input of at most `bytesMax` bytes, in about as much memory as it has bytes, however small its pieces are. */
export class BoundedBuffer {
  readonly #bytesMax: number;
  #buffer = new Uint8Array(0);
  #length = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  get length(): number {
    return this.#length;
  }

  get bytes(): Bytes {
    return this.#buffer.subarray(0, this.#length);
  }

  /** Appends a copy of `piece`. Returns false, and appends nothing, if it does not fit. */
  add(piece: Bytes): boolean {
    const length = this.#length + piece.length;
    if (length > this.#bytesMax) return false;
    if (length > this.#buffer.length) {
      const larger = new Uint8Array(length > doubledBytesMax ? this.#bytesMax : 2 * length);
      larger.set(this.bytes);
      this.#buffer = larger;
    }
    this.#buffer.set(piece, this.#length);
    this.#length = length;
    return true;
  }
}
