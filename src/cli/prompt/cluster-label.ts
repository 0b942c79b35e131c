import { leaderOf } from "../../api/cluster-health.ts";
import type { NodeStatus } from "../../client/kv-client.ts";
import { messageOf } from "../../lib/error.ts";
import { failedOutcomeOf } from "../exit-status.ts";
import { problemsOf } from "../status/condition-lines.ts";

/** The cluster state that the prompt shows before `>>`, such as "(not connected)", and a warning to print with it. */
export interface ClusterLabel {
  readonly text: string;
  readonly warning?: string;
}

const startHint = 'Start one in another terminal with "kvraft server FILE"; "kvraft init" writes the file';

/** Builds the prompt's label from the first reachable server and the leader, such as "db1:5001 (leader :5002)". */
export function labelOf(nodes: readonly NodeStatus[]): ClusterLabel {
  const endpoint = nodes.find(({ reachable }) => reachable);
  if (endpoint === undefined)
    return {
      text: "(not connected)",
      warning: ["no server answers", ...nodes.flatMap(problemsOf), startHint].join("\n  "),
    };
  const leader = leaderOf(nodes);
  if (leader === undefined) return { text: `${endpoint.address} (no leader)` };
  if (leader === endpoint) return { text: `${endpoint.address} (leader)` };
  const host = endpoint.address.replace(/:\d+$/, "");
  const address = leader.address.slice(leader.address.startsWith(`${host}:`) ? host.length : 0);
  return { text: `${endpoint.address} (leader ${leader.name ?? address})` };
}

/** A client stays with the cluster that it has met first, so that no command goes to other data unnoticed. */
export const replacedProblem: string =
  "the servers belong to another cluster than this REPL; if the database was restored or made anew, leave with exit, " +
  "correct any clusterId in the configuration, and open the REPL again";

export const replacedLabel: ClusterLabel = { text: "(another cluster)", warning: replacedProblem };

export const refusedText = "(not logged in)";

/** Returns the prompt's label "(not logged in)" if the status request was refused, and undefined for any other error. */
export function labelOfError(error: unknown): ClusterLabel | undefined {
  return failedOutcomeOf(error) === "refused" ? { text: refusedText, warning: messageOf(error) } : undefined;
}
