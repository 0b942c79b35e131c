import type { Timings } from "../../config/config.ts";
import type { Replica } from "../../replica/replica.ts";
import type { Node } from "../node.ts";
import { stallParts } from "./stall-watch.ts";

/** The result of one check of /livez or /readyz. */
export interface HealthCheck {
  readonly name: string;
  readonly isOk: boolean;
  /** Why the check fails. Empty when it passes. It names no path and no key, because anybody may ask. */
  readonly reason: string;
}

/** A node is not ready while its data is older than this many ms, or than two election timeouts if that is more. */
const ageMsMax = 5_000;
/** After a stall of the log or the store of this many ms, a restart is worth trying. */
const hopelessStallMs = 60_000;

/** Whether the process should keep running. The state of the other members never counts: a restart does not help them. */
export function liveChecks(node: Node | undefined): HealthCheck[] {
  return (["log", "store"] as const).map((part) => {
    const isHopeless = node !== undefined && node.stalls.stalledMs[part] >= hopelessStallMs;
    return check(part, isHopeless ? node.stalls.problemOf(part) : "");
  });
}

/** Whether clients should use this node. An exceeded quota does not count: the deletes that end it must reach a node. */
export function readyChecks(node: Node | undefined, isStopping: boolean, timings: Timings): HealthCheck[] {
  const unformed = "This server is no member of a cluster yet";
  return [
    check("running", isStopping ? "This server is stopping" : ""),
    check("member", node === undefined ? unformed : ""),
    check("leader", node === undefined ? unformed : leaderProblemOf(node.replica)),
    check("caught-up", node === undefined ? unformed : ageProblemOf(node.replica, timings)),
    ...stallParts.map((part) => check(part, node?.stalls.problemOf(part) ?? "")),
  ];
}

function leaderProblemOf({ raft, driver }: Replica): string {
  if (raft.leader === undefined) return "This node knows no leader";
  return raft.isLeader && !driver.isReady ? "This node was elected, and has not applied its log yet" : "";
}

function ageProblemOf({ freshness: { ageMs } }: Replica, { electionMaxMs }: Timings): string {
  if (ageMs === "unknown") return "This node has not caught up with a leader yet";
  if (ageMs <= Math.max(ageMsMax, 2 * electionMaxMs)) return "";
  return `The data of this node may be ${Math.round(ageMs)} ms out of date`;
}

function check(name: string, reason: string): HealthCheck {
  return { name, isOk: reason === "", reason };
}
