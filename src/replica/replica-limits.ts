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
 * How far the start time that a client reports for its session may be ahead of the cluster's lease clock, in ms. It can
 * be ahead because the lease clock pauses while there is no leader, and the client's clock does not.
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
  // If the operator has raised `memtableBytes` above the default, use the full size from the start, for fewer flushes.
  return bytesMax > defaultLimits.memtableBytes ? bytesMax : 8 * 1024 * 1024;
}
