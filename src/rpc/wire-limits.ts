/**
 * All limits of the network protocol. Reaching a limit is not a bug: a request is refused or a connection is closed, so
 * that memory use stays bounded. Names end with their unit: `Ms` is milliseconds.
 */

// ---- Limits on frame sizes and on the handshake ----

/** The length of the header of a frame, in bytes. */
export const frameHeaderBytes = 16;

/**
 * The maximum size of a frame's body, in bytes. It fits the largest value that a server can be configured to accept (16
 * MiB), plus keys and headers.
 */
export const frameBodyBytesMax = 24 * 1024 * 1024;

/**
 * The maximum body size of a handshake frame, in bytes. It is small so that an unidentified peer cannot make this side
 * buffer much data.
 */
export const helloBytesMax = 4096;

/**
 * The maximum number of bytes of a text or an address inside a hello. This is enough for a line on a terminal, and for a
 * host name of 253 bytes with its port.
 */
export const helloTextBytesMax = 1024;

/**
 * The most bytes that the list of member addresses may take in the answer to a hello. This is enough for seventy IPv4
 * addresses, and leaves room for the answer's other fields.
 */
export const helloServersBytesMax = 1536;

/**
 * A new incoming connection is dropped if its hello (the handshake) does not arrive within this time. That is enough for
 * a slow network, and keeps unidentified connections from piling up.
 */
export const helloTimeoutMs = 5000;

// ---- Limits on the buffered output of one connection ----

/**
 * A connection queues no more frames once this many bytes of output are unsent. It checks the limit before each frame, so
 * one frame may overshoot it. The limit has room for eight values of the default maximum size, 8 MiB.
 */
export const outputBytesMax = 64 * 1024 * 1024;

/**
 * Backpressure for a client that does not read its replies. While this many bytes are queued for the client, the server
 * neither reads nor answers that client's requests.
 */
export const backlogBytesMax = 1024 * 1024;

/**
 * After its output was sent, a connection keeps an empty output buffer of up to this many bytes. It frees a larger buffer,
 * so that one large value does not take memory for ever.
 */
export const outputKeptBytesMax = 256 * 1024;

/** A graceful close is aborted if it makes no progress for this many ms. */
export const closeGraceMs = 5000;

/** When the peer half-closes a connection, it is kept open for at most this long to answer the remaining requests. */
export const halfOpenMs = 10_000;

// ---- Limits on the buffered input of one connection ----

/** The most input, in bytes and in chunks, that a connection buffers for later processing before it pauses its socket. */
export const unreadBytesMax = 64 * 1024;
export const unreadChunksMax = 16;

/** How often a listener drops the connections that are stuck in the middle of a frame: see `frameProgressBytesMin`. */
export const frameProgressMs = 5_000;
/**
 * While a frame is partly received, at least this many more bytes must arrive every `frameProgressMs`. Even a slow modem
 * sends several times as much.
 */
export const frameProgressBytesMin = 1024;

// ---- Memory limits that connections share ----

/**
 * The maximum number of bytes of memory for all clients of a node together: unfinished frames, requests that wait, and
 * replies that clients have not read. It is enough for 32 values of 8 MiB. Above this limit, the connections that hold
 * the most memory are closed.
 */
export const clientBytesMax = 256 * 1024 * 1024;

/**
 * The memory limit for all incoming connections from members together, in bytes. Real members need a few MiB, and rarely
 * more for a large value. The limit exists because any process can claim a member's node id.
 */
export const memberBytesMax = 128 * 1024 * 1024;

/**
 * A garbage collection is scheduled each time connections have released this many bytes of buffers. Left to itself, the
 * runtime would let the unused buffers pile up.
 */
export const freedBytesMax = 32 * 1024 * 1024;
/**
 * When connections have freed much memory, the server runs the garbage collector `collections` times. It waits
 * `collectAfterMs` before each run, because the buffers may still be referenced at first. One run takes about 1 ms.
 */
export const collectAfterMs = 100;
export const collections = 2;

// ---- Limits on the number of connections, and on logging ----

/**
 * At most this many clients may be connected, unless the options of the listener set another limit. Each connection takes a
 * socket and a few KiB.
 */
export const clientConnectionsMax = 4096;

/** The number of connections allowed on top of the client limit, for peers and for unfinished handshakes. */
export const otherConnectionsMax = 512;

/**
 * A `RateLimitedLog` writes at most this many lines per `rateLimitedLinesMs`, so that a flood of connections cannot fill
 * the disk.
 */
export const rateLimitedLinesMax = 200;
export const rateLimitedLinesMs = 10_000;

// ---- Timeouts and limits for outgoing connections and requests ----

/** The default timeout for connecting to a server, including the handshake. */
export const connectTimeoutMs = 2000;

/**
 * While a TCP connection attempt gets no answer, the dial starts another one in parallel at this interval, in ms. The kernel
 * by itself resends a lost SYN only after 1, 3 and 7 s.
 */
export const attemptEveryMs = 250;
/**
 * One dial runs at most this many TCP connection attempts in parallel, because each takes a file descriptor. At the limit,
 * the dial keeps its first attempt and the newest ones.
 */
export const attemptsMax = 4;

/** The initial backoff before redialling an unreachable peer. It doubles with each failure, up to `backOffMaxMs`. */
export const backOffMinMs = 20;
/**
 * The longest pause between two attempts to connect to a peer, in ms. After a lost connection, a node may reconnect without
 * a pause, but only once in this time.
 */
export const backOffMaxMs = 1000;

/**
 * The reconnect backoff is reset if a connection has lasted this many ms. Keep this below the election timeout. Otherwise
 * frequent disconnects could grow the backoff until followers miss the leader's heartbeats and start an election.
 */
export const stableMs = 100;

/** At most this many calls of one ClientEnd may wait for a connection or for a reply. A call takes a few hundred bytes. */
export const pendingCallsMax = 16_384;

/** The minimum interval between two checks for timed-out calls. A call may therefore time out this many ms late. */
export const deadlineGrainMs = 5;

// ---- Ping intervals for detecting an unresponsive peer ----

/**
 * The side that opened a connection checks it at this interval. If no reply has arrived since the last check, it sends a
 * ping. After `silentChecks` such checks in a row (400 ms after the first ping), it opens a new connection.
 */
export const checkEveryMs = 200;
export const silentChecks = 3;

/**
 * How often a listener pings the connections that have been silent since its last check. It closes a connection that is
 * silent at `keepAliveMissesMax` checks in a row. An idle client is pinged twice a minute.
 */
export const keepAliveEveryMs = 15_000;
export const keepAliveMissesMax = 5;

/**
 * While a peer sends a large frame, it cannot send pings. So the receiver sends pongs without a ping, to show that it is
 * alive. It starts after `unaskedPongBytesMin` bytes of the frame, and waits at least `unaskedPongEveryMs` between pongs.
 */
export const unaskedPongBytesMin = 16 * 1024;
export const unaskedPongEveryMs = 200;
/** Once this many bytes of an incomplete frame have arrived, the owner of the connection may refuse the rest. */
export const largeFrameBytesMin = 64 * 1024;
