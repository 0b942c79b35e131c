import { assert } from "../lib/assert.ts";
import type { Index } from "../raft/types.ts";
import type { LogMap } from "./log-map.ts";
import { segmentHeaderBytes } from "./segment.ts";

/** Limits which entries may be dropped when the log is compacted. */
export interface Keep {
  /** The last index that compaction may drop. The store has applied the entries up to here and synced their changes. */
  readonly upTo: Index;
  /**
   * The number of newest entries to keep, so that a lagging follower needs no snapshot. Compaction may keep fewer, as long
   * as the kept entries take at least `tailBytes` bytes.
   */
  readonly tailEntries: number;
  /** Compaction may keep fewer than `tailEntries` entries if the kept ones take at least this many bytes on disk. */
  readonly tailBytes: number;
}

/** Returns whether compaction may delete the log's oldest segment file. The only remaining segment is never deleted. */
export function mayDropFirst({ segments, lastIndex }: LogMap, keep: Keep): boolean {
  const { upTo, tailEntries, tailBytes } = keep;
  assert(tailEntries >= 0 && tailBytes >= 0, "what has to stay is counted");
  const [first, ...later] = segments;
  if (first === undefined || later.length === 0 || first.to > upTo + 1) return false;
  if (lastIndex + 1 - first.to >= tailEntries) return true;
  let bytes = 0;
  for (const { contentBytes, from, to } of later) if (from < to) bytes += contentBytes - segmentHeaderBytes;
  return bytes >= tailBytes;
}
