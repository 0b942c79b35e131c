/** Limits of the service that cannot be configured. */
import { snapshotPiecesAheadMax } from "../replica/replica-limits.ts";

/**
 * The maximum number of pending requests to join, to change the members or to transfer the leadership. Only operators and
 * starting servers send them.
 */
export const memberWaitersMax = 256;

/**
 * The maximum number of snapshots that may be open at the same time. An open snapshot keeps old files of the store on
 * the disk.
 */
export const snapshotsMax = 8;
/**
 * A client may open a snapshot only while fewer than this many snapshots are open. The limit is lower than `snapshotsMax`,
 * so that clients always leave some snapshots for the members of the cluster.
 */
export const clientSnapshotsMax = 6;
/**
 * How many completed snapshot transfers are remembered, so that a receiver can retry the last piece if the reply was lost.
 */
export const finishedSnapshotsMax = 8;
/**
 * After a snapshot's receiver loses its connection, the snapshot stays open for this many ms, so that the receiver can
 * reconnect and continue.
 */
export const snapshotLostMsMax = 3_000;
/**
 * Limits the queue of requests for snapshot pieces that wait because of the rate limit. Once this many requests wait, a
 * client's request gets ErrBusy. A low limit is enough, because only a few clients can fetch snapshots at once.
 */
export const clientPiecesMax = 64;
/** The most requests for snapshot pieces that one member may have queued. A real member never sends this many. */
export const peerPiecesMax = 4 * snapshotPiecesAheadMax;

/**
 * At most this many requests of one connection may wait for an answer. When the limit is reached, the server stops reading
 * from the connection until it has answered half of the requests.
 */
export const openRequestsMax = 2_048;
/**
 * The maximum number of unanswered requests per connection while the server is overloaded. The server counts as overloaded
 * when more than `unansweredReadsMax` reads are queued.
 */
export const openRequestsMaxWhenBehind = 16;
export const unansweredReadsMax = 1_024;

/**
 * The size limit of one page of a range read, in bytes. Only a page with a single record may be larger. With this limit, the
 * reply fits into a 128 KiB buffer and takes about 0.5 ms. Larger pages do not raise the throughput.
 */
export const pageBytesMax = 124 * 1024;
/** The page size for a range read that has a limit. It is larger, because the client waits for the whole list anyway. */
export const listBytesMax = 2 * 1024 * 1024;
/** The memory for the unfinished results of all transactions that only read. One of them may exceed it. */
export const slicedBytesMax = 64 * 1024 * 1024;
