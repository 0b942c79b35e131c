/** Fixed limits of a replica that several files share. */
import { defaultLimits } from "../config/defaults.ts";
import { frameBodyBytesMax } from "../rpc/wire-limits.ts";

/**
 * The leader sends at most this many bytes of entries to a follower before it waits for an acknowledgement. That is enough
 * to keep a fast network busy for a few ms.
 */
export const windowBytesMax = 4 * 1024 * 1024;
/**
 * The maximum size of a command, in bytes. A command must fit into one frame when it is sent to a peer. A value that it
 * writes must fit into the reply to a later read.
 */
export const commandBytesMax = frameBodyBytesMax - 4096;
/**
 * The leader refuses a new session whose start time is more than this many ms in the future. A start time slightly in the
 * future is normal, because the client only estimates the cluster's clock. That clock stops while there is no leader, but
 * the client's estimate keeps running.
 */
export const bornAheadMsMax = 60_000;
/**
 * The maximum number of members. The limit is low because every member connects to all others. A larger cluster is probably
 * the result of a mistake, such as a server that joins as a new node at each start.
 */
export const membersMax = 64;
/** The approximate maximum size of one piece of a snapshot. The sender reads this much from its store in about 1 ms. */
export const snapshotPieceBytes = 256 * 1024;
/** A download asks for this many pieces at a time, and pauses when as many wait for the store to write them. */
export const snapshotPiecesAheadMax = 4;

/** Returns the memtable's size limit while the store is still small. `bytesMax` is the setting `limits.memtableBytes`. */
export function firstMemtableBytes(bytesMax: number): number {
  // The limit is normally 8 MiB. An operator who raises the setting above its default wants fewer flushes, so in that case
  // use `bytesMax` even for a small store.
  return bytesMax > defaultLimits.memtableBytes ? bytesMax : 8 * 1024 * 1024;
}
