/**
 * All limits of the network protocol. To reach one is an expected outcome: a request is refused or a connection is closed,
 * and memory does not grow. Names end with their unit: `Ms` is milliseconds.
 */

// ---- Limits on frame sizes and on the handshake ----

/** The length of the header of a frame, in bytes. */
export const frameHeaderBytes = 16;

/**
 * The largest body of a frame, in bytes. The limit of a value is 8 MiB, and can be set to at most 16 MiB. So a value always
 * fits, with room for keys and headers.
 */
export const frameBodyBytesMax = 24 * 1024 * 1024;

/**
 * The largest body of a hello (the first message on a connection) or of its answer, in bytes. It is small because
 * anybody may send a hello: before the hello is accepted, a connection takes no more memory than that.
 */
export const helloBytesMax = 4096;

/**
 * The maximum number of bytes of a text or an address inside a hello. This is enough for a line on a terminal, and for a
 * host name of 253 bytes with its port.
 */
export const helloTextBytesMax = 1024;

/**
 * The maximum number of bytes of the members' addresses in the answer to a hello. This is enough for seventy IPv4 addresses,
 * and leaves room for the other fields.
 */
export const helloServersBytesMax = 1536;

/**
 * A new incoming connection is dropped if its hello (the handshake) does not arrive within this time. That is enough for
 * a slow network, and keeps unidentified connections from piling up.
 */
export const helloTimeoutMs = 5000;

// ---- Limits on the buffered output of one connection ----

/**
 * A connection takes no new frames while this many bytes of output are queued: eight values of the default maximum size.
 * The last frame may overshoot the limit.
 */
export const outputBytesMax = 64 * 1024 * 1024;

/**
 * Backpressure: while this many bytes of replies are queued for a client that does not read them, the server reads no
 * more of its requests and produces no more replies for it.
 */
export const backlogBytesMax = 1024 * 1024;

/**
 * After its output was sent, a connection keeps an empty output buffer of up to this many bytes. It frees a larger buffer,
 * so that one large value does not take memory for ever.
 */
export const outputKeptBytesMax = 256 * 1024;

/** A connection that is closing is cut off when it makes no progress for this time. */
export const closeGraceMs = 5000;

/** When the peer half-closes a connection, it is kept open for at most this long to answer the remaining requests. */
export const halfOpenMs = 10_000;

// ---- Limits on the buffered input of one connection ----

/**
 * While processing of a connection's input is postponed, up to this many bytes or chunks are buffered. Then the socket is
 * paused.
 */
export const unreadBytesMax = 64 * 1024;
export const unreadChunksMax = 16;

/**
 * A listener checks this often whether unfinished frames have grown by at least `frameProgressBytesMin`. If a frame has not,
 * its connection is dropped.
 */
export const frameProgressMs = 5_000;
/**
 * The least number of bytes by which an unfinished frame must grow in `frameProgressMs`. Even a slow modem is several times
 * as fast.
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
 * The garbage collector is called when connections have freed this many bytes. Otherwise it would free the memory of their
 * buffers too late.
 */
export const freedBytesMax = 32 * 1024 * 1024;
/**
 * After connections have freed much memory, the garbage collector is run `collections` times, each after a delay of
 * `collectAfterMs`. An immediate run could find the buffers still referenced. One run takes about 1 ms.
 */
export const collectAfterMs = 100;
export const collections = 2;

// ---- Limits on the number of connections, and on logging ----

/**
 * At most this many clients may be connected, unless the options of the listener set another limit. Each connection takes a
 * socket and a few KiB.
 */
export const clientConnectionsMax = 4096;

/**
 * The limit of all open connections is the limit of clients plus this number. So there is room for peers, and for
 * connections whose first message (the hello) was not accepted yet.
 */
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
 * While a TCP connect gets no answer, another one is started in parallel this often. The kernel by itself resends a lost
 * SYN only after 1, 3 and 7 s.
 */
export const attemptEveryMs = 250;
/** One dial keeps at most this many parallel TCP connects: the first and the newest ones. Each takes a file descriptor. */
export const attemptsMax = 4;

/** The initial backoff before redialling an unreachable peer. It doubles with each failure, up to `backOffMaxMs`. */
export const backOffMinMs = 20;
/**
 * The maximum backoff before redialling an unreachable peer. Also, a lost connection is redialled without any backoff at
 * most once in this time.
 */
export const backOffMaxMs = 1000;

/**
 * A connection that has lasted this long resets the reconnect backoff. Must be shorter than an election timeout:
 * otherwise frequent disconnects from the leader would grow the backoff until the followers start an election.
 */
export const stableMs = 100;

/** At most this many calls of one ClientEnd may wait for a connection or for a reply. A call takes a few hundred bytes. */
export const pendingCallsMax = 16_384;

/** Deadlines of calls are checked at most this often, so a call may end this much too late. */
export const deadlineGrainMs = 5;

// ---- Ping intervals for detecting an unresponsive peer ----

/**
 * An outgoing connection is checked this often, and pinged if no reply has arrived since the last check. After
 * `silentChecks` such checks in a row it is considered unresponsive, and a replacement is dialled. The first ping has had
 * 400 ms by then.
 */
export const checkEveryMs = 200;
export const silentChecks = 3;

/**
 * A listener checks its accepted connections this often. It pings those from which nothing has come since the last check,
 * and closes a connection after `keepAliveMissesMax` such checks in a row. An idle client costs two pings and two pongs a
 * minute.
 */
export const keepAliveEveryMs = 15_000;
export const keepAliveMissesMax = 5;

/**
 * The receiver of a large frame sends pongs while the frame arrives. They show the sender that the receiver is alive: the
 * sender cannot send a ping before the end of its frame. The pongs begin when `unaskedPongBytesMin` bytes have arrived, and
 * are at least `unaskedPongEveryMs` apart.
 */
export const unaskedPongBytesMin = 16 * 1024;
export const unaskedPongEveryMs = 200;
