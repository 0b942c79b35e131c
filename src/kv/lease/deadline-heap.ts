import { assert } from "../../lib/assert.ts";

/** An item of a DeadlineHeap. */
export interface LeaseDeadline {
  readonly id: string;
  readonly deadlineMs: number;
  /** The index of this item in the heap's array. Only `DeadlineHeap` may change it. */
  place: number;
}

/**
 * A binary min-heap, ordered by deadline. Ties are broken by id, so that all replicas agree on the first item even if they
 * added the items in different orders, as happens after a restart.
 */
export class DeadlineHeap<Item extends LeaseDeadline> {
  readonly #items: Item[] = [];

  get first(): Item | undefined {
    return this.#items[0];
  }

  add(item: Item): void {
    this.#set(this.#items.length, item);
    this.moved(item);
  }

  remove(item: Item): void {
    assert(this.#items[item.place] === item, "only an item of the heap is removed");
    const last = this.#items.pop()!;
    if (last === item) return;
    this.#set(item.place, last);
    this.moved(last);
  }

  /** Restores the order after the deadline of an item has changed. */
  moved(item: Item): void {
    const items = this.#items;
    let at = item.place;
    assert(items[at] === item, "an item knows its place in the heap");
    for (let parent = (at - 1) >> 1; at > 0 && isBefore(item, items[parent]!); parent = (at - 1) >> 1) {
      this.#set(at, items[parent]!);
      at = parent;
    }
    for (let child = 2 * at + 1; child < items.length; child = 2 * at + 1) {
      if (child + 1 < items.length && isBefore(items[child + 1]!, items[child]!)) child++;
      if (!isBefore(items[child]!, item)) break;
      this.#set(at, items[child]!);
      at = child;
    }
    this.#set(at, item);
  }

  #set(place: number, item: Item): void {
    this.#items[place] = item;
    item.place = place;
  }
}

function isBefore(one: LeaseDeadline, other: LeaseDeadline): boolean {
  return one.deadlineMs === other.deadlineMs ? one.id < other.id : one.deadlineMs < other.deadlineMs;
}
