import { approximateSize } from "../../leveldb/properties.ts";
import type { Run } from "../../leveldb/run/run.ts";
import { deletionBytesOf, manifestBytesOf, mergeBytesOf } from "../../leveldb/space-needs.ts";
import { expiryPrefix } from "../../wire/expiry-row.ts";
import { ignoringDiskErrors } from "../datadir/scratch.ts";
import type { UsedParts } from "../member-parts.ts";
import type { SpaceUsage } from "./budget.ts";

type Neighbours = UsedParts<"config" | "store" | "persister" | "machine" | "raft" | "driver">;

/** The expiry of a key writes the key's name this many times: in a tombstone, in an event, and in the expiry index. */
const namesPerExpiry = 3;
/** A file's first and last key, its edges, are also in its footer, in MANIFEST, and twice in the reserve. */
export const edgeCopies = 4;
const edgeBytesMin = 4096;
const expiryIndex = { start: Uint8Array.of(expiryPrefix), limit: Uint8Array.of(expiryPrefix + 1) };

/** Measures what a member holds and needs. The figures of the table files are kept until the files change. */
export class UsageGauge {
  manifestBytes = 0;
  /** What the names of admitted commands will take as edges of files. It counts until `index` is flushed. */
  newEdgeBytes = 0;
  #edges: { readonly bytes: number; readonly index: number }[] = [];
  readonly #replica: Neighbours;
  #runs: readonly Run[] | undefined;
  #needs = { mergeBytes: 0, unbegunMergeBytes: 0, deletionBytes: 0 };
  #indexBytes: number | undefined;

  constructor(replica: Neighbours) {
    this.#replica = replica;
  }

  usageAt(freeBytes: number): SpaceUsage {
    const { persister, store, driver, raft, machine } = this.#replica;
    const { runs: files, memtableBytes, sealedBytes } = store.state;
    const { runs, pinnedBytes } = files;
    // A spill has left the memtables, so its files are no advance on their flush.
    const spilledBytes = runs.slice(0, files.spillCount).reduce((sum, { bytes }) => sum + bytes, 0);
    if (this.#runs !== runs) {
      // Each flush and merge writes MANIFEST anew beside the old one. The second copy is for its growth by deletions.
      const manifestBytes = manifestBytesOf(runs);
      const mergeBytes = mergeBytesOf(runs) + 2 * manifestBytes;
      const unbegunMergeBytes = mergeBytesOf(runs, false) + 1.5 * manifestBytes;
      this.#needs = { mergeBytes, unbegunMergeBytes, deletionBytes: deletionBytesOf(runs) };
      [this.#runs, this.#indexBytes, this.manifestBytes] = [runs, undefined, manifestBytes];
    }
    const storeBytes = files.fileBytes + spilledBytes + this.manifestBytes;
    const preparedBytes = files.preparedBytes - spilledBytes;
    // Measuring the expiry index may read from the disk, so it waits until the result could matter.
    if (machine.firstExpiryMs < Infinity && freeBytes < 16 * storeBytes)
      this.#indexBytes ??= orZeroIfCorrupt(() => approximateSize(runs, expiryIndex));
    else this.#indexBytes = undefined;
    const { index } = driver.applied;
    const unappliedBytes = index < persister.lastIndex ? persister.bytesAfter(index) : 0;
    // A member that has not admitted the names assumes that new files resemble the old ones.
    const rowBytes = Math.max(1, this.manifestBytes / 2, files.fileBytes + spilledBytes - this.manifestBytes);
    const unflushedBytes = memtableBytes + sealedBytes + unappliedBytes;
    const edgeBytes = Math.max(
      this.#edgeBytes(),
      (edgeCopies * this.manifestBytes * unflushedBytes) / rowBytes,
    );
    return {
      ...this.#needs,
      ...{ storeBytes, pinnedBytes, preparedBytes, logBytes: persister.bytes },
      segmentBytesMax: this.#replica.config.limits.segmentBytes,
      expiryBytes: namesPerExpiry * ((this.#indexBytes ?? 0) + machine.leases.attachedBytes),
      unloggedBytes: raft.unsyncedBytes,
      // A retired member flushes nothing.
      unflushedBytes: driver.isRetired ? 0 : unflushedBytes + edgeBytes,
    };
  }

  #edgeBytes(): number {
    const { raft, store } = this.#replica;
    if (this.newEdgeBytes >= edgeBytesMin) {
      this.#edges.push({ bytes: this.newEdgeBytes, index: raft.lastIndex });
      this.newEdgeBytes = 0;
    }
    this.#edges = this.#edges.filter(({ index }) => index > store.applied.index && index <= raft.lastIndex);
    return this.#edges.reduce((sum, { bytes }) => sum + bytes, 0);
  }
}

/** Returns the estimate, or 0 if a file is corrupt. The next command that reads that file reports the corruption. */
export function orZeroIfCorrupt(estimate: () => number): number {
  return ignoringDiskErrors(estimate) ?? 0;
}
