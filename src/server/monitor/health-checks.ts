import type { Timings } from "../../config/config.ts";
import type { Replica } from "../../replica/replica.ts";
import { type StallDetector, stallParts } from "./stall-detector.ts";

/** The parts of a `Node` that the checks read. */
interface CheckedNode {
  readonly replica: Replica;
  readonly stalls: StallDetector;
}

/** The result of one check of /livez or /readyz. */
export interface HealthCheck {
  readonly name: string;
  readonly isOk: boolean;
  /** Why the check fails; empty if it passes. Must not contain file paths or keys, because health checks need no login. */
  readonly reason: string;
}

/**
 * /readyz fails if this node's data may be too far out of date. The limit is this many ms or two election timeouts,
 * whichever is longer.
 */
const ageMsMax = 5_000;
/** /livez fails once the log or the store has been stalled for this many ms, because a restart is then worth trying. */
const hopelessStallMs = 60_000;

/**
 * Runs the checks of /livez. A failed check means that the server should be restarted. The checks cover only this node's log
 * and store, because a restart cannot fix problems of other members.
 */
export function liveChecks(node: CheckedNode | undefined): HealthCheck[] {
  return (["log", "store"] as const).map((part) => {
    const isHopeless = node !== undefined && node.stalls.stalledMs[part] >= hopelessStallMs;
    return check(part, isHopeless ? node.stalls.problemOf(part) : "");
  });
}

/**
 * Runs the checks of /readyz, which say whether clients should use this node. A node over its disk quota stays ready,
 * because clients must be able to delete keys to free space.
 */
export function readyChecks(
  node: CheckedNode | undefined,
  isStopping: boolean,
  timings: Timings,
  rejoinProblem?: string,
  forwardingProblem?: string,
): HealthCheck[] {
  const unformed = "This server is no member of a cluster yet";
  const isFenced = node?.replica.machine.role.role === "fenced";
  return [
    check("running", isStopping ? "This server is stopping" : ""),
    check("member", rejoinProblem ?? (node === undefined ? unformed : "")),
    check("leader", node === undefined ? unformed : leaderProblemOf(node.replica)),
    check("caught-up", node === undefined ? unformed : ageProblemOf(node.replica, timings)),
    ...stallParts.map((part) => check(part, node?.stalls.problemOf(part) ?? "")),
    check("role", isFenced ? "This cluster is fenced" : (forwardingProblem ?? "")),
  ];
}

function leaderProblemOf({ raft, driver }: Replica): string {
  if (raft.leader === undefined) return "This node knows no leader";
  return raft.isLeader && !driver.isReady ? "This node was elected, and has not applied its log yet" : "";
}

/** Says why this node has not caught up with the leader. Returns an empty text if it has. */
export function ageProblemOf({ freshness: { ageMs } }: Replica, { electionMaxMs }: Timings): string {
  if (ageMs === "unknown") return "This node has not caught up with a leader yet";
  if (ageMs <= Math.max(ageMsMax, 2 * electionMaxMs)) return "";
  return `The data of this node may be ${Math.round(ageMs)} ms out of date`;
}

function check(name: string, reason: string): HealthCheck {
  return { name, isOk: reason === "", reason };
}
