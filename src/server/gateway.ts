import type { Socket, SocketHandler } from "../env/net.ts";
import type { ByteWriter } from "../lib/codec.ts";
import type { Member } from "../replica/members/members.ts";
import { method } from "../rpc/method.ts";
import type { CallResult } from "../rpc/pending-calls.ts";
import { encodeRequestHead } from "../rpc/request.ts";
import type { Node } from "./node.ts";
import type { ServerPorts } from "./server-ports.ts";

/** How long the server waits for the status of a peer, in ms. */
const peerStatusMs = 1_000;

export interface PeerAnswer {
  readonly member: Member;
  readonly result: CallResult;
}

/** What a server offers to its HTTP port, which is a client inside of the same process. */
export class Gateway {
  readonly #ports: ServerPorts;
  readonly #node: () => Node | undefined;
  #answers: Promise<PeerAnswer[]> | undefined;

  constructor(ports: ServerPorts, node: () => Node | undefined) {
    this.#ports = ports;
    this.#node = node;
  }

  /** The number of descriptors that are set aside for HTTP connections. */
  get connectionsMax(): number {
    return this.#ports.httpConnectionsMax;
  }

  /** Treats a connection inside of this process like one to the client port. */
  readonly accept = (socket: Socket): SocketHandler => this.#ports.accept(socket);

  /** Asks the other members for their status. Callers at the same time share the answers, so they cannot flood a peer. */
  askPeersForStatus(): Promise<PeerAnswer[]> {
    this.#answers ??= this.#askPeers().finally(() => {
      this.#answers = undefined;
    });
    return this.#answers;
  }

  async #askPeers(): Promise<PeerAnswer[]> {
    const replica = this.#node()?.replica;
    if (replica === undefined) return [];
    const write = (body: ByteWriter) => encodeRequestHead(body, peerStatusMs);
    const others = replica.members.inForce.list.filter(({ nodeId }) => nodeId !== replica.identity.nodeId);
    return Promise.all(
      others.map(async (member) => ({
        member,
        result: await replica.peers.call(member.nodeId, method.status, write, peerStatusMs),
      })),
    );
  }
}
