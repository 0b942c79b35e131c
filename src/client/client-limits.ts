/**
 * At most this many writes of one client are in flight: sent, but not answered yet. When the client repeats a write,
 * the servers must still know its result. So they keep the results of twice as many writes of each client
 * (kv/state-limits.ts).
 */
export const inFlightMax = 128;
/**
 * The writes of one client that are in flight have at most this total size, in bytes. A single larger write is sent
 * alone. Reads share the connection and wait behind these writes, so a higher limit would delay reads too much.
 */
export const inFlightBytesMax = 16 * 1024 * 1024;
/**
 * At most this many reads of one client are in flight: sent, but not answered yet. More reads would not make a server
 * faster, and a read that waits in the client costs less.
 */
export const readsInFlightMax = 1024;
/**
 * The timeout of one attempt to send a request, in ms. It is much shorter than the default timeout of the whole call, so
 * that there is time to retry on another server when the leader hangs.
 */
export const attemptTimeoutMs = 1500;
/**
 * How long the client waits for a connection to a server before it tries the next server, in ms. Connecting continues in
 * the background, so a distant server may be ready when the client tries it again.
 */
export const connectPatienceMs = 300;
/**
 * Attempts with a timeout of at most this many ms, just before the call's deadline, can time out even on a healthy server.
 * The call then reports the previous attempt's failure, if any, because it is more informative.
 */
export const lastMomentMs = 50;
/** The default reason in a call's error message, used until an attempt has failed and supplies a real one. */
export const noneAsked = "no server was asked";
/**
 * After this long without a write, in ms, the client opens a new session for its next write. The servers expire an idle
 * session after twice this time.
 */
export const sessionIdleMsMax = 300_000;
/**
 * A call is rejected this many ms after its deadline. That gives its last attempt time to report whether the request was
 * sent, which decides between the outcomes `not-done` and `unknown`.
 */
export const deadlineGraceMs = 15;
/** When a client closes, it waits at most this long, in ms, for each server to close its side of the connection. */
export const clientCloseGraceMs = 1000;
/** How long `status()` waits for each node's answer, in ms. */
export const statusTimeoutMs = 1000;
/** `members()` looks for the leader for at most this long, in ms. Then it accepts the list of any other member. */
export const membersPatienceMs = 2000;
/**
 * The timeout for fetching one piece of a snapshot is split among this many attempts, so that there is time to retry
 * after a lost reply. Example: with a timeout of 6 s, each attempt gets 2 s.
 */
export const snapshotTriesMin = 3;
/**
 * The wanted size of a page of a scan, in bytes. A scan has at most two pages in memory: the one that the program uses,
 * and the next one.
 */
export const pageBytes = 256 * 1024;
/**
 * The largest number of keys, and of their bytes, in one request of `getMany`. For more keys, the client sends several
 * requests, which all read the same revision.
 */
export const keysPerRequestMax = 5000;
export const keyBytesPerRequestMax = 1024 * 1024;
/**
 * `deleteRange` deletes a large range in slices of at most this many keys. One transaction can delete twice as many, so a
 * slice still succeeds when other programs add keys to it meanwhile.
 */
export const keysPerSliceMax = 5000;
/**
 * The longest backoff of `update` and `rename` after a conflicting write, in ms. With a longer one, a client could time
 * out while its competitors keep succeeding.
 */
export const conflictPauseMsMax = 100;
/**
 * The default time to live of a lock, in ms: long enough to survive several Raft elections, and short enough that a dead
 * holder does not block others for long.
 */
export const defaultLockTtlMs = 10_000;
