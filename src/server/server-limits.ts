/** Limits of a server that cannot be configured. */

/**
 * A peer opens one connection to this server for control messages, and one for large messages. This is the limit for each
 * kind. After a network fault there may be three: one that hangs, one that is closing, and a new one.
 */
export const connectionsOfOneKindMax = 3;
/**
 * When a peer starts, this server checks that the peer's data folder is not a copy or rolled back. Until the peer passes, it
 * may have this many connections of each kind: `control` (small messages) and `bulk` (large messages).
 */
export const unadmittedConnectionsMax = 2;
/**
 * This server accepts at most this many connections from peers that are not in its list of members. A server that has just
 * joined has no list yet, so all peers count. With few file descriptors, the limit can drop to `unknownPeerConnectionsMin`.
 */
export const unknownPeerConnectionsMax = 128;
export const unknownPeerConnectionsMin = 16;
/**
 * The maximum number of open `form` connections. A server opens such a connection to form a new cluster, or to ask which
 * node is at an address.
 */
export const formConnectionsMax = 16;

/**
 * The time and the bytes that a server may spend on reading input from clients in one turn of the event loop. The rest
 * waits for later turns, so that a flood of requests cannot delay heartbeats.
 */
export const clientTurnMs = 4;
export const clientTurnBytesMax = 8 * 1024 * 1024;
/**
 * The time and the bytes that a server may spend on reading input from peers in one turn of the event loop. Peers are
 * limited like clients, because any process can claim to be a peer.
 */
export const peerTurnMs = 4;
export const peerTurnBytesMax = 8 * 1024 * 1024;
