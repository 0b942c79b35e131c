/**
 * Limits of the replicated state. With different limits, two replicas would apply the same command in different ways. So the
 * limits are constants, and no options of a node.
 */

/** A client's session expires after this many ms without a command, measured on the cluster's lease clock. */
export const sessionLifeMs = 600_000;
/**
 * At most this many sessions are open at the same time. When another one opens, the session whose last command is the oldest
 * ends. A session takes about 200 bytes, and about 50 for each result that its client has not acknowledged: usually one, at
 * most `sessionResultsMax`.
 */
export const sessionsMax = 65_536;
/**
 * The maximum number of results that a session keeps until the client acknowledges them. So a client can have at most
 * this many commands under way in one session.
 */
export const sessionResultsMax = 256;
/** The maximum length of a session's name, in bytes. The client library generates names of 21 bytes. */
export const sessionNameBytesMax = 64;
/**
 * The highest timestamp that a command may carry, in ms: the maximum of a Date. The cluster's clock never goes back, so
 * without this limit a single timestamp near 2 ** 53 would make all later time arithmetic inexact.
 */
export const commandTimeMsMax = 8_640_000_000_000_000;
/** The largest `Result.payload` that a session keeps for retries. If it is larger, a retry gets ErrResultGone. */
export const keptPayloadBytesMax = 1024;
/**
 * The memory limit for the result payloads that all sessions keep for retries, including `keptPayloadOverheadBytes` for
 * each. Above it, the oldest payloads are dropped.
 */
export const keptPayloadsBytesMax = 32 * 1024 * 1024;
/** About how many bytes of memory a result payload that is kept for retries takes in addition to its own bytes. */
export const keptPayloadOverheadBytes = 128;
/**
 * The maximum number of keys that one transaction may visit. A comparison or an operation on one key visits one key. On a
 * range, it visits each existing key, and each key that this transaction has deleted before. Tombstones in the store are
 * not counted, because each replica purges them at a different time.
 */
export const visitedKeysMax = 10_000;
/**
 * The maximum number of bytes of values that one transaction may read from the store, also for its comparisons. Reading
 * that much takes about 30 ms.
 */
export const readBytesMax = 64 * 1024 * 1024;
/** The maximum number of bytes of keys and values that one transaction may change: twice the default limit of a value. */
export const changedBytesMax = 16 * 1024 * 1024;
/** The maximum number of bytes that one transaction may return, chosen so that its result fits into one reply. */
export const returnedBytesMax = 16 * 1024 * 1024;
/**
 * The maximum number of comparisons and operations in one transaction, in both branches and in nested transactions
 * together.
 */
export const transactionPartsMax = 2 * visitedKeysMax;
/** Transactions may be nested at most this many levels deep. The outermost transaction is the first level. */
export const transactionDepthMax = 8;
/** The shortest time to live of a key or a lease, in ms. A shorter one could run out before the write is acknowledged. */
export const ttlMsMin = 10;
/** The longest time to live of a key or a lease, in ms: 10 years with their leap days. */
export const ttlMsMax = 3653 * 86_400_000;
/** At most this many leases exist at the same time. Each takes about 200 bytes of memory. */
export const leasesMax = 500_000;
/** The maximum number of keys of one lease. One command must be able to delete them all. */
export const leaseKeysMax = visitedKeysMax;
/** About how many bytes of memory a key of a lease takes in addition to its own bytes. */
export const attachedOverheadBytes = 128;
/** The maximum number of bytes of the keys of one lease, with `attachedOverheadBytes` for each. Values do not count. */
export const leaseKeyBytesMax = 8 * 1024 * 1024;
/**
 * The maximum bytes of the keys of all leases, with `attachedOverheadBytes` for each. Replicas hold these keys in memory.
 */
export const attachedBytesMax = 128 * 1024 * 1024;
/** One command renews at most this many leases. That takes about 2 ms. */
export const renewalsMax = 1024;
/**
 * The maximum number of leases and keys that one `expire` command may process. Its last lease may exceed the limit, because
 * a lease is always deleted with all its keys.
 */
export const expireCountMax = 4096;
/** An `expire` command stops after processing this many bytes of keys and values, and leaves the rest to the next one. */
export const expireBytesMax = 4 * 1024 * 1024;
