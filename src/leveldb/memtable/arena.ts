import { assert } from "../../lib/assert.ts";
import type { Bytes } from "../../lib/bytes.ts";

/**
 * An arena address is an unsigned 32-bit number: `chunk << offsetBits | offset`. `chunk` is the number of a chunk, and
 * `offset` is a byte offset in that chunk.
 */
export const offsetBits = 20;
export const offsetMask = (1 << offsetBits) - 1;
const chunkBytes = 1 << offsetBits;
/** Size of an arena's first chunk. It is smaller than later chunks, so that a store with few writes uses little memory. */
const firstChunkBytes = 16 * 1024;
export const chunksMax = 1 << (32 - offsetBits);

/** Recycles the memory chunks of released memtables, which avoids the page faults of freshly allocated memory. */
export class ChunkPool {
  readonly #free: SharedArrayBuffer[] = [];
  #chunksMax: number;

  /** The pool keeps at most `bytesMax` bytes of free chunks for reuse. */
  constructor(bytesMax: number) {
    this.#chunksMax = Math.floor(bytesMax / chunkBytes);
  }

  resize(bytesMax: number): void {
    this.#chunksMax = Math.floor(bytesMax / chunkBytes);
    this.shrinkTo(bytesMax);
  }

  shrinkTo(bytes: number): void {
    this.#free.splice(Math.floor(bytes / chunkBytes));
  }

  take(): SharedArrayBuffer {
    return this.#free.pop() ?? new SharedArrayBuffer(chunkBytes);
  }

  /** Returns chunks to the pool for reuse, until the pool is full. No thread may still use these chunks. */
  give(chunks: readonly SharedArrayBuffer[]): void {
    for (const chunk of chunks) {
      if (this.#free.length >= this.#chunksMax) return;
      if (chunk.byteLength === chunkBytes) this.#free.push(chunk);
    }
  }
}

/**
 * Shared memory for the entries of a memtable. Reserved memory does not move and is not used again before `release`, so
 * another thread may read it. Each reserved piece begins at a multiple of 4 bytes.
 */
export class Arena {
  /** The chunks, by number. */
  readonly chunks: Bytes[] = [];
  /** The same chunks as 32-bit words. */
  readonly words: Uint32Array[] = [];
  readonly #pool: ChunkPool;
  /** Index in `chunks` of the chunk that is being filled; -1 if there is none yet. */
  #filling = -1;
  #used = 0;
  #limit = 0;
  #bytes = 0;

  constructor(pool: ChunkPool) {
    this.#pool = pool;
  }

  /** Number of bytes that were reserved, or were lost at the ends of chunks. */
  get bytes(): number {
    return this.#bytes;
  }

  /**
   * Whether the arena has used more than half of its `chunksMax` chunks. If so, the store should switch to a new memtable.
   * The other half is a reserve for writes that arrive before the switch.
   */
  get isNearLimit(): boolean {
    return this.chunks.length > chunksMax / 2;
  }

  /** Reserves `length` bytes and returns their address. */
  reserve(length: number): number {
    const rounded = (length + 3) & ~3;
    this.#bytes += rounded;
    if (rounded > this.#limit - this.#used) {
      if (rounded > chunkBytes) return this.#add(new SharedArrayBuffer(rounded)) * chunkBytes;
      // Keep filling whichever chunk has more free space, the current or the new one. The rest of the other is wasted.
      const [room, newRoom] = [this.#limit - this.#used, chunkBytes - rounded];
      this.#bytes += Math.min(room, newRoom);
      if (room > newRoom) return this.#add(this.#pool.take()) * chunkBytes;
      const isFirst = this.chunks.length === 0 && rounded <= firstChunkBytes;
      const chunk = isFirst ? new SharedArrayBuffer(firstChunkBytes) : this.#pool.take();
      this.#filling = this.#add(chunk);
      this.#used = 0;
      this.#limit = chunk.byteLength;
    }
    const offset = this.#used;
    this.#used += rounded;
    return this.#filling * chunkBytes + offset;
  }

  /** Returns the memory to the pool. Call it only when no thread uses the memory any more. */
  release(): void {
    this.#pool.give(this.buffers());
    this.chunks.length = 0;
    this.words.length = 0;
    this.#limit = 0;
    this.#used = 0;
  }

  /** Returns the shared memory of all chunks, to send it to another thread. */
  buffers(): SharedArrayBuffer[] {
    return this.chunks.map(({ buffer }) => {
      assert(buffer instanceof SharedArrayBuffer, "an arena is made of shared memory");
      return buffer;
    });
  }

  #add(chunk: SharedArrayBuffer): number {
    assert(this.chunks.length < chunksMax, "an arena has addresses left");
    this.words.push(new Uint32Array(chunk));
    return this.chunks.push(new Uint8Array(chunk)) - 1;
  }
}
