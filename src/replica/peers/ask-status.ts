import { adminCalls } from "../../api/admin-calls.ts";
import { type NodeStatus, nodeStatusOf } from "../../api/status.ts";
import type { NodeId } from "../../raft/types.ts";
import type { Peers } from "./peers.ts";

/** How long a member waits for the status of another. A later answer may be stale. */
const askWaitMsMax = 1_000;

export async function askStatus(peers: Peers, nodeId: NodeId): Promise<NodeStatus | undefined> {
  const reply = await peers.ask(nodeId, adminCalls.status, false, askWaitMsMax);
  try {
    return reply.kind === "failure" ? undefined : nodeStatusOf("", reply.payload);
  } catch (error) {
    if (error instanceof SyntaxError) return undefined;
    throw error;
  }
}
