import type { ByteWriter } from "../../lib/codec.ts";
import type { NodeId } from "../../raft/types.ts";
import { method } from "../../rpc/method.ts";
import type { Peers } from "../peers/peers.ts";
import { type BootMessage, encodeBootMessage } from "./boot-messages.ts";

/** The connections that other nodes have dialled to this node. */
export interface AcceptedPeers {
  /**
   * Sends a message on the incoming connection from the peer process that `nodeId` and `bootId` identify. Returns false if
   * there is no such connection, or its queue is full.
   */
  readonly tellAcceptedPeer: (
    nodeId: NodeId,
    bootId: string,
    method: number,
    write: (body: ByteWriter) => void,
  ) => boolean;
  readonly isAcceptedPeer: (nodeId: NodeId, bootId: string) => boolean;
  /**
   * Closes the incoming connections from each process of `nodeId` whose boot id satisfies `matches`. `text` is the
   * reason.
   */
  readonly hangUp: (nodeId: NodeId, matches: (bootId: string) => boolean, text: string) => void;
}

/**
 * Sends messages to one process of a peer, over an incoming or outgoing connection. The boot id identifies the process. This
 * works even before this node has checked the process and accepts its Raft messages (admission.ts).
 */
export class ProcessLinks {
  readonly #peers: () => Peers;
  readonly #accepted: AcceptedPeers;

  constructor(peers: () => Peers, accepted: AcceptedPeers) {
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
