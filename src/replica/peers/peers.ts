import { type AdminCall, askOnce } from "../../api/call.ts";
import type { AdminReply } from "../../api/call-reply.ts";
import type { ByteWriter } from "../../lib/codec.ts";
import type { NodeId, RaftMessage } from "../../raft/types.ts";
import type { CallResult, PendingCall } from "../../rpc/pending-calls.ts";
import { Traffic } from "../../rpc/traffic.ts";
import { type BulkConnection, notConnected, Peer, type PeerOptions } from "./peer.ts";

export interface PeerAddress {
  readonly nodeId: NodeId;
  /** `host:port` where the other members find the peer. */
  readonly address: string;
  /** The name of the node for log lines, if it has one. */
  readonly name?: string | undefined;
}

const countedStrangersMax = 64;

/**
 * This node's outgoing connections to its peers: two per peer, so that large messages do not delay heartbeats. This node
 * sends its Raft messages on them. Each peer dials its own pair of connections for the opposite direction.
 */
export class Peers {
  /** Counts the bytes sent to and received from all peers, for metrics. */
  readonly traffic = new Traffic();
  readonly #traffics = new Map<NodeId, Traffic>();
  readonly #options: PeerOptions;
  readonly #peers = new Map<NodeId, Peer>();
  /** One promise for each former peer whose connections are still being closed. */
  readonly #closing = new Set<Promise<void>>();
  #isClosed = false;
  /** The last known leader. */
  #leader: NodeId | undefined;

  constructor(options: PeerOptions) {
    this.#options = options;
  }

  get all(): ReadonlyMap<
    NodeId,
    Pick<Peer, "address" | "isReachable" | "hasStalled" | "verdictFor" | "roundTrips" | "failedSends">
  > {
    return this.#peers;
  }

  /** One node's part of `traffic`. A node may connect before this one knows it as a member. */
  trafficOf(nodeId: NodeId): Traffic {
    const traffic = this.#traffics.get(nodeId) ?? new Traffic(this.traffic);
    this.#traffics.set(nodeId, traffic);
    if (this.#traffics.size > this.#peers.size + countedStrangersMax)
      this.#traffics.delete(this.#traffics.keys().find((id) => !this.#peers.has(id))!);
    return traffic;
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
      if (!this.#peers.has(nodeId))
        this.#peers.set(nodeId, new Peer(this.#options, this.trafficOf(nodeId), nodeId, address, name));
  }

  /**
   * Puts the message into the queue of a connection to its receiver. The next `flush` sends it. Returns false, and drops the
   * message, when no connection can take it or the queue is full.
   */
  send(message: RaftMessage): boolean {
    return this.#peers.get(message.to)?.send(message) ?? false;
  }

  /** Whether the outgoing connection for this message (`control` or `bulk`, depending on its kind) is ready for use. */
  isConnected(message: RaftMessage): boolean {
    return this.#peers.get(message.to)?.isConnected(message) ?? false;
  }

  /** Returns the connection for entries and requests that this node has dialled, if it may be used. */
  bulkTo(nodeId: NodeId): BulkConnection | undefined {
    return this.#peers.get(nodeId)?.bulk;
  }

  /** Whether this node has an outgoing connection to the peer, and the handshake has confirmed the peer's node id. */
  isMet(nodeId: NodeId): boolean {
    return this.#peers.get(nodeId)?.isMet === true;
  }

  /**
   * Whether this node has an outgoing `control` connection to `nodeId`, and the process that answered has the id `bootId`.
   */
  isDialled(nodeId: NodeId, bootId: string): boolean {
    return this.#peers.get(nodeId)?.isDialled(bootId) ?? false;
  }

  /**
   * Sends a message at once to one process of the peer `nodeId`. Each start of the peer has its own `bootId`. Returns false
   * if there is no outgoing connection to that process, or if the connection's queue is full.
   */
  tellProcess(nodeId: NodeId, bootId: string, method: number, write: (body: ByteWriter) => void): boolean {
    return this.#peers.get(nodeId)?.tellProcess(bootId, method, write) ?? false;
  }

  /**
   * Closes this node's outgoing connections to some processes of the peer `nodeId`. Each process has its own random id
   * (`bootId`). `matches` returns true for the processes to disconnect.
   */
  hangUp(nodeId: NodeId, matches: (bootId: string) => boolean, text: string): void {
    this.#peers.get(nodeId)?.hangUp(matches, text);
  }

  /** Called when a peer has connected to this node. The peer is alive, so this node stops checking whether it exited. */
  peerConnected(nodeId: NodeId): void {
    this.#peers.get(nodeId)?.peerConnected();
  }

  /**
   * Sends a request to a peer on the connection for large messages (`bulk`). Resolves with the reply's body, or with the
   * reason for the failure. Unlike `ClientEnd.call`, fails at once if the peer is not connected.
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

  /** Like `call()`, for an administrative call. */
  ask<Request, Response>(
    nodeId: NodeId,
    call: AdminCall<Request, Response>,
    request: Request,
    timeoutMs: number,
  ): Promise<AdminReply<Response>> {
    return askOnce({ call: (...attempt) => this.call(nodeId, ...attempt) }, call, request, timeoutMs);
  }

  /** Like `call()`, but passes the result to `call.resolve` and returns no promise. */
  request(nodeId: NodeId, call: PendingCall): void {
    const peer = this.#peers.get(nodeId);
    if (peer !== undefined) peer.request(call);
    else call.resolve(notConnected(`Node ${nodeId} is no peer`));
  }

  /** When another member leads, ends the calls that wait for an earlier leader. One that hangs would never answer. */
  follow(leader: NodeId | undefined): void {
    if (leader === undefined || leader === this.#leader) return;
    this.#leader = leader;
    for (const [nodeId, peer] of this.#peers) if (nodeId !== leader) peer.abandonLeaderCalls();
  }

  /** Call this periodically; see `LinkHealth.checkProbe`. */
  probe(isFollower: boolean): void {
    for (const peer of this.#peers.values()) peer.probe(isFollower);
  }

  /** Hands the encoded messages to the sockets. */
  flush(): void {
    for (const peer of this.#peers.values()) peer.flush();
  }

  /** Closes the connections permanently. Resolves when all of them are closed, including those to former peers. */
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
