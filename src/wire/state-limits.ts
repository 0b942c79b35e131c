/**
 * Limits of the replicated state. They are not configurable, because replicas with different limits would apply the same
 * command differently.
 */

/** A client's session expires after this many ms without a command, measured on the cluster's lease clock. */
export const sessionLifeMs = 600_000;
/** An idempotency key is remembered for at least this many ms of the lease clock. */
export const idempotencyLifeMs = 600_000;
/**
 * The maximum number of open sessions. When one more opens, the least recently used session ends.
 * A session takes about 400 bytes of memory, besides its unacknowledged results (kv/session-table.ts).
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
 * The highest timestamp that a command may carry, in ms. It is the maximum of a Date. The limit keeps the cluster's clock
 * below 2 ** 53, above which numbers are inexact. That clock never goes back, so it could never recover from one huge
 * timestamp.
 */
export const commandTimeMsMax = 8_640_000_000_000_000;
/**
 * The maximum size, in bytes, of a result's payload that the servers keep to answer a retry. A larger payload is not kept,
 * and a retry of that command gets ErrResultGone.
 */
export const keptPayloadBytesMax = 1024;
/**
 * The maximum total size, in bytes, of the result data (payloads) that all sessions keep to answer retries. Above this
 * limit, the oldest payloads are dropped. Each payload counts as its size plus `keptPayloadOverheadBytes`.
 */
export const keptPayloadsBytesMax = 32 * 1024 * 1024;
/** The estimated bookkeeping memory, in bytes, for each result payload that a session keeps to answer retries. */
export const keptPayloadOverheadBytes = 128;
/**
 * The maximum number of keys that one transaction may visit.
 *
 * - A comparison or an operation on one key counts as 1.
 * - A range scan counts each existing key in the range, and each key there that this transaction has deleted.
 * - Tombstones in the store do not count, because each replica removes them at a different time.
 */
export const visitedKeysMax = 10_000;
/**
 * From level 5 on, the queries, clears and revocations of one transaction may pass this many keys, with this many bytes of
 * keys to delete. These keys do not count as visited. Later commands wait for about a second at this limit.
 */
export const scannedKeysMax = 1_000_000;
export const clearedBytesMax = 128 * 1024 * 1024;
/**
 * From level 6 on, this limits the work of a transaction that no other limit counts. One unit takes about a microsecond, so
 * a transaction that reaches the limit has outlasted the default timeout of its request.
 */
export const effortMax = 10_000_000;
export const effortOf = {
  /** A key that a query passes because it was put after the query's revision. */
  laterKey: 1,
  overdueKey: 4,
  /** Each byte of a key in a range. */
  keyByte: 1 / 2048,
  /** Each byte of a value that is sorted or returned, also if the transaction has put it, or takes the result back. */
  valueByte: 1 / 8192,
} as const;
/** One transaction may return this many rows. A server decodes and encodes them in one step. */
export const returnedRowsMax = 50_000;
/**
 * One transaction may read at most this many bytes of values from the store, including the reads for its comparisons.
 * Reading that much takes about 30 ms. A value counts also if only its metadata is read, except, from level 9 on, by a
 * comparison.
 */
export const readBytesMax = 64 * 1024 * 1024;
/** One transaction may change at most this many bytes of keys and values. That is twice the default maximum value size. */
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
/**
 * From level 5 on, a user who may write no key gets no lease while this many exist. Writers need the rest for their locks.
 */
export const readerLeasesMax = leasesMax / 2;
/** At most this many keys may be attached to one lease, so that a single command can delete them all when the lease ends. */
export const leaseKeysMax = visitedKeysMax;
/**
 * `leaseKeysMax` and `leaseKeyBytesMax` from level 5 on, where a lease can end over several iterations of the event loop.
 */
export const wideLeaseKeysMax = 100_000;
export const wideLeaseKeyBytesMax = 32 * 1024 * 1024;
/** The estimated bookkeeping memory, in bytes, for each key that is attached to a lease. */
export const attachedOverheadBytes = 128;
/** The maximum total size of the keys attached to one lease. A key's size is its length plus `attachedOverheadBytes`. */
export const leaseKeyBytesMax = 8 * 1024 * 1024;
/**
 * The maximum total size of all keys that have a lease. Every replica holds these keys in memory. A key's size is its length
 * plus `attachedOverheadBytes`.
 */
export const attachedBytesMax = 128 * 1024 * 1024;
/** One command renews at most this many leases. That takes about 2 ms. */
export const renewalsMax = 1024;
/**
 * The maximum number of leases and keys that one `expire` command processes. The command may exceed this limit to finish a
 * lease, because a lease and all its keys are always deleted together.
 */
export const expireCountMax = 4096;
/** An `expire` command stops after this many bytes of keys and values. The next `expire` command continues the work. */
export const expireBytesMax = 4 * 1024 * 1024;
/** One `sweep` command removes at most this many rows of the expiry index. That takes about 2 ms. */
export const sweptRowsMax = 512;
/** The maximum number of users. It is low because deleting a role may rewrite every user, which blocks the event loop. */
export const usersMax = 4096;
/** The maximum number of roles. There is a limit because every replica holds all roles in memory. */
export const rolesMax = 4096;
/**
 * When all users and roles together take this many bytes, no user, role or grant can be added. The limit makes sure that the
 * list of all users and roles fits into one reply.
 */
export const userBytesMax = 1024 * 1024;
/** The maximum number of roles per user. It bounds the time for merging their permissions, which blocks the event loop. */
export const userRolesMax = 32;
/** The maximum number of permissions per role. It bounds the cost of changing a role, which rewrites the whole list. */
export const rolePermissionsMax = 256;
/** The maximum length, in bytes, of the start or end of a permission's key range. It keeps permission checks fast. */
export const boundBytesMax = 1024;
/** The state machine remembers this many recent `kvraft auth reset` ids, so that it does not apply a reset twice. */
export const resetsKept = 16;
