import type { ByteWriter } from "../../lib/codec.ts";
import type { Message, NodeId } from "../../raft/types.ts";
import type { CallResult, PendingCall } from "../../rpc/pending-calls.ts";
import { notConnected, Peer, type PeerOptions } from "./peer.ts";

/** The options for all peers, and the first list of peers. `update` changes that list. */
export interface PeersOptions extends PeerOptions {
  readonly peers: readonly PeerAddress[];
}

export interface PeerAddress {
  readonly nodeId: NodeId;
  /** `host:port` where the other members find the peer. */
  readonly address: string;
  /** The name of the node for log lines, if it has one. */
  readonly name?: string | undefined;
}

/**
 * The connections that this node dials to its peers. There are two for each peer, so that large messages do not delay a
 * heartbeat. Each side dials its own pair and sends its Raft messages on it. The Raft messages of the other side arrive
 * on the pair that the other side has dialled.
 */
export class Peers {
  readonly #options: PeersOptions;
  readonly #peers = new Map<NodeId, Peer>();
  /** One promise for each former peer whose connections are still being closed. */
  readonly #closing = new Set<Promise<void>>();
  #isClosed = false;

  constructor(options: PeersOptions) {
    this.#options = options;
    this.update(options.peers);
  }

  /**
   * Replaces the list of peers, which does not contain this node. Dials new peers, and closes the connections of peers
   * that are not in the list. A peer with a new address is closed and dialled again. The other connections stay as they
   * are.
   */
  update(peers: readonly PeerAddress[]): void {
    if (this.#isClosed) return;
    const byId = new Map(peers.map((peer) => [peer.nodeId, peer]));
    for (const [nodeId, peer] of [...this.#peers])
      if (byId.get(nodeId)?.address !== peer.address) this.#drop(nodeId, peer);
    for (const [nodeId, { address, name }] of byId)
      if (!this.#peers.has(nodeId)) this.#peers.set(nodeId, new Peer(this.#options, nodeId, address, name));
  }

  /**
   * Puts the message into the queue of a connection to its receiver. The next `flush` sends it. Returns false, and drops the
   * message, when no connection can take it or the queue is full.
   */
  send(message: Message): boolean {
    return this.#peers.get(message.to)?.send(message) ?? false;
  }

  /** Whether the connection (control or bulk) that would carry this message to its receiver is ready for use. */
  isConnected(message: Message): boolean {
    return this.#peers.get(message.to)?.isConnected(message) ?? false;
  }

  /** Whether the node has answered at the address that this node dials. */
  isMet(nodeId: NodeId): boolean {
    return this.#peers.get(nodeId)?.isMet === true;
  }

  /** Whether the outgoing control connection to `nodeId` leads to the process identified by `bootId`. */
  isDialled(nodeId: NodeId, bootId: string): boolean {
    return this.#peers.get(nodeId)?.isDialled(bootId) ?? false;
  }

  /**
   * Sends a message at once to the process of `nodeId` that `bootId` identifies. Returns false if there is no outgoing
   * connection to that process, or its queue is full.
   */
  tellProcess(nodeId: NodeId, bootId: string, method: number, write: (body: ByteWriter) => void): boolean {
    return this.#peers.get(nodeId)?.tellProcess(bootId, method, write) ?? false;
  }

  /** Closes the outgoing connections to `nodeId` if the boot id of the connected process satisfies `matches`. */
  hangUp(nodeId: NodeId, matches: (bootId: string) => boolean, text: string): void {
    this.#peers.get(nodeId)?.hangUp(matches, text);
  }

  /**
   * Called when the node has dialled this one, which proves that its process runs. If an older dial to the node fails
   * after this, the failure does not prove that the process has ended.
   */
  cameBack(nodeId: NodeId): void {
    this.#peers.get(nodeId)?.cameBack();
  }

  /**
   * Sends a request on the bulk connection. Resolves with the body of the reply, or with the reason for the failure.
   * While the node has not answered there, the call fails at once, and nothing is sent. See ClientEnd.call.
   */
  call(
    nodeId: NodeId,
    method: number,
    write: (body: ByteWriter) => void,
    timeoutMs: number,
  ): Promise<CallResult> {
    const peer = this.#peers.get(nodeId);
    if (peer !== undefined) return peer.call(method, write, timeoutMs);
    return Promise.resolve(notConnected(`Node ${nodeId} is no peer`));
  }

  /** Like `call()`, but passes the result to `call.resolve` and returns no promise. */
  request(nodeId: NodeId, call: PendingCall): void {
    const peer = this.#peers.get(nodeId);
    if (peer !== undefined) peer.request(call);
    else call.resolve(notConnected(`Node ${nodeId} is no peer`));
  }

  /** Hands the encoded messages to the sockets. */
  flush(): void {
    for (const peer of this.#peers.values()) peer.flush();
  }

  /** Closes the connections for good. Resolves when all of them are closed, also those of former peers. */
  async close(): Promise<void> {
    this.#isClosed = true;
    for (const [nodeId, peer] of [...this.#peers]) this.#drop(nodeId, peer);
    await Promise.all(this.#closing);
  }

  #drop(nodeId: NodeId, peer: Peer): void {
    this.#peers.delete(nodeId);
    const closing = peer.close().then(() => {
      this.#closing.delete(closing);
    });
    this.#closing.add(closing);
  }
}
