/**
 * Limits of the replicated state. With different limits, two replicas would apply the same command in different ways. So the
 * limits are constants, and no options of a node.
 */

/**
 * A session (the numbered commands of one client) ends when this many milliseconds of lease time have passed since its last
 * command. Lease time is a clock of the cluster that runs only while a leader works.
 */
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
/** The maximum number of bytes of a session's name. The names that clients choose have 21. */
export const sessionNameBytesMax = 64;
/**
 * The latest time that a command may carry, in ms: the last one that a Date can hold. The clock of the cluster never goes
 * back. So after one command with a time near 2 ** 53, the cluster would calculate with inexact numbers for ever.
 */
export const commandTimeMsMax = 8_640_000_000_000_000;
/**
 * The maximum number of bytes of a payload that a session keeps. A payload is what a command returns besides its
 * status. It is kept because the client may send the same command again.
 */
export const keptPayloadBytesMax = 1024;
/**
 * The maximum number of bytes of payloads that all sessions keep together, with `keptPayloadOverheadBytes` for each
 * payload. Above this limit, the payloads of the oldest log entries are dropped.
 */
export const keptPayloadsBytesMax = 32 * 1024 * 1024;
/** About how many bytes of memory a kept payload takes in addition to its own bytes. */
export const keptPayloadOverheadBytes = 128;
/**
 * The maximum number of keys that one transaction may visit. A comparison or an operation on one key visits one key. On a
 * range, it visits each existing key, and each key that this transaction has deleted before. Other deleted keys do not
 * count: each replica removes them from its store at another time, and all replicas must count the same.
 */
export const visitedKeysMax = 10_000;
/**
 * The maximum number of bytes of values that one transaction may read from the store, also for its comparisons. This takes
 * about 30 ms.
 */
export const readBytesMax = 64 * 1024 * 1024;
/** The maximum number of bytes of keys and values that one transaction may change: twice the default limit of a value. */
export const changedBytesMax = 16 * 1024 * 1024;
/** The maximum number of bytes that one transaction may return. They fit into one reply. */
export const returnedBytesMax = 16 * 1024 * 1024;
/**
 * The maximum number of comparisons and operations in one transaction, in both branches and in nested transactions
 * together.
 */
export const transactionPartsMax = 2 * visitedKeysMax;
/** Transactions may be nested at most this many levels deep. The outermost transaction is the first level. */
export const transactionDepthMax = 8;
/** The shortest time to live of a key or a lease, in ms. A write takes a few milliseconds itself. */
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
/** The same limit for the keys of all leases together. Each replica has these keys in memory. */
export const attachedBytesMax = 128 * 1024 * 1024;
/** One command renews at most this many leases. That takes about 2 ms. */
export const renewalsMax = 1024;
/** One command `expire` looks at no more than this many leases and keys, besides the keys of its last lease. */
export const expireCountMax = 4096;
/** A command `expire` ends early after this many bytes of keys and values. */
export const expireBytesMax = 4 * 1024 * 1024;
