/** Limits of a server that cannot be configured. */

/**
 * The most connections of one kind (`control` or `bulk`) that a peer may have to this server. A peer normally needs one of
 * each kind. After a network fault, one may hang and one may be closing while the peer opens a third.
 */
export const connectionsOfOneKindMax = 3;
/**
 * The connection limit for a peer that has not yet passed the check for a copied or rolled-back data directory. The limit
 * applies separately to `control` connections (small messages) and `bulk` connections (large messages).
 */
export const unadmittedConnectionsMax = 2;
/**
 * Limits the connections from unknown peers, which are not in this server's list of members. A server that has just joined
 * has no list yet, so every peer is unknown to it. If file descriptors are scarce, the server lowers the limit, but not
 * below `unknownPeerConnectionsMin`.
 */
export const unknownPeerConnectionsMax = 128;
export const unknownPeerConnectionsMin = 16;
/**
 * The maximum number of open `form` and `join` connections together. Another server opens such a connection to form a new
 * cluster, to ask which node is at an address, or to join this cluster.
 */
export const formConnectionsMax = 16;

/**
 * The bytes that a server may read from clients in one iteration of the event loop. The rest
 * waits for later iterations, so that a flood of requests cannot delay heartbeats.
 */
export const clientShareBytesMax = 8 * 1024 * 1024;
/**
 * The bytes that a server may read from peers in one iteration of the event loop. Without
 * this limit, a client could avoid the limits for clients by claiming to be a peer.
 */
export const peerShareBytesMax = 8 * 1024 * 1024;
