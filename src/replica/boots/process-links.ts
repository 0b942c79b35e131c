import type { ByteWriter } from "../../lib/codec.ts";
import type { NodeId } from "../../raft/types.ts";
import { method } from "../../rpc/method.ts";
import type { Peers } from "../peers/peers.ts";
import { type BootMessage, encodeBootMessage } from "./boot-messages.ts";

/** The incoming connections from other nodes. */
export interface InboundPeers {
  /**
   * Sends a message to a peer, on a connection that the peer has opened. `bootId` selects one process of that peer: each
   * start has a new id. Returns false if there is no such connection, or its send queue is full.
   */
  readonly tellAcceptedPeer: (
    nodeId: NodeId,
    bootId: string,
    method: number,
    write: (body: ByteWriter) => void,
  ) => boolean;
  readonly isAcceptedPeer: (nodeId: NodeId, bootId: string) => boolean;
  /**
   * Closes each incoming connection from `nodeId` for which `matches(bootId)` is true. `bootId` identifies the process that
   * opened the connection. `text` is the reason for closing.
   */
  readonly hangUp: (nodeId: NodeId, matches: (bootId: string) => boolean, text: string) => void;
}

/**
 * Sends messages to one specific process of a peer. Two processes may claim the same node id, so the process is chosen by
 * its boot id. Uses an incoming or outgoing connection. Also works for a process that has not passed the checks in
 * admission.ts.
 */
export class ProcessLinks {
  readonly #peers: () => Peers;
  readonly #accepted: InboundPeers;

  constructor(peers: () => Peers, accepted: InboundPeers) {
    this.#peers = peers;
    this.#accepted = accepted;
  }

  /** Sends `message` only to the process `bootId` of the node `nodeId`. Returns false if that process is not connected. */
  send(nodeId: NodeId, bootId: string, message: BootMessage): boolean {
    const write = (body: ByteWriter) => encodeBootMessage(body, message);
    return (
      this.#peers().tellProcess(nodeId, bootId, method.boots, write) ||
      this.#accepted.tellAcceptedPeer(nodeId, bootId, method.boots, write)
    );
  }

  isConnected(nodeId: NodeId, bootId: string): boolean {
    return this.#peers().isDialled(nodeId, bootId) || this.#accepted.isAcceptedPeer(nodeId, bootId);
  }

  /** Closes the connections, in both directions, with each process of `nodeId` whose boot id satisfies `matches`. */
  hangUp(nodeId: NodeId, matches: (bootId: string) => boolean, text: string): void {
    this.#peers().hangUp(nodeId, matches, text);
    this.#accepted.hangUp(nodeId, matches, text);
  }
}
