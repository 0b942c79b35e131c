/** The single place that judges an upgrade's progress. The leader finalizes by it, and `kvraft upgrade status` shows it. */

import { compareVersions } from "../lib/version.ts";
import { firstReleaseOf } from "../wire/feature-level.ts";
import { leaderOf } from "./cluster-health.ts";
import type { MemberUpgradeStatus, NodeStatus } from "./status.ts";

/** One member during an upgrade. Only `address` and `name` are known of a member that does not answer. */
export interface UpgradeMember {
  readonly address: string;
  readonly name?: string | undefined;
  readonly version?: string | undefined;
  /** The highest feature level that its release supports. */
  readonly supportedLevel?: number | undefined;
  /** The settings that must be removed before this member is rolled back. */
  readonly newSettings: readonly string[];
  /** The settings that must be added before that, if there are any. */
  readonly missingSettings?: readonly string[] | undefined;
}

/** How far the upgrade of a cluster has got, and whether it can be rolled back. */
export interface UpgradeStatus {
  /**
   * - `current`: no member supports a higher feature level than the cluster has, so there is nothing to finalize
   * - `mixed`: some members support a higher level than others
   * - `waiting`: all members support the same higher level, and the upgrade is not finalized yet
   * - `unknown`: a member or the leader does not answer
   */
  readonly state: "current" | "mixed" | "waiting" | "unknown";
  /** The cluster's feature level. */
  readonly level: number;
  /** The level that all members which answer support, and to which a finalization raises the cluster. */
  readonly targetLevel: number;
  /** The oldest release that members can be rolled back to. Absent if all members answer, and run that release. */
  readonly rollbackTo?: string | undefined;
  /** While `waiting`, the time until the cluster finalizes by itself. Absent if it never does. */
  readonly finalizesInMs?: number | undefined;
  /** The leader's setting `levelMax`, if it holds the level back. */
  readonly levelMax?: number | undefined;
  /** What the levels above `level` add. */
  readonly pending: readonly string[];
  readonly members: readonly UpgradeMember[];
}

/** Returns the time until every member has waited as long as the strictest one demands. Infinity if that never happens. */
export function remainingWaitMs(
  members: readonly (Pick<MemberUpgradeStatus, "waitedMs" | "finalizeAfterMs"> | undefined)[],
): number {
  const demandedMs = Math.max(...members.map((member) => member?.finalizeAfterMs ?? Infinity));
  return Math.max(0, demandedMs - Math.min(...members.map((member) => member?.waitedMs ?? 0)));
}

/** Judges the status of all servers. Returns undefined if no member answers. */
export function judgeUpgrade(nodes: readonly NodeStatus[]): UpgradeStatus | undefined {
  const leader = leaderOf(nodes);
  const listed = leader === undefined ? nodes : membersOf(leader, nodes);
  const answering = listed.filter(({ level }) => level !== undefined);
  if (answering.length === 0) return undefined;
  const level = Math.max(...answering.map((node) => node.level!));
  const supported = answering.map(({ supportedLevel = 1 }) => supportedLevel);
  const levelMax = leader?.upgrade?.levelMax ?? Infinity;
  const targetLevel = Math.max(level, Math.min(levelMax, ...supported));
  const isComplete = leader !== undefined && answering.length === listed.length;
  const state = isComplete ? stateOf(level, supported) : "unknown";
  // A member that has not applied a rise yet still reports the earlier level.
  const reports = answering.flatMap((node) => (node.level === level ? (node.upgrade ?? []) : []));
  // A member without a report may run this release, which works with fewer earlier ones than the others do.
  const own = reports.length < listed.length ? firstReleaseOf(level) : undefined;
  const oldest = [own, ...reports.map(({ oldestVersion }) => oldestVersion)]
    .filter((version) => version !== undefined)
    .sort(compareVersions)
    .at(-1);
  const members = listed.map((node) => upgradeMemberOf(node, oldest));
  const waitMs = remainingWaitMs(answering.map(({ upgrade }) => upgrade));
  // The member that does not answer may be the only one that was upgraded.
  const mayBeNewer = ({ version }: UpgradeMember): boolean =>
    version === undefined || compareVersions(version, oldest ?? "") > 0;
  return {
    state,
    level,
    targetLevel,
    rollbackTo: members.some(mayBeNewer) ? oldest : undefined,
    finalizesInMs: state === "waiting" && targetLevel > level && waitMs < Infinity ? waitMs : undefined,
    levelMax: levelMax < Math.max(...supported) ? levelMax : undefined,
    pending: reports.map(({ pending }) => pending).sort((a, b) => b.length - a.length)[0] ?? [],
    members,
  };
}

function stateOf(level: number, supported: readonly number[]): UpgradeStatus["state"] {
  const highest = Math.max(...supported);
  if (highest <= level) return "current";
  return Math.min(...supported) < highest ? "mixed" : "waiting";
}

/** Whether the rise to `targetLevel` ends the rollback. It does not if that release supports `targetLevel` too. */
export function endsRollback({ level, targetLevel, rollbackTo }: UpgradeStatus): boolean {
  const first = firstReleaseOf(targetLevel);
  return targetLevel > level && (first === undefined || compareVersions(first, rollbackTo ?? "") > 0);
}

/** Returns the status of each member in the leader's list. The given `nodes` may lack a member, or include a non-member. */
function membersOf(leader: NodeStatus, nodes: readonly NodeStatus[]): NodeStatus[] {
  const followers = (leader.followers ?? []).map(
    ({ nodeId, address = "", name }): NodeStatus =>
      nodes.find((node) => node.nodeId === nodeId) ?? { address, ...(name && { name }), reachable: false },
  );
  return [leader, ...followers].sort((a, b) => (a.address < b.address ? -1 : 1));
}

function upgradeMemberOf(
  { address, name, version, supportedLevel, upgrade }: NodeStatus,
  oldest?: string,
): UpgradeMember {
  // The settings that a member lists for a rollback to an even older release must stay.
  const { newSettings = [], missingSettings } = (upgrade?.oldestVersion === oldest && upgrade) || {};
  return { address, name, version, supportedLevel, newSettings, missingSettings };
}
