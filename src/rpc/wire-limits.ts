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
 * The maximum body size of a handshake frame, in bytes. It is small so that an unidentified sender cannot make this side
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

/** How long a server keeps a connection open to answer the remaining requests after the other side has half-closed it. */
export const halfOpenMs = 10_000;

// ---- Limits on the buffered input of one connection ----

/** A connection stops reading from its socket when this many received bytes, or chunks, wait to be processed. */
export const unreadBytesMax = 64 * 1024;
export const unreadChunksMax = 16;

/**
 * The interval, in ms, at which a listener checks for connections that are stuck in the middle of a frame, and drops them.
 * `frameProgressBytesMin` defines "stuck".
 */
export const frameProgressMs = 5_000;
/**
 * The minimum number of bytes of an unfinished frame that must arrive in each `frameProgressMs`. If fewer arrive and the
 * frame is still unfinished, the server drops the connection.
 */
export const frameProgressBytesMin = 1024;

// ---- Memory limits that connections share ----

/**
 * The maximum number of bytes of memory for all clients of a port together: unfinished frames, requests that wait, and
 * replies that clients have not read. It is enough for 32 values of 8 MiB. Above this limit, the connections that hold
 * the most memory are closed.
 */
export const clientBytesMax = 256 * 1024 * 1024;

/**
 * The memory limit for all incoming connections from members together, in bytes. Real members rarely need more than a few
 * MiB. But any process can claim to be a member, and could otherwise fill the memory.
 */
export const memberBytesMax = 128 * 1024 * 1024;

/**
 * A garbage collection is scheduled each time connections have released this many bytes of buffers. Left to itself, the
 * runtime would let the unused buffers pile up.
 */
export const freedBytesMax = 32 * 1024 * 1024;
/**
 * After connections have released many buffers, the server runs the garbage collector `collections` times. It waits
 * `collectAfterMs` before each collection, because the buffers may still be referenced right after their release. One
 * collection takes about 1 ms.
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
 * The maximum number of TCP connection attempts that one dial runs in parallel (see `attemptEveryMs`). Each takes a file
 * descriptor. At the limit, a new attempt replaces the second-oldest one. The oldest is kept, because on a slow network it
 * may still succeed.
 */
export const attemptsMax = 4;

/** The initial backoff before redialling an unreachable peer. It doubles with each failure, up to `backOffMaxMs`. */
export const backOffMinMs = 20;
/**
 * The maximum backoff between two attempts to connect to a peer, in ms. After a connection breaks, the node normally
 * reconnects at once, without a backoff. To avoid a tight loop, it does so at most once per `backOffMaxMs`.
 */
export const backOffMaxMs = 1000;

/**
 * If a connection has lasted at least this many ms, the reconnect backoff is reset to `backOffMinMs`. Keep this value below
 * the election timeout. Otherwise, on a network where connections break often, the backoff could keep growing until
 * followers miss the leader's heartbeats and start an election.
 */
export const stableMs = 100;

/**
 * At most this many calls of one ClientEnd may wait for a connection or for a reply. Each waiting call uses a few hundred
 * bytes of memory.
 */
export const pendingCallsMax = 16_384;

/** The minimum interval between two checks for timed-out calls. A call may therefore time out this many ms late. */
export const deadlineGrainMs = 5;

// ---- Ping intervals for detecting an unresponsive peer ----

/**
 * The interval, in ms, at which the side that opened a connection checks whether it is alive. If no reply has arrived since
 * the last check, that side sends a ping. After `silentChecks` checks in a row without a reply (400 ms after the first
 * ping), it opens a new connection.
 */
export const checkEveryMs = 200;
export const silentChecks = 3;
/**
 * A replacement sends an unfinished frame again from its first byte, and on a congested link TCP often pauses for longer
 * than `silentChecks`. So after one replacement during a transfer, the next transfer may pause for this many checks.
 */
export const patientChecks = 30;
/** A leader whose connection stays silent for this many more ms has probably been replaced, so a long call moves on. */
export const silentLeaderMs = 1000;
/** A connection that answers, and on which nothing is sent, is checked again after this many ms. */
export const unusedCheckMs = 1000;

/**
 * A listener checks its connections at this interval, in ms. If nothing has arrived since the last check, it sends a ping.
 * After `keepAliveMissesMax` such checks in a row, it closes the connection.
 */
export const keepAliveEveryMs = 15_000;
export const keepAliveMissesMax = 5;

/**
 * While a large frame arrives, the receiver sends pongs without waiting for a ping. The sender's pings are queued behind the
 * frame, so without these pongs the sender would think that the receiver is dead.
 *
 * The pongs start when `unaskedPongBytesMin` bytes of the frame have arrived, which is less than one full packet, so that
 * they also keep a connection on a slow link. At most one is sent per `unaskedPongEveryMs`.
 */
export const unaskedPongBytesMin = 1024;
export const unaskedPongEveryMs = 200;
/** A smaller frame fits into a packet that every network carries, so a wrong MTU cannot explain its loss. */
export const packetBytesMin = 512;
/** A frame of this size fills a packet on every Ethernet, also with jumbo frames. */
export const packetBytesMax = 9216;
/** A probe that is lost holds up the requests until its connection is replaced, so probes are this many ms apart. */
export const probeEveryMs = 5_000;
/** The rate at which a frame arrives counts after this many ms. */
export const rateMeasuredMs = 500;
/**
 * When this many bytes of an incomplete frame have arrived, the connection asks its owner whether to refuse the frame
 * (`refuseLarge`). The rest of a refused frame is skipped, so it needs no memory.
 */
export const largeFrameBytesMin = 64 * 1024;
