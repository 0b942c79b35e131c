import { freedBytesMax } from "./wire-limits.ts";

/** A connection whose memory is counted. */
export interface Holder {
  /** Bytes of memory that the connection holds now. */
  readonly heldBytes: number;
  terminate(closing: { readonly cause: "full"; readonly text: string }): void;
}

/**
 * A memory limit that many connections share. When their total exceeds `bytesMax`, the largest are closed until an eighth
 * of it is free. Limits per connection are not enough, because all could be reached at once.
 */
export class HeldBytes {
  /** What error messages call this group of connections, for example "clients". */
  readonly #name: string;
  readonly #bytesMax: number;
  readonly #collect: () => void;
  readonly #holders = new Set<Holder>();
  #bytes = 0;
  /** Bytes that were freed since the last call of `collect`. */
  #freedBytes = 0;

  /** `collect` runs the garbage collector. It is called after much memory was freed. */
  constructor(name: string, bytesMax: number, collect: () => void = () => {}) {
    this.#name = name;
    this.#collect = collect;
    this.#bytesMax = bytesMax;
  }

  get bytes(): number {
    return this.#bytes;
  }

  add(holder: Holder): void {
    this.#holders.add(holder);
  }

  /** Stops tracking a connection. It must first release all its bytes with `changed`. */
  delete(holder: Holder): void {
    this.#holders.delete(holder);
  }

  /**
   * Reports that a connection's memory has grown by `bytes` (shrunk, if negative). Closes connections if the total is too
   * high.
   */
  changed(bytes: number): void {
    this.#bytes += bytes;
    if (bytes <= -countedBytesMin) this.#freed(-bytes);
    else if (this.#bytes > this.#bytesMax) this.#cutOff();
  }

  #freed(bytes: number): void {
    this.#freedBytes += bytes;
    if (this.#freedBytes < freedBytesMax) return;
    this.#freedBytes = 0;
    this.#collect();
  }

  #cutOff(): void {
    const largest = [...this.#holders].sort((a, b) => b.heldBytes - a.heldBytes);
    for (const holder of largest) {
      if (this.#bytes <= (this.#bytesMax * 7) / 8) break;
      const held = holder.heldBytes;
      holder.terminate({
        cause: "full",
        text: `${this.#name} hold more than ${this.#bytesMax} bytes together, and this one ${held} of them`,
      });
    }
    this.#collect();
  }
}

/** Freed memory is added up to decide when to run the garbage collector. Amounts below this many bytes are ignored. */
const countedBytesMin = 4096;
