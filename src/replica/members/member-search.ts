import type { Clock, Timer } from "../../env/clock.ts";
import type { Net } from "../../env/net/net.ts";
import { type Address, formatAddress } from "../../lib/address.ts";
import type { NodeId } from "../../raft/types.ts";
import { ClientEnd } from "../../rpc/client-end.ts";
import { type HelloReply, makeHello, noId } from "../../rpc/hello.ts";

export interface MemberSearchOptions {
  readonly env: { readonly clock: Clock; readonly net: Net };
  readonly clusterId: string;
  /**
   * Returns the addresses at which to look for members that may have moved. The list is empty while all members are
   * connected.
   */
  readonly places: () => readonly Address[];
  /** Called when a node of this cluster has answered at this address. */
  readonly met: (nodeId: NodeId, address: string) => void;
}

/**
 * The interval, in ms, at which this node looks for unreachable members that may have moved to a new address. Each time, it
 * dials all candidate addresses.
 */
const everyMs = 500;

/**
 * Finds members whose addresses have changed. If all members move at once, they cannot reach each other at the stored
 * addresses. So this node tries other addresses, such as those in its configuration file.
 *
 * It dials each address, reads the node id from the handshake, and disconnects. The handshake has the purpose `form`
 * (forming a cluster), because every server answers such a handshake with its node id.
 */
export class MemberSearch {
  readonly #options: MemberSearchOptions;
  readonly #ends = new Map<string, ClientEnd>();
  #timer: Timer | undefined;
  #isOver = false;

  constructor(options: MemberSearchOptions) {
    this.#options = options;
    this.#later();
  }

  stop(): void {
    this.#isOver = true;
    this.#timer?.cancel();
    for (const end of this.#ends.values()) void end.close();
    this.#ends.clear();
  }

  #later(): void {
    this.#timer = this.#options.env.clock.after(everyMs, () => {
      for (const address of this.#options.places()) this.#ask(address);
      this.#later();
    });
  }

  #ask(address: Address): void {
    const name = formatAddress(address);
    if (this.#ends.has(name)) return;
    const { env, clusterId } = this.#options;
    const hello = makeHello({ clusterId, nodeId: noId, role: "peer", purpose: "form" });
    const end = new ClientEnd(env, address, hello, {
      onConnected: (reply) => this.#answered(name, reply),
      onDialFailed: ({ reply }) => this.#answered(name, reply),
    });
    this.#ends.set(name, end);
    end.connect();
  }

  #answered(name: string, reply: HelloReply | undefined): void {
    if (this.#isOver) return;
    void this.#ends.get(name)?.close();
    this.#ends.delete(name);
    if (reply === undefined || reply.clusterId !== this.#options.clusterId) return;
    this.#options.met(reply.nodeId as NodeId, name);
  }
}
