import type { NodeStatus } from "../../client/kv-client.ts";
import { messageOf } from "../../lib/error.ts";
import { failedOutcomeOf } from "../exit-status.ts";
import { leaderOf, problemsOf } from "../status.ts";

/** The text before `>>`, and the warning that is printed when this text appears. */
export interface ClusterLabel {
  readonly text: string;
  readonly warning?: string;
}

/** Names the first endpoint that answers, and the leader. A leader on the same host is named by its port. */
export function labelOf(nodes: readonly NodeStatus[]): ClusterLabel {
  const endpoint = nodes.find(({ reachable }) => reachable);
  if (endpoint === undefined)
    return {
      text: "(not connected)",
      warning: ["no server answers", ...nodes.flatMap(problemsOf)].join("\n  "),
    };
  const leader = leaderOf(nodes);
  if (leader === undefined) return { text: `${endpoint.address} (no leader)` };
  if (leader === endpoint) return { text: `${endpoint.address} (leader)` };
  const host = endpoint.address.replace(/:\d+$/, "");
  const address = leader.address.slice(leader.address.startsWith(`${host}:`) ? host.length : 0);
  return { text: `${endpoint.address} (leader ${leader.name ?? address})` };
}

export const refusedText = "(not logged in)";

/** Returns the label after the servers have refused to tell their state. Other errors are left to the next command. */
export function labelOfError(error: unknown): ClusterLabel | undefined {
  return failedOutcomeOf(error) === "refused" ? { text: refusedText, warning: messageOf(error) } : undefined;
}
