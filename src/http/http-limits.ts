/** The maximum size of a request line with its headers, in bytes. A key of 64 KiB fits, even if each byte is escaped. */
export const headBytesMax = 256 * 1024;
/** The maximum number of headers in a request. Browsers send about 20. */
export const headersMax = 100;
/** The maximum size of a JSON body, in bytes. The event loop parses a body in one step, and Raft waits meanwhile. */
export const jsonBytesMax = 256 * 1024;
/** The maximum size of a body that needs no login, in bytes. The longest name and password fit, with escapes. */
export const publicBodyBytesMax = 16 * 1024;
/** A connection stops reading when this many bytes of input are unused. A stream waits when this many bytes are unsent. */
export const bufferedBytesMax = 64 * 1024;

/**
 * How long a client may take, in ms: for the TLS handshake and the first head together, for each later head, and for each
 * `progressBytesMin` bytes of a body.
 */
export const receiveMsMax = 10_000;
/** A client that sends or reads fewer bytes than this in its time counts as stuck. */
export const progressBytesMin = 16 * 1024;
/** How long a client may take to read `progressBytesMin` bytes, in ms. The buffers of TCP hide the first megabytes. */
export const sendMsMax = 60_000;
/** How long a connection may be unused, in ms. Longer than a minute, the default interval of Prometheus. */
export const idleMsMax = 75_000;
/** How long a connection discards input after its last response, in ms. An earlier close could destroy the response. */
export const lingerMsMax = 2_000;
/** When the server stops, it closes all connections after this many milliseconds. */
export const stopMsMax = 200;
/** Milliseconds between two checks of the time limits above. */
export const sweepEveryMs = 1_000;

/** After this many milliseconds of a turn of the event loop, further parsing and encoding waits for the next turn. */
export const turnMsMax = 2;
/** A step with at most this many bytes of input is short. The head of an ordinary request fits. */
export const shortStepBytesMax = 2048;
/** One step encodes about this many characters of JSON, which takes up to 2 ms. */
export const jsonPieceLength = 128 * 1024;

/** The time limit of a call to the cluster, in ms. It outlasts several elections. */
export const callMsMax = 5_000;
/**
 * The share of the connections that each kind of work may take; one is always allowed. The rest stays free for health
 * checks. A backup takes a thread, and disk space for the whole database, so only one runs at a time.
 */
export const connectionShares = {
  requests: 1 / 2,
  "event streams": 1 / 4,
  "checks of passwords": 1 / 8,
  backups: 0,
};
/** The share of `limits.clientBytes` for bodies that wait for the cluster. Each is copied a few times on its way. */
export const bodyShareMax = 1 / 4;
/** Milliseconds between two progress events of a stream. They keep proxies from closing a quiet stream. */
export const keepAliveEveryMs = 15_000;

/** The number of rows in a list without the parameter `limit`, and the highest `limit`. */
export const listRowsDefault = 1_000;
export const listRowsMax = 10_000;
/** A list ends after the row with which its keys and values reach this many bytes. */
export const listBytesMax = 1024 * 1024;

/** The maximum number of open clients, one for each login and address. Each has a session and buffers. */
export const clientsMax = 1024;
/** A client is closed when no request has used it for this many milliseconds. */
export const clientIdleMsMax = 60_000;
