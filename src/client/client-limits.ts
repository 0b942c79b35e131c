import { sessionResultsMax } from "../wire/state-limits.ts";

/**
 * The maximum number of writes that one client has in flight (sent, but not answered yet). Any of them may be retried, so
 * this must not exceed the number of results that the servers keep per session.
 */
export const inFlightMax = sessionResultsMax;
/**
 * The maximum total size of one client's writes in flight, in bytes. A write above this size is sent alone. The limit
 * keeps reads from waiting too long behind writes on the same connection.
 */
export const inFlightBytesMax = 16 * 1024 * 1024;
/**
 * At most this many reads of one client are in flight: sent, but not answered yet. Further reads are queued in the
 * client, because sending more would not make the server answer faster.
 */
export const readsInFlightMax = 1024;
/**
 * The timeout of one attempt to send a request, in ms. It is much shorter than the default timeout of the whole call, so
 * that there is time to retry on another server when the leader hangs.
 */
export const attemptTimeoutMs = 1500;
/**
 * The shortest timeout of an attempt to log in or to hash a password, in ms. It is long because hashing is slow, and the
 * server may have other passwords queued.
 */
export const passwordAttemptMs = 3000;
/** Another attempt would begin the hash again, so the first one gets all of a call's time limit but the last 2 s. */
export function passwordAttemptMsOf(timeoutMs: number): number {
  return Math.max(passwordAttemptMs, timeoutMs - 2000);
}
/**
 * How long the client waits for a connection to a server before it tries the next server, in ms. Connecting continues in
 * the background, so a distant server may be ready when the client tries it again.
 */
export const connectPatienceMs = 300;
/**
 * An attempt with a time limit of at most this many ms can time out even on a healthy server. Such attempts happen just
 * before a call's deadline. So if one times out, the call's error message reports the previous failure instead.
 */
export const lastMomentMs = 50;
/**
 * A call's error message quotes the failure of the last attempt. If no attempt has failed yet, it quotes this text instead.
 */
export const noneAsked = "no server was asked";
/**
 * After this long without a write, in ms, the client opens a new session for its next write. The servers expire an idle
 * session after twice this time.
 */
export const sessionIdleMsMax = 300_000;
/**
 * After a call's deadline, the client waits this many more ms before it rejects the call. During this time it may learn that
 * the request was never sent. It can then report the outcome `not-done` instead of `unknown`.
 */
export const deadlineGraceMs = 15;
/** When a client closes, it waits at most this long, in ms, for each server to close its side of the connection. */
export const clientCloseGraceMs = 1000;
/** How long `status()` waits for each node's answer, in ms. */
export const statusTimeoutMs = 1000;
/** How long `members()` tries to get the member list from the leader, in ms, before it accepts a follower's list. */
export const membersPatienceMs = 2000;
/**
 * The time limit of one attempt to fetch a snapshot chunk is the request's timeout divided by this number. This leaves time
 * to retry after a lost reply. Example: with a timeout of 6 s, each attempt gets 2 s.
 */
export const snapshotTriesMin = 3;
/**
 * The target size of one page of results in a range scan, in bytes. A scan keeps at most two pages in memory: the page that
 * the program is reading, and the next one.
 */
export const pageBytes = 256 * 1024;
/**
 * Limits on the number and total size of the keys in one request. `getMany` splits a longer list into several requests,
 * which all read the same revision.
 */
export const keysPerRequestMax = 5000;
export const keyBytesPerRequestMax = 1024 * 1024;
/**
 * `deleteRange` deletes a large range in slices of at most this many keys, with one transaction per slice. The number is
 * half of a transaction's key limit, because other clients may add keys to a slice before it is deleted.
 */
export const keysPerSliceMax = 5000;
/**
 * The longest pause, in ms, before `update`, `rename` or `transact` retries after a conflicting write. It is short so that a
 * call that has already retried several times still gets enough attempts before its timeout.
 */
export const conflictPauseMsMax = 100;
/** For this many ms, a repeated attempt of `transact` holds up the client's other transactions with the same keys. */
export const firstHoldMs = 500;
/** A client that commits transactions on one key without a break pauses after this many ms, so that others get a chance. */
export const soleSliceMs = 500;
/** The same after the client has lost a commit to another one. */
export const contestedSliceMs = 50;
/**
 * The default time to live of a lock, in ms: long enough to survive several Raft elections, and short enough that a dead
 * holder does not block others for long.
 */
export const defaultLockTtlMs = 10_000;
