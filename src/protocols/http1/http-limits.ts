/** The maximum size of a request line with its headers, in bytes. A key of 64 KiB fits, even if each byte is escaped. */
export const headBytesMax = 256 * 1024;
/** The maximum number of headers in a request. Browsers send about 20. */
export const headersMax = 100;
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
 * After a network outage of two minutes, TCP's next retransmission can take another two. If the server gave up earlier, its
 * reset would be lost in the outage, and the client would wait for ever. So this many ms replace `sendMsMax` and
 * `lingerMsMax` for a watch, a lock request or a campaign. The port admits no more of those than it can afford anyway.
 */
export const outageMsMax = 300_000;
/**
 * An idle connection is closed after this many ms, because TCP may still be delivering its last response. A full port
 * closes idle connections earlier.
 */
export const idleMsMax = outageMsMax;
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
 * Parsing an HTTP input of up to this many bytes counts as a short task. `IterationBudget` does not make short
 * tasks wait behind long ones. Typical request headers are below this size.
 */
export const shortStepBytesMax = 2048;

/** One in this many of a port's connections is reserved for health probes. Streams leave as many again to short calls. */
export const reserveEvery = 16;
/** Neither reserve is larger than this. */
export const reservedConnectionsMax = 64;
/** A port admits one connection with streams for this many bytes of its memory. A quiet watch holds about half of that. */
export const streamBytes = 8 * 1024;
