/** The maximum size of a request line with its headers, in bytes. A key of 64 KiB fits, even if each byte is escaped. */
export const headBytesMax = 256 * 1024;
/** The maximum number of headers in a request. Browsers send about 20. */
export const headersMax = 100;
/** The maximum size of a JSON body, in bytes. Parsing a body blocks the event loop, so a large one would delay Raft. */
export const jsonBytesMax = 256 * 1024;
/** The maximum body size for routes that need no login, in bytes. It fits a login with the longest name and password. */
export const publicBodyBytesMax = 16 * 1024;
/**
 * A connection stops reading when this many received bytes wait to be parsed. A streamed response pauses when this many
 * bytes wait to be sent.
 */
export const bufferedBytesMax = 64 * 1024;

/**
 * A client has this many ms to send the request line and the headers, including any TLS handshake. It then has the same time
 * for every `progressBytesMin` bytes of the body.
 */
export const receiveMsMax = 10_000;
/**
 * The minimum transfer rate. A client must send this many bytes of a request body per `receiveMsMax`, and read this many
 * bytes of a response per `sendMsMax`. A slower client is disconnected.
 */
export const progressBytesMin = 16 * 1024;
/**
 * The send timeout, in ms. Once the TCP buffers are full, a client must read at least `progressBytesMin` bytes of the
 * response within this time.
 */
export const sendMsMax = 60_000;
/**
 * An idle connection is closed after this many ms. Prometheus scrapes once a minute by default, so its connection stays open
 * between scrapes.
 */
export const idleMsMax = 75_000;
/**
 * How long a connection keeps discarding input after its last response, in ms. Closing with unread input causes a TCP
 * reset, which could make the client lose that response.
 */
export const lingerMsMax = 2_000;
/** When the server stops, open HTTP connections get this many ms to finish their responses. Then they are closed. */
export const stopMsMax = 200;
/** The interval, in ms, at which the listener closes connections that have timed out. */
export const sweepEveryMs = 1_000;

/**
 * The time budget for HTTP parsing and encoding, in ms per turn of the event loop. Work that does not fit waits for the next
 * turn. Short tasks and long tasks have separate budgets (see `TurnBudget`).
 */
export const turnMsMax = 2;
/**
 * Parsing an HTTP input of up to this many bytes counts as a short task. The scheduler (`TurnBudget`) does not make short
 * tasks wait behind long ones. Typical request headers are below this size.
 */
export const shortStepBytesMax = 2048;
/** Large JSON responses are encoded in pieces of about this many characters. One piece takes up to 2 ms. */
export const jsonPieceLength = 128 * 1024;

/** The time limit of a call to the cluster, in ms. It is long enough for several elections. */
export const callMsMax = 5_000;
/**
 * The fraction of the HTTP connection limit that each kind of work may use. The remaining connections stay free for health
 * checks.
 *
 * Every kind gets at least one connection, even with the fraction 0. So backups run one at a time, which is intended: each
 * needs a thread and much disk space.
 */
export const connectionShares = {
  requests: 1 / 2,
  "event streams": 1 / 4,
  "checks of passwords": 1 / 8,
  backups: 0,
};
/**
 * The fraction of the memory limit for clients (`limits.clientBytes`) that the bodies of all pending requests may use
 * together. The fraction is low, because the server copies each body a few times.
 */
export const bodyShareMax = 1 / 4;
/** The interval, in ms, between progress events on a watch stream. They keep proxies from closing a quiet stream. */
export const keepAliveEveryMs = 15_000;

/** The default and the maximum of the query parameter `limit`, the number of rows in a list response. */
export const listRowsDefault = 1_000;
export const listRowsMax = 10_000;
/** The server stops adding rows to a list response once their keys and values total this many bytes. */
export const listBytesMax = 1024 * 1024;

/**
 * The maximum number of in-process KVClients that execute HTTP requests. Each pair of login and remote host gets its own
 * KVClient.
 */
export const clientsMax = 1024;
/** An internal KVClient (local-clients.ts) is closed when no HTTP request has used it for this many milliseconds. */
export const clientIdleMsMax = 60_000;
