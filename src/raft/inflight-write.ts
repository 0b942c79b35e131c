import { assert } from "../lib/assert.ts";
import { LatencyEstimate } from "./latency-estimate.ts";
import type { Write } from "./types.ts";

/** Tracks the single log write that may be in flight, and how many ticks it has taken so far. */
export class InflightWrite {
  #current: Write | undefined;
  #ticks = 0;
  #count = 0;
  readonly #usual = new LatencyEstimate();

  get current(): Write | undefined {
    return this.#current;
  }

  /** The id that `begin` will give to the next log write. */
  get nextId(): number {
    return this.#count + 1;
  }

  get ticks(): number {
    return this.#ticks;
  }

  /** How long a write takes on this disk. */
  get usualTicks(): number {
    return this.#usual.ticks;
  }

  /** Like `usualTicks`, but at least as long as the write in flight has taken. */
  get expectedTicks(): number {
    return Math.max(this.#usual.ticks, this.#current === undefined ? 0 : this.#ticks);
  }

  /** Whether the write in flight has taken at least this many ticks. */
  hangsFor(ticks: number): boolean {
    return this.#current !== undefined && this.#ticks >= ticks;
  }

  tick(): void {
    if (this.#current !== undefined) this.#ticks++;
  }

  begin({ hardState, start, entries }: Omit<Write, "id">): Write {
    assert(this.#current === undefined, "one write is under way at a time");
    this.#current = { id: ++this.#count, hardState, start, entries };
    this.#ticks = 0;
    return this.#current;
  }

  end(id: number): Write {
    const write = this.#current;
    assert(write !== undefined && write.id === id, "a write is finished once, after it was taken");
    this.#current = undefined;
    this.#usual.add(this.#ticks);
    return write;
  }
}
