import type { Disk } from "../env/disk/disk.ts";
import { scrubStepBytes } from "../lib/file-scrub.ts";
import { batchSeed } from "./batch.ts";
import { BatchReader } from "./batch-reader.ts";
import { corruptionError } from "./log-errors.ts";
import type { LogOwner } from "./log-options.ts";
import { decodeSegmentHeader, segmentHeaderBytes } from "./segment.ts";
import type { StoredSegment } from "./stored-segment.ts";

/** Verifies the header of a segment, and the batches that are complete when the first step runs. */
export function* scrubSegment(disk: Disk, owner: LogOwner, segment: StoredSegment): Generator<number, void> {
  const { path, contentBytes } = segment;
  disk.forgetCached?.(path);
  const file = disk.open(path, "read");
  try {
    decodeSegmentHeader(file.read(0, segmentHeaderBytes), path, path.slice(path.lastIndexOf("/") + 1), owner);
    const reader = new BatchReader(
      file,
      path,
      segmentHeaderBytes,
      contentBytes,
      batchSeed(owner),
      scrubStepBytes,
    );
    for (let counted = 0; reader.next();) {
      if (reader.offset - counted < scrubStepBytes) continue;
      yield reader.offset - counted;
      counted = reader.offset;
    }
    if (reader.offset < contentBytes) throw corruptionError(path, reader.offset, "a batch", reader.problem);
  } finally {
    file.close();
  }
}
