/** Limits of a server that cannot be configured. */

/**
 * One peer may have at most this many connections of each kind (control or bulk) to this server. Usually it has one.
 * After a network fault it may have three: one that hangs, one that is closing, and a new one.
 */
export const connectionsOfOneKindMax = 3;
/**
 * Until a peer's new process has passed the data folder checks (replica/boots/admission.ts), it may open at most this many
 * connections of each kind (control or bulk).
 */
export const unadmittedConnectionsMax = 2;
/**
 * The limit on incoming connections from peers that are not in this server's list of members. Right after this server has
 * joined, that means all peers. If file descriptors are scarce, the limit can drop to `unknownPeerConnectionsMin`.
 */
export const unknownPeerConnectionsMax = 128;
export const unknownPeerConnectionsMin = 16;
/**
 * At most this many connections with the purpose `form` may be open. Servers open them to form a cluster, and members open
 * them to ask which node is at an address.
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
