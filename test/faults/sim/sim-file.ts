import type { Prng } from "../../../src/env/prng.ts";
import type { Bytes } from "../../../src/lib/bytes.ts";
import type { Fate } from "./plan.ts";

/** Disks write whole sectors. After a torn write, some sectors are new and the others are old. */
const sectorBytes = 512;

export interface UnsyncedWrite {
  readonly offset: number;
  readonly bytes: Bytes;
}

/** The content of a file: the bytes that processes see, and the bytes that survive a power cut. */
export class SimFile {
  #visible = new BoundedBuffer();
  readonly #durable = new BoundedBuffer();
  #unsynced: UnsyncedWrite[] = [];
  /** Durable writes that have not finished. */
  readonly underWay = new Set<UnsyncedWrite>();

  get bytes(): Bytes {
    return this.#visible.view();
  }

  get unsynced(): readonly UnsyncedWrite[] {
    return this.#unsynced;
  }

  write(offset: number, bytes: Bytes): UnsyncedWrite {
    const write = { offset, bytes: bytes.slice() };
    this.#visible.put(offset, write.bytes);
    this.#unsynced.push(write);
    return write;
  }

  /** Makes one write durable. */
  harden(write: UnsyncedWrite): void {
    const at = this.#unsynced.indexOf(write);
    if (at < 0) return;
    this.#unsynced.splice(at, 1);
    this.#durable.put(write.offset, write.bytes);
  }

  sync(): void {
    for (const { offset, bytes } of this.#unsynced) this.#durable.put(offset, bytes);
    this.#unsynced = [];
  }

  /** Decides what remains of the writes that were not synced: nothing, everything, or parts. */
  powerCut(fate: Fate, prng: Prng): void {
    const keeps = (): boolean => fate === "kept" || (fate === "torn" && prng.chance(1, 2));
    for (const { offset, bytes } of this.#unsynced) {
      const limit = offset + bytes.length;
      for (let from = offset; from < limit;) {
        const to = Math.min(limit, (Math.floor(from / sectorBytes) + 1) * sectorBytes);
        if (keeps()) this.#durable.put(from, bytes.subarray(from - offset, to - offset));
        from = to;
      }
    }
    this.#unsynced = [];
    this.underWay.clear();
    this.#visible = new BoundedBuffer();
    this.#visible.put(0, this.#durable.view());
  }

  flip(offset: number, bit: number): void {
    for (const content of [this.#visible, this.#durable]) {
      const bytes = content.view();
      if (offset < bytes.length) bytes[offset]! ^= 1 << bit;
    }
  }
}

/** Bytes that can grow at the end without a copy each time. */
class BoundedBuffer {
  #bytes: Bytes = new Uint8Array(0);
  #length = 0;

  view(): Bytes {
    return this.#bytes.subarray(0, this.#length);
  }

  put(offset: number, bytes: Bytes): void {
    const limit = offset + bytes.length;
    if (limit > this.#bytes.length) {
      const grown = new Uint8Array(Math.max(limit, 2 * this.#bytes.length));
      grown.set(this.#bytes);
      this.#bytes = grown;
    }
    this.#bytes.set(bytes, offset);
    this.#length = Math.max(this.#length, limit);
  }
}
