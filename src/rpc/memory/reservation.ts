import { assert } from "../../lib/assert.ts";

/**
 * The memory that one owner holds: a connection, a call, a watch or a waiting read. It counts towards the reservation from
 * which it was made, and ends with that one. So an owner that outlives its connection can neither leak bytes nor give them
 * back twice.
 *
 * Growth is never refused, but it may close connections of the port before it returns, also the owner's.
 */
export class Reservation {
  #parent: Reservation | undefined = undefined;
  #changed: ((bytes: number) => void) | undefined = undefined;
  #ownBytes = 0;
  #bytes = 0;
  #isReleased = false;

  /** Includes the reservations that were made from this one. */
  get bytes(): number {
    return this.#bytes;
  }

  /** Tells a connection's account the present bytes, and then each change. */
  reportTo(changed: (bytes: number) => void): void {
    assert(this.#parent === undefined && this.#changed === undefined, "memory is counted in one place");
    this.#changed = changed;
    changed(this.#bytes);
  }

  reserve(bytes = 0): Reservation {
    const part = new Reservation();
    part.#parent = this;
    part.resize(bytes);
    return part;
  }

  /** Sets the bytes that the owner itself holds. Does nothing after `release`. */
  resize(bytes: number): void {
    assert(bytes >= 0, "a reservation has no negative size");
    // Round up to whole bytes, because sums of fractions would not return to exactly zero.
    const change = Math.ceil(bytes) - this.#ownBytes;
    this.#ownBytes += change;
    if (change !== 0) this.#add(change);
  }

  /** Gives back all bytes, also those of the reservations that were made from this one. May be called again. */
  release(): void {
    this.#add(-this.#bytes);
    this.#isReleased = true;
  }

  #add(bytes: number): void {
    if (this.#isReleased) return;
    this.#bytes += bytes;
    if (this.#parent !== undefined) this.#parent.#add(bytes);
    else this.#changed?.(bytes);
  }
}
