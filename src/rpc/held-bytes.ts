import { freedBytesMax } from "./wire-limits.ts";

/** A connection whose memory use counts towards a shared limit (`HeldBytes`). */
export interface Holder {
  /** Bytes of memory that the connection holds now. */
  readonly heldBytes: number;
  terminate(closing: { readonly cause: "full"; readonly text: string }): void;
}

/**
 * A memory limit that many connections share. When their total exceeds `bytesMax`, the connections that use the most are
 * closed until the total is at most 7/8 of `bytesMax`. A limit per connection is not enough, because thousands of
 * connections could reach theirs at once.
 */
export class HeldBytes {
  /** The name that error messages use for this group of connections, for example "clients". */
  readonly #name: string;
  readonly #bytesMax: number;
  readonly #collect: () => void;
  readonly #holders = new Set<Holder>();
  #bytes = 0;
  /** Bytes that were freed since the last call of `collect`. */
  #freedBytes = 0;

  /**
   * Each time the connections have released `freedBytesMax` bytes of large buffers, this class calls `collect`. That
   * callback should run the garbage collector, which really frees the memory.
   */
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

  /** Stops tracking a connection. This does not subtract its bytes from the total: call `changed(-bytes)` first. */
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

/**
 * The minimum number of bytes that a connection must free at once for `HeldBytes` to count them as garbage. `HeldBytes`
 * triggers a garbage collection each time it has counted `freedBytesMax` bytes.
 */
const countedBytesMin = 4096;
