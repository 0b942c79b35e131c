/** Limits of a member that are not settings, and that more than one file uses. */
import { frameBodyBytesMax } from "../rpc/wire-limits.ts";

/**
 * At most this many bytes of entries are on the way to one follower. A fast network needs this much to stay busy for
 * some milliseconds.
 */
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
 * The largest number of members. Each member dials each other member. More members probably come from a mistake, such
 * as a server that joins as a new node at each start.
 */
export const membersMax = 64;
/**
 * At most about this many bytes of rows are in one piece of a snapshot. The sender reads them in about a millisecond.
 */
export const snapshotPieceBytes = 256 * 1024;
/** At most this many received pieces of a snapshot wait for the worker of the store. */
export const snapshotPiecesAheadMax = 4;
