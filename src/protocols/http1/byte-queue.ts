import type { Bytes } from "../../lib/bytes.ts";
import { capacityFor } from "../../rpc/frame.ts";

const empty: Buffer = Buffer.alloc(0);

/**
 * A first-in, first-out queue of bytes. All bytes are in one buffer, which doubles in size when it is full. So a small push
 * usually allocates nothing. The queue never overwrites bytes, so the result of `take` stays valid.
 */
export class ByteQueue {
  #buffer = empty;
  #start = 0;
  #end = 0;

  get length(): number {
    return this.#end - this.#start;
  }

  get heldBytes(): number {
    return this.#buffer.length;
  }

  get view(): Buffer {
    return this.#buffer.subarray(this.#start, this.#end);
  }

  /**
   * Appends `bytes`. The caller must not modify them afterwards, because the queue may keep them without copying. With the
   * length that the queue will reach, it grows in fewer steps, and ends without spare room.
   */
  push(bytes: Bytes, awaitedLength = 0): void {
    if (this.length === 0) this.#buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
    else {
      const length = this.length + bytes.length;
      if (this.#end + bytes.length > this.#buffer.length)
        this.#grow(length <= awaitedLength ? capacityFor(length, awaitedLength) : this.length + length);
      this.#buffer.set(bytes, this.#end);
    }
    this.#end += bytes.length;
  }

  /** Removes and returns the first `count` bytes, or all bytes if there are fewer. */
  take(count = this.length): Buffer {
    const taken = this.#buffer.subarray(this.#start, Math.min(this.#end, this.#start + count));
    this.#start += taken.length;
    if (this.length === 0) [this.#buffer, this.#start, this.#end] = [empty, 0, 0];
    return taken;
  }

  #grow(bytes: number): void {
    const larger = Buffer.allocUnsafe(bytes);
    larger.set(this.view);
    [this.#buffer, this.#start, this.#end] = [larger, 0, this.length];
  }
}
