/**
 * Estimates how many bytes a merge would free in a file, without reading the file. The answer grows with the history floor,
 * which is the oldest readable sequence number. Two kinds of rows become garbage as the floor rises:
 *
 * - versions that have a newer version in the same file
 * - rows that match `LevelDBOptions.dropped`
 */

/** A part of a file, of size `bytes`, that becomes garbage once the oldest readable sequence number reaches `floor`. */
export interface AgingBytes {
  readonly floor: number;
  readonly bytes: number;
}

/**
 * The maximum number of counters in an `AgingCounter`. Each counts the bytes for a range of sequence numbers. If there are
 * more, neighbouring ranges are merged.
 */
const groupsMax = 16;

export class AgingCounter {
  /**
   * Byte counts, grouped by the sequence number at which the bytes become garbage. Example: if `#width` is 8, group 2
   * covers the sequence numbers 16 to 23.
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
    // A group counts as garbage only when all its rows are garbage, so keep the highest `floor`.
    // Example: rows that become garbage at the sequence numbers 17 and 20 both count from 20 on.
    if (floor > group.floor) group.floor = floor;
  }

  /**
   * Returns the groups, sorted by `floor`, lowest first. Each says how many bytes become garbage at that sequence number.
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
