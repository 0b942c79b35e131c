import type { Index } from "../../raft/types.ts";

interface Batch {
  bytes: number;
  /** Infinity if a deletion was not looked up. */
  tombstoneBytes: number;
}

/** What admitted commands will take beyond their size, until they are applied and a measurement shows it. */
export class PendingWrites {
  #batches: (Batch & { readonly index: Index })[] = [];
  #newest: Batch = { bytes: 0, tombstoneBytes: 0 };

  add(bytes: number, tombstoneBytes: number): void {
    this.#newest.bytes += bytes;
    this.#newest.tombstoneBytes += tombstoneBytes;
  }

  /**
   * Forgets the commands up to `applied`, and returns the bytes of the others. A key is deleted only once, so all deletions
   * together count for at most `tombstoneBytesMax`.
   */
  settle(applied: Index, lastIndex: Index, tombstoneBytesMax: number): number {
    this.#batches.push({ ...this.#newest, index: lastIndex });
    this.#newest = { bytes: 0, tombstoneBytes: 0 };
    // Entries beyond the end of the log were discarded by another leader.
    this.#batches = this.#batches.filter(
      ({ bytes, tombstoneBytes, index }) =>
        bytes + tombstoneBytes > 0 && index > applied && index <= lastIndex,
    );
    const sumOf = (field: keyof Batch): number => this.#batches.reduce((sum, each) => sum + each[field], 0);
    return sumOf("bytes") + Math.min(sumOf("tombstoneBytes"), tombstoneBytesMax);
  }
}
