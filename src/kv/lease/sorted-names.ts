/** Catching up with more changes than this would take about as long as sorting the names again. */
const changesMax = 1024;

/** The names of a set in their order, so that a list of many pages sorts them once, also while the set changes. */
export class SortedNames {
  readonly #names: ReadonlySet<string>;
  readonly #sorted: string[];
  #changed: string[] = [];

  constructor(names: ReadonlySet<string>) {
    this.#names = names;
    this.#sorted = [...names].sort();
  }

  /** Notes that `name` was added or deleted. Returns false after too many changes: this object must then be dropped. */
  changed(name: string): boolean {
    return this.#changed.push(name) <= changesMax;
  }

  /** Yields the names that are at least `first`. */
  *from(first: string): Generator<string> {
    const sorted = this.#sorted;
    for (const name of this.#changed) {
      const position = this.#positionOf(name);
      const isListed = sorted[position] === name;
      if (isListed && !this.#names.has(name)) sorted.splice(position, 1);
      else if (!isListed && this.#names.has(name)) sorted.splice(position, 0, name);
    }
    this.#changed = [];
    for (let position = this.#positionOf(first); position < sorted.length; position++)
      yield sorted[position]!;
  }

  #positionOf(name: string): number {
    let [from, to] = [0, this.#sorted.length];
    while (from < to) {
      const middle = (from + to) >>> 1;
      if (this.#sorted[middle]! < name) from = middle + 1;
      else to = middle;
    }
    return from;
  }
}
