import { type Bytes, compareBytes } from "../../lib/bytes.ts";

/** The keys from `start` (included) to `end` (excluded). */
export interface Span {
  readonly start: Bytes;
  readonly end: Bytes;
}

/** About how much memory an item takes besides its two keys. */
const itemBytes = 256;

/** Sorted spans that do not overlap. When they outgrow their memory, the half that was used longest ago is forgotten. */
export class SpanList<Item extends Span & { lastUse: number }> {
  items: Item[] = [];
  readonly #bytesMax: number;
  #bytes = 0;
  #uses = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /** Returns the place of the span that has `key`, or else of the first span after it. */
  placeOf(key: Bytes): number {
    const { items } = this;
    let from = 0;
    let to = items.length;
    while (from < to) {
      const middle = (from + to) >>> 1;
      if (compareBytes(items[middle]!.end, key) <= 0) from = middle + 1;
      else to = middle;
    }
    return from;
  }

  /** Returns the span that has `key`, if there is one. */
  find(key: Bytes): Item | undefined {
    const item = this.items[this.placeOf(key)];
    return item !== undefined && compareBytes(item.start, key) <= 0 ? item : undefined;
  }

  use(item: Item): void {
    item.lastUse = ++this.#uses;
  }

  /** Removes all spans that overlap `span`, and puts `added` in their place. */
  replace({ start, end }: Span, ...added: Item[]): void {
    const { items } = this;
    const from = this.placeOf(start);
    let to = from;
    for (; to < items.length && compareBytes(items[to]!.start, end) < 0; to++)
      this.#bytes -= bytesOf(items[to]!);
    for (const item of added) {
      this.use(item);
      this.#bytes += bytesOf(item);
    }
    items.splice(from, to - from, ...added);
    if (this.#bytes > this.#bytesMax) this.#forgetHalf();
  }

  clear(): void {
    this.items = [];
    this.#bytes = 0;
  }

  #forgetHalf(): void {
    const uses = Float64Array.from(this.items, ({ lastUse }) => lastUse).sort();
    const median = uses[uses.length >> 1]!;
    this.items = this.items.filter(({ lastUse }) => lastUse >= median);
    this.#bytes = this.items.reduce((sum, item) => sum + bytesOf(item), 0);
  }
}

function bytesOf({ start, end }: Span): number {
  return itemBytes + start.length + end.length;
}
