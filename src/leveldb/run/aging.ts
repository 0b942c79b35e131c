/**
 * Estimates how many bytes a merge would free in a file, without reading the file. The estimate depends on the history
 * floor, which is the oldest readable sequence number. As the floor rises, two kinds of rows become garbage:
 *
 * - old versions of a key that has a newer version in the same file
 * - rows whose key has the prefix given in `StoreOptions.dropped`
 */

/** A part of a file, of size `bytes`, that becomes garbage once the oldest readable sequence number reaches `floor`. */
export interface AgingBytes {
  readonly floor: number;
  readonly bytes: number;
}

/**
 * The maximum number of groups in an `AgingCounter`. A group covers a range of sequence numbers. It counts the bytes that
 * become garbage when the oldest readable sequence number passes through that range. If there are too many groups, the
 * counter joins neighbouring ones.
 */
const groupsMax = 16;

export class AgingCounter {
  /**
   * Counts the bytes that will become garbage. `floor` is the sequence number at which they do. Each group covers `#width`
   * consecutive values of `floor`. Example: if `#width` is 8, group 2 covers 16 to 23.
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
    // A group counts as garbage only when all its rows are garbage, so keep the highest `floor`. Example: if one row of the
    // group becomes garbage at sequence number 17 and another at 20, the group becomes garbage at 20.
    if (floor > group.floor) group.floor = floor;
  }

  /**
   * Returns the byte counts, sorted by ascending `floor`. Each one says that `bytes` bytes become garbage once the oldest
   * readable sequence number reaches `floor`.
   */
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
