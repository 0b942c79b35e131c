import { assert } from "./assert.ts";

/** A FIFO queue in a growing ring buffer. Unlike an array, it allocates no memory while its length stays about the same. */
export class Queue<Item> {
  /** The ring buffer. Its length is always a power of two, and empty slots hold undefined. */
  #ring: (Item | undefined)[] = [undefined, undefined];
  #head = 0;
  #length = 0;

  get length(): number {
    return this.#length;
  }

  get first(): Item | undefined {
    return this.#ring[this.#head];
  }

  get last(): Item | undefined {
    return this.#ring[this.#placeOf(this.#length - 1)];
  }

  /** Returns the item at `position`, where 0 is the front of the queue. `position` must be less than `length`. */
  at(position: number): Item {
    return this.#ring[this.#placeOf(position)]!;
  }

  push(item: Item): void {
    if (this.#length === this.#ring.length) this.#grow();
    this.#ring[this.#placeOf(this.#length++)] = item;
  }

  /** Removes and returns the first item. The queue must not be empty. */
  shift(): Item {
    const item = this.#take(this.#head);
    this.#head = this.#placeOf(1);
    return item;
  }

  /** Removes and returns the last item. The queue must not be empty. */
  pop(): Item {
    return this.#take(this.#placeOf(this.#length - 1));
  }

  clear(): void {
    while (this.#length > 0) this.pop();
  }

  *[Symbol.iterator](): Iterator<Item> {
    for (let position = 0; position < this.#length; position++) yield this.at(position);
  }

  #take(place: number): Item {
    assert(this.#length > 0, "an item is taken from a queue that has one");
    const item = this.#ring[place]!;
    this.#ring[place] = undefined;
    this.#length--;
    return item;
  }

  #placeOf(position: number): number {
    return (this.#head + position) & (this.#ring.length - 1);
  }

  #grow(): void {
    const grown = new Array<Item | undefined>(2 * this.#length).fill(undefined);
    for (let position = 0; position < this.#length; position++) grown[position] = this.at(position);
    this.#ring = grown;
    this.#head = 0;
  }
}
