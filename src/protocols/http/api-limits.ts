/** The maximum size of a JSON body, in bytes. Parsing a body blocks the event loop, so a large one would delay Raft. */
export const jsonBytesMax = 256 * 1024;
/** A transaction may have more, because it is parsed in steps. The longest step grows with the number of JSON values. */
export const transactionBytesMax = 4 * 1024 * 1024;
export const transactionValuesMax = 100_000;
/** The maximum body size for routes that need no login, in bytes. It fits a login with the longest name and password. */
export const publicBodyBytesMax = 16 * 1024;
/** Large JSON responses are encoded in pieces of about this many characters. One piece takes up to 2 ms. */
export const jsonPieceLength = 128 * 1024;

/** The time limit of a call to the cluster, in ms. It is long enough for several elections. */
export const callMsMax = 5_000;
/**
 * The fraction of the HTTP connection limit that each kind of work may use. The listener keeps room for health checks.
 *
 * Every kind gets at least one connection, even with the fraction 0. So backups run one at a time, which is intended: each
 * needs a thread and much disk space.
 */
export const connectionShares = {
  requests: 1 / 2,
  "event streams": 1,
  "checks of passwords": 1 / 8,
  "requests for locks": 1 / 10,
  backups: 0,
};
/** How a full port treats each kind of work. */
export const connectionUses = {
  nothing: "request",
  "checks of passwords": "request",
  requests: "call",
  backups: "call",
  "event streams": "stream",
  "requests for locks": "stream",
} as const;
/**
 * The fraction of the memory limit for clients (`limits.clientBytes`) that the bodies of all pending requests may use
 * together. The fraction is low, because the server copies each body a few times.
 */
export const bodyShareMax = 1 / 4;
/** The maximum of the parameter `wait`, in ms. */
export const lockWaitMsMax = 86_400_000;
/** The interval, in ms, between progress events on a watch stream. They keep proxies from closing a quiet stream. */
export const streamKeepAliveMs = 15_000;

/** The default and the maximum of the query parameter `limit`, the number of rows in a list response. */
export const listRowsDefault = 1_000;
export const listRowsMax = 10_000;
/** The server stops adding rows to a list response once their keys and values total this many bytes. */
export const httpListBytesMax = 1024 * 1024;

/**
 * The maximum number of in-process KVClients that execute HTTP requests. Each pair of login and remote host gets its own
 * KVClient.
 */
export const clientsMax = 1024;
/** An internal KVClient (local-clients.ts) is closed when no HTTP request has used it for this many milliseconds. */
export const clientIdleMsMax = 60_000;
