import { backupSummaryOf } from "../../src/api/backup-summary.ts";
import { judgeCluster, leaderOf } from "../../src/api/cluster-health.ts";
import { isLagging, isOverdue } from "../../src/api/conditions.ts";
import type { FollowerStatus, NodeStatus } from "../../src/api/status.ts";
import { duration } from "../quantities.ts";

/** The answer of /v1/status. */
export interface Status {
  readonly self: string;
  readonly nodes: readonly NodeStatus[];
}

interface Health {
  readonly tone: "good" | "warn" | "bad" | "plain";
  readonly text: string;
}

/** Returns what the leader knows about another member. */
export function progressOf({ nodes }: Status, node: NodeStatus): FollowerStatus | undefined {
  return leaderOf(nodes)?.followers?.find(({ address }) => address === node.address);
}

/** Returns the state of the automatic backups, by the member that knows the newest. Undefined if none has the setting. */
export function backupHealthOf({ nodes }: Status): Health | undefined {
  const known = backupSummaryOf(nodes)?.full;
  if (known === undefined) return undefined;
  if (known.last === undefined) return { tone: "warn", text: "None yet" };
  const age = `${duration(known.ageMs)} ago`;
  return isOverdue(known) ? { tone: "warn", text: `${age}, overdue` } : { tone: "good", text: age };
}

/** Returns the lowest lag of the continuous backup that a member knows. Undefined if none has the setting. */
export function backupLagOf({ nodes }: Status): Health | undefined {
  const known = backupSummaryOf(nodes)?.continuous;
  if (known === undefined) return undefined;
  if (known.savedRevision === undefined) return { tone: "warn", text: "Nothing saved yet" };
  const text = duration(known.lagMs!);
  return isLagging(known) ? { tone: "warn", text: `${text}, overdue` } : { tone: "good", text };
}

/** Undefined if there is no restore test. */
export function restoreTestOf(status: Status): Health | undefined {
  const {
    testEveryMs,
    testAgeMs,
    testDurationMs = 0,
    testFailure,
    testSkipped,
  } = backupSummaryOf(status.nodes)?.shared ?? {};
  if (testEveryMs === undefined) return undefined;
  const passed =
    testAgeMs === undefined
      ? ""
      : `${duration(testAgeMs)} ago in ${duration(Math.max(1000, testDurationMs))}`;
  const earlier = passed && `, last passed ${passed}`;
  if (testFailure !== undefined) return { tone: "bad", text: `Failed${earlier}` };
  if (testSkipped !== undefined) return { tone: "warn", text: `Skipped${earlier}` };
  return passed === "" ? { tone: "plain", text: "None yet" } : { tone: "good", text: `Passed ${passed}` };
}

export function healthOf(status: Status | undefined, error: Error | undefined, isOld = false): Health {
  if (error) return { tone: "bad", text: "No status" };
  if (isOld) return { tone: "warn", text: "Data is old" };
  if (status === undefined) return { tone: "plain", text: "Connecting" };
  const { health, members } = judgeCluster(status.nodes);
  if (health === "unavailable" || health === "unreachable") return { tone: "bad", text: "No leader" };
  const healthy = members.filter(({ isHealthy }) => isHealthy).length;
  return { tone: health === "healthy" ? "good" : "warn", text: `${healthy} of ${members.length} healthy` };
}
