import { type Address, formatAddress } from "../../address/address.ts";
import { Scope } from "../../env/tasks/scope.ts";
import type { NodeId } from "../../raft/types.ts";
import { ClientEnd } from "../../rpc/client-end.ts";
import { type HelloReply, makeHello, noId } from "../../rpc/hello.ts";
import type { MemberContext } from "../member-context.ts";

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
 * (forming a cluster), because every server answers such a handshake with its node id. `places` returns the addresses to
 * try, and `met` is called when a node of this cluster has answered at one.
 */
export function searchMembers(
  { scope, env, identity: { clusterId } }: Pick<MemberContext, "scope" | "env" | "identity">,
  places: () => readonly Address[],
  met: (nodeId: NodeId, address: string) => void,
): void {
  const dials = new Map<string, Scope>();
  const hello = makeHello({ clusterId, nodeId: noId, role: "peer", purpose: "form" });
  const ask = (address: Address): void => {
    const name = formatAddress(address);
    if (dials.get(name)?.isClosed === false) return;
    const dial = new Scope(scope);
    const answered = (reply: HelloReply | undefined): void => {
      if (dial.isClosed) return;
      dial.close();
      if (reply?.clusterId === clusterId) met(reply.nodeId as NodeId, name);
    };
    const end = new ClientEnd(env, address, hello, {
      onConnected: answered,
      onDialFailed: ({ reply }) => answered(reply),
    });
    dial.onClose(() => void end.close());
    dials.set(name, dial);
    end.connect();
  };
  scope.every(everyMs, () => places().forEach(ask));
}
