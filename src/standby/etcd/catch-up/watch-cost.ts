/**
 * Estimates whether etcd can afford a watch from an old revision.
 *
 * Every 100 ms, etcd reads the whole backlog of such a watch into memory while all writes wait, and sends the first 1,000
 * revisions as one message. etcd does not report a backlog's size, only the number of its revisions.
 */
import { firstKey } from "../etcd-members.ts";
import type { EtcdState } from "../etcd-state.ts";
import { counted, type MemberLink, RemoteError } from "../member-link.ts";
import { splitResponse } from "../revisions.ts";

/** The largest backlog that a watch may have. etcd reads such a backlog in about 30 ms. */
const [backlogBytesMax, backlogRevisionsMax] = [24 * 1024 * 1024, 16_000];
const [responseRevisions, roundMs] = [1_000, 100];
/** A probe makes etcd read this many more revisions of unknown size. The number must divide `responseRevisions`. */
const probeRevisions = 50;
/** The approximate rate at which a snapshot is fetched and checked. */
const snapshotBytesPerMs = 50_000;
const probeMsMax = 15_000;

/** Whether the backlog from the revision `from` on is certainly small, or is no larger than a probe. */
export function isSmall(from: number, { revision, usedBytes }: EtcdState): boolean {
  const count = revision - from;
  return count <= probeRevisions || (count <= backlogRevisionsMax && usedBytes <= backlogBytesMax);
}

/** Whether a watch is too far behind, judged by a response of `bytes` that begins `count` revisions before etcd's newest. */
export function isFarBehind(count: number, bytes: number): boolean {
  const backlogBytes = (bytes * count) / responseRevisions;
  return count > 2 * backlogRevisionsMax || (count > responseRevisions && backlogBytes > 2 * backlogBytesMax);
}

/**
 * Measures the backlog with watches that begin ever earlier, so that etcd never reads much more than it can afford. Resolves
 * with false if the backlog is too large, or if a snapshot would be quicker than the probes. `progress` throws to cancel.
 */
export async function provesSmall(
  link: MemberLink,
  from: number,
  { revision, fileBytes }: EtcdState,
  progress: () => void,
): Promise<boolean> {
  const count = revision - from;
  if (count > backlogRevisionsMax || (count / probeRevisions) * roundMs > fileBytes / snapshotBytesPerMs)
    return false;
  const sums: number[] = [];
  for (let start = revision - probeRevisions; start > from; start -= probeRevisions) {
    progress();
    const { bytes, newest = revision } = await probe(link, start);
    const sum = bytes + (sums.at(-responseRevisions / probeRevisions) ?? 0);
    sums.push(sum);
    // Extrapolate: the rest of the backlog is probably like the measured part.
    const known = Math.max(revision - start, Math.min(newest - start, responseRevisions));
    if ((sum * (newest - from)) / known > backlogBytesMax || newest - from > backlogRevisionsMax)
      return false;
  }
  return true;
}

/** Resolves with the size of a watch's first events from `start` on, or Infinity if they are compacted or too large. */
async function probe(link: MemberLink, start: number): Promise<{ bytes: number; newest?: number }> {
  const tooMuch = { bytes: Number.POSITIVE_INFINITY };
  const read = (response: Uint8Array): { bytes: number; newest?: number } | undefined => {
    const { head, events } = splitResponse(response);
    if (head.canceled) return tooMuch;
    return events.length > 0
      ? { bytes: events.length, newest: counted(head.header?.revision ?? 0n) }
      : undefined;
  };
  const request = { createRequest: { key: firstKey, rangeEnd: firstKey, startRevision: start } };
  const size = await link.probeWatch(request, probeMsMax, read, backlogBytesMax).catch((error: unknown) => {
    if (error instanceof RemoteError && error.isOversized) return tooMuch;
    throw error;
  });
  if (size === undefined) throw new RemoteError({ kind: "broken", text: "its watch brings nothing" });
  return size;
}
