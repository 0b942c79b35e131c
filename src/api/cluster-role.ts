import type { SeenStandby, StandbyStatus } from "./status.ts";

interface Reporter {
  readonly role?: string | undefined;
  readonly term?: number | undefined;
  readonly standby?: StandbyStatus | undefined;
}

/**
 * Merges the members' standby reports into one for the cluster. The leader's report wins, because the leader talks to the
 * other cluster. If several members report the same standby, the least lag wins: it is from the latest request.
 */
export function clusterRoleOf(nodes: readonly Reporter[]): StandbyStatus | undefined {
  const termOf = ({ role, term = 0 }: Reporter) => (role === "leader" ? term : -1);
  const reports = [...nodes]
    .sort((a, b) => termOf(b) - termOf(a))
    .flatMap(({ standby }) => standby ?? [])
    .sort((a, b) => b.epoch - a.epoch);
  if (reports.length === 0) return undefined;
  const standbys = new Map<string, SeenStandby>();
  for (const seen of reports.flatMap((each) => each.standbys ?? []).sort((a, b) => a.lagMs - b.lagMs))
    if (!standbys.has(seen.clusterId)) standbys.set(seen.clusterId, seen);
  // In a primary, only the members that a standby has asked report `bridgeMs`, so take it from any of them.
  const bridgeMs = reports.find((each) => each.epoch === reports[0]!.epoch && each.bridgeMs)?.bridgeMs;
  return { ...reports[0]!, ...(bridgeMs && { bridgeMs }), standbys: [...standbys.values()] };
}
