/**
 * At most this many writes of one client are in flight: sent, but not answered yet. When the client repeats a write,
 * the servers must still know its result. So they keep the results of twice as many writes of each client
 * (kv/state-limits.ts).
 */
export const inFlightMax = 128;
/**
 * The writes of one client that are in flight have at most this total size, in bytes. A single larger write is sent
 * alone. The leader reads the requests of a connection in order. So a read waits until the leader has received all
 * writes before it, and more bytes would take too long.
 */
export const inFlightBytesMax = 16 * 1024 * 1024;
/**
 * At most this many reads of one client are in flight: sent, but not answered yet. More reads would not make a server
 * faster, and a read that waits in the client costs less.
 */
export const readsInFlightMax = 1024;
/**
 * The time limit of one attempt to send a request, in ms. The client makes new attempts until one succeeds or the time
 * limit of the call has passed. An attempt has much less time than the call, so that the client soon leaves a leader
 * that hangs.
 */
export const attemptTimeoutMs = 1500;
/**
 * The client waits this long for a connection to one server, in ms. Then it asks the next server, and continues to
 * connect to the first one. A connection to the other side of the earth takes longer than this, but it may be ready
 * when the client asks that server again.
 */
export const connectPatienceMs = 300;
/**
 * When an attempt has at most this much time (ms) before the deadline of its call, even a healthy server may not answer.
 * So the error of the call then names the failure of an earlier attempt, if there was one.
 */
export const lastMomentMs = 50;
/** The reason in an error when no attempt was made. */
export const noneAsked = "no server was asked";
/**
 * A session is the numbered writes of one client. The servers end a session after some time without a write. After half
 * of this time, in ms, the client opens a new session instead of using the old one.
 */
export const sessionIdleMsMax = 300_000;
/**
 * The client rejects a call this long after its deadline, in ms. The last attempt ends at the deadline, and its result
 * says whether the request was sent. The error needs this result, so the client waits for it.
 */
export const deadlineGraceMs = 15;
/** When a client closes, it waits at most this long, in ms, for each server to close its side of the connection. */
export const clientCloseGraceMs = 1000;
/** The time limit for the status of one node, in ms. */
export const statusTimeoutMs = 1000;
/** `members()` looks for the leader for at most this long, in ms. Then it accepts the list of any other member. */
export const membersPatienceMs = 2000;
/**
 * A client reads a snapshot in pieces, and requests a piece again when the reply is lost. The time limit of a piece is
 * enough for this many attempts. Example: when it is 6 s, each attempt has 2 s.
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
 * When many programs change the same key, `update` pauses between its attempts, up to this long, in ms. With longer
 * pauses, a program could miss its time limit while the others succeed.
 */
export const conflictPauseMsMax = 100;
/**
 * The time to live of a lock, in ms, when the program names none. The holder outlasts several elections in this time,
 * and other programs do not wait long for a holder that has died.
 */
export const defaultLockTtlMs = 10_000;
