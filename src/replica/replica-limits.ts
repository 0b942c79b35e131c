/** Fixed limits of a replica that several files share. */
import { defaultLimits } from "../config/config.ts";
import { frameBodyBytesMax } from "../rpc/wire-limits.ts";

/** The most bytes of unacknowledged entries in flight to one follower: enough to keep a fast network busy for a few ms. */
export const windowBytesMax = 4 * 1024 * 1024;
/**
 * The largest command in bytes. The command must fit into a frame between peers, and its value must fit into a reply.
 */
export const commandBytesMax = frameBodyBytesMax - 4096;
/**
 * A client estimates the cluster's lease clock to choose its session's start time. The estimate may be at most this many ms
 * ahead. It can be ahead because the lease clock stops while there is no leader, but the client's clock keeps running.
 */
export const bornAheadMsMax = 60_000;
/**
 * The maximum number of members; every member connects to all others. A larger cluster is probably a mistake, such as a
 * server that joins as a new node at each start.
 */
export const membersMax = 64;
/** The approximate maximum size of one piece of a snapshot. The sender reads this much from its store in about 1 ms. */
export const snapshotPieceBytes = 256 * 1024;
/** A snapshot download pauses when this many received pieces are waiting for the store to write them. */
export const snapshotPiecesAheadMax = 4;

/** Returns the memtable's size limit while the store is still small. `bytesMax` is the setting `limits.memtableBytes`. */
export function firstMemtableBytes(bytesMax: number): number {
  // A setting above the default means that the operator wants fewer flushes. Then even a small store uses the full size.
  return bytesMax > defaultLimits.memtableBytes ? bytesMax : 8 * 1024 * 1024;
}
