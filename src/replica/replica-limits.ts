/** Fixed limits of a replica that several files share. */
import { defaultLimits } from "../config/config.ts";
import { frameBodyBytesMax } from "../rpc/wire-limits.ts";

/**
 * The leader sends at most this many bytes of entries to a follower before it waits for an acknowledgement. That is enough
 * to keep a fast network busy for a few ms.
 */
export const windowBytesMax = 4 * 1024 * 1024;
/**
 * The largest command in bytes. The command must fit into a frame between peers, and its value must fit into a reply.
 */
export const commandBytesMax = frameBodyBytesMax - 4096;
/**
 * The leader refuses a new session whose start time is more than this many ms in the future. The tolerance is needed because
 * the client only estimates the cluster's clock. While there is no leader, the cluster's clock stops, so the client's
 * estimate runs ahead.
 */
export const bornAheadMsMax = 60_000;
/**
 * The maximum number of members. The limit is low because every member connects to all others. A larger cluster is probably
 * the result of a mistake, such as a server that joins as a new node at each start.
 */
export const membersMax = 64;
/** The approximate maximum size of one piece of a snapshot. The sender reads this much from its store in about 1 ms. */
export const snapshotPieceBytes = 256 * 1024;
/** A snapshot download pauses when this many received pieces are waiting for the store to write them. */
export const snapshotPiecesAheadMax = 4;

/** Returns the memtable's size limit while the store is still small. `bytesMax` is the setting `limits.memtableBytes`. */
export function firstMemtableBytes(bytesMax: number): number {
  // The limit is normally 8 MiB. If the operator has raised the setting above its default, they want fewer flushes, so use
  // `bytesMax` from the start.
  return bytesMax > defaultLimits.memtableBytes ? bytesMax : 8 * 1024 * 1024;
}
