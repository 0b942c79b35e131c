/**
 * Tracks how many bytes of a file become garbage as the history floor (the oldest readable sequence number) rises. Two
 * kinds of rows are counted: versions that have a newer version in the same file, and rows that match the option
 * `dropped`. With these totals the worker can estimate what a merge would free without reading the file.
 */

/** `bytes` bytes of a file become garbage once the oldest readable sequence number reaches `floor`. */
export interface AgingBytes {
  readonly floor: number;
  readonly bytes: number;
}

/**
 * Each file has a histogram that tells when its bytes become garbage. If the histogram gets more than this many buckets,
 * their width doubles.
 */
const groupsMax = 16;

export class AgingCounter {
  /**
   * The histogram's buckets, by number. Example: if `#width` is 8, bucket 2 counts the bytes that become garbage when
   * the history floor reaches a sequence number from 16 to 23.
   */
  #groups = new Map<number, { floor: number; bytes: number }>();
  #width = 1;

  add(floor: number, bytes: number): void {
    const number = Math.floor(floor / this.#width);
    const group = this.#groups.get(number);
    if (group === undefined) {
      this.#groups.set(number, { floor, bytes });
      while (this.#groups.size > groupsMax) this.#joinGroups();
      return;
    }
    group.bytes += bytes;
    // A bucket's rows become garbage at different history floors. Record the highest, so that the bucket counts as
    // garbage only when a merge can drop all its rows.
    if (floor > group.floor) group.floor = floor;
  }

  /** Returns the histogram's buckets in ascending order of `floor`. */
  take(): AgingBytes[] {
    return [...this.#groups.values()].sort((a, b) => a.floor - b.floor);
  }

  #joinGroups(): void {
    const groups = [...this.#groups.values()];
    this.#width *= 2;
    this.#groups = new Map();
    for (const { floor, bytes } of groups) this.add(floor, bytes);
  }
}

/** Returns how many bytes of a file are garbage when `historyFloor` is the oldest readable sequence number. */
export function agedBytes(aging: readonly AgingBytes[], historyFloor: number): number {
  let sum = 0;
  for (const { floor, bytes } of aging) if (floor <= historyFloor) sum += bytes;
  return sum;
}
