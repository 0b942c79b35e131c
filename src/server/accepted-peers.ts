import type { ByteWriter } from "../lib/codec.ts";
import type { ConnectionInfo } from "../protocols/native/connection-info.ts";
import type { NodeId, RaftMessage } from "../raft/types.ts";
import type { AcceptedConnections } from "../replica/member-context.ts";
import { carriesEntries, encodeMessage, purposeOf, raftMethods } from "../replica/peers/raft-messages.ts";
import type {} from "../replica/replica.ts";
import type { Connection } from "../rpc/connection.ts";
import { frameKind } from "../rpc/frame.ts";
import type { HelloPurpose } from "../rpc/hello.ts";
import type { FeatureLevel } from "../wire/feature-level.ts";

/** The incoming connections from peers, on all ports of this server. */
export interface PeerListeners {
  /** Calls `visit` with each connection whose hello (the first message on a connection) was accepted. */
  each(visit: (connection: Connection<ConnectionInfo>) => void): void;
  /** Closes those connections for which `mustClose` returns true. */
  closeWhere(mustClose: (connection: Connection<ConnectionInfo>) => boolean, text: string): void;
}

/**
 * Tracks the incoming connections from peers, so that this server can send on them. Each peer process opens two kinds:
 * `control` for urgent messages, and `bulk` for large ones. This server sends on the newest connection of each kind.
 */
export class AcceptedPeers implements AcceptedConnections {
  readonly #listeners: PeerListeners;
  readonly #connections = new Map<string, Connection<ConnectionInfo>>();

  constructor(listeners: PeerListeners) {
    this.#listeners = listeners;
  }

  /**
   * Registers an incoming connection from a peer, after its handshake. This server can also send on such connections, for
   * example when its own connection to the peer is down. For each peer process (`bootId`) and `purpose` (control or bulk),
   * it uses the newest one.
   */
  add(nodeId: NodeId, bootId: string, purpose: HelloPurpose, connection: Connection<ConnectionInfo>): void {
    this.#connections.set(nameOf(nodeId, bootId, purpose), connection);
  }

  /**
   * Called when an incoming connection has closed. If this node was sending on it, switches to another open connection with
   * the same peer process and `purpose`, if there is one.
   */
  gone(connection: Connection<ConnectionInfo>): void {
    const { peer, bootId, purpose } = connection.context ?? {};
    if (peer === undefined || bootId === undefined || purpose === undefined) return;
    const name = nameOf(peer, bootId, purpose);
    if (this.#connections.get(name) !== connection) return;
    this.#connections.delete(name);
    this.#listeners.each((other) => {
      const { context } = other;
      if (!other.isOpen || context?.peer !== peer) return;
      if (context.bootId === bootId && context.purpose === purpose) this.#connections.set(name, other);
    });
  }

  sendBack(message: RaftMessage, bootId: string): boolean {
    const connection = this.#of(message.to, bootId, purposeOf(message));
    const isSent = tell(connection, raftMethods[message.kind], (body) => encodeMessage(body, message));
    if (isSent && carriesEntries(message)) connection!.health.entriesQueued();
    return isSent;
  }

  bulkFrom(nodeId: NodeId, bootId: string): Connection<ConnectionInfo> | undefined {
    return this.#of(nodeId, bootId, "bulk");
  }

  tellBack(method: number, write: (body: ByteWriter) => void): void {
    for (const connection of this.#connections.values())
      if (connection.context?.purpose === "control") tell(connection, method, write);
  }

  addressOf(nodeId: NodeId, bootId: string): string | undefined {
    return this.#of(nodeId, bootId, "control")?.context?.address;
  }

  clientAddressOf(nodeId: NodeId, bootId: string): string | undefined {
    return this.#of(nodeId, bootId, "control")?.context?.clientAddress;
  }

  levelOf(nodeId: NodeId, bootId: string): FeatureLevel | undefined {
    return this.#of(nodeId, bootId, "control")?.context?.level;
  }

  tellAcceptedPeer(
    nodeId: NodeId,
    bootId: string,
    method: number,
    write: (body: ByteWriter) => void,
  ): boolean {
    return tell(this.#of(nodeId, bootId, "control"), method, write);
  }

  isAcceptedPeer(nodeId: NodeId, bootId: string): boolean {
    return this.#of(nodeId, bootId, "control") !== undefined;
  }

  hangUp(nodeId: NodeId, isIt: (bootId: string) => boolean, text: string): void {
    this.#listeners.closeWhere(({ context }) => context?.peer === nodeId && isIt(context.bootId), text);
  }

  #of(nodeId: NodeId, bootId: string, purpose: HelloPurpose): Connection<ConnectionInfo> | undefined {
    return this.#connections.get(nameOf(nodeId, bootId, purpose));
  }
}

function nameOf(nodeId: NodeId, bootId: string, purpose: HelloPurpose): string {
  return `${nodeId} ${bootId} ${purpose}`;
}

/** Sends a message at once. Returns false when there is no connection, or its queue is full. */
function tell(
  connection: Connection<ConnectionInfo> | undefined,
  method: number,
  write: (body: ByteWriter) => void,
): boolean {
  const body = connection?.begin(frameKind.message, method, 0);
  if (connection === undefined || body === undefined) return false;
  write(body);
  connection.end();
  connection.flush();
  return true;
}
