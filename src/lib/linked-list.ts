/** The links that every item in a `LinkedList` must have. Only the list may change them. */
export interface Linked<Item> {
  previous: Item | undefined;
  next: Item | undefined;
  isListed: boolean;
}

/**
 * A doubly linked list. The items hold the links, so removal takes constant time. An item can be in only one list at a
 * time. Items may be removed during an iteration.
 */
export class LinkedList<Item extends Linked<Item>> {
  first: Item | undefined = undefined;
  last: Item | undefined = undefined;
  size = 0;

  add(item: Item): void {
    item.isListed = true;
    this.size++;
    item.previous = this.last;
    item.next = undefined;
    if (this.last === undefined) this.first = item;
    else this.last.next = item;
    this.last = item;
  }

  remove(item: Item): void {
    if (!item.isListed) return;
    item.isListed = false;
    this.size--;
    if (item.previous === undefined) this.first = item.next;
    else item.previous.next = item.next;
    if (item.next === undefined) this.last = item.previous;
    else item.next.previous = item.previous;
  }

  /**
   * Yields the items from first to last. A removed item keeps its `next`, so the iteration can continue after the
   * current item was removed.
   */
  *[Symbol.iterator](): IterableIterator<Item> {
    for (let item = this.first; item !== undefined; item = item.next) if (item.isListed) yield item;
  }
}
