/** Shows the whole cluster to a client that reaches only some members, as through a tunnel or a load balancer. */
import { adminCalls } from "../../api/admin-calls.ts";
import type { StatusOfMember } from "../../api/calls/cluster.ts";
import { judgeCluster } from "../../api/cluster-health.ts";
import { withFindings } from "../../api/delays.ts";
import { type NodeStatus, nodeStatusOf } from "../../api/status.ts";
import type { ClientCore } from "../client-core.ts";
import { statusTimeoutMs } from "../client-limits.ts";
import { KVError } from "../kv-error.ts";
import { statusOfAll } from "./cluster-status.ts";
import { onePerServer } from "./status-rows.ts";

/** The asked member itself waits for those that are silent. */
const timeoutMs = 3 * statusTimeoutMs;

/** Returns the status of all servers. A member is reachable if it answers this client or the asked member. */
export async function statusThroughMember(core: ClientCore): Promise<NodeStatus[]> {
  const direct = await statusOfAll(core, adminCalls.status, false);
  const { health } = judgeCluster(direct);
  if (health === "healthy" || health === "unreachable") return direct;
  try {
    const members = await core.calls.ask("ask for the status", adminCalls.clusterStatus, undefined, {
      timeoutMs,
    });
    return withFindings(onePerServer([...members.map(rowOf), ...direct], members));
  } catch (error) {
    // A server that belongs to no cluster yet has only its own status.
    if (error instanceof KVError) return direct;
    throw error;
  }
}

function rowOf({ nodeId, address, status }: StatusOfMember): NodeStatus {
  return status === "" ? { nodeId, address, reachable: false } : nodeStatusOf(address, status);
}
