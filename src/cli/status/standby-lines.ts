import type { SeenStandby, StandbyStatus } from "../../api/status.ts";
import type { OtherCluster } from "../../lib/standby-status.ts";
import { lagText, roundedAge } from "../../lib/text.ts";

/** A standby that works asks its source at least twice in a second. */
const silentMsMin = 5_000;

export function standbyLines(status: StandbyStatus | undefined): string[] {
  if (status === undefined) return [];
  return [...roleLines(status), ...(status.standbys ?? []).map((seen) => seenLine(seen, status.bridgeMs))];
}

function roleLines({ role, other, lagMs, bridgeMs, isPromoting, trouble }: StandbyStatus): string[] {
  if (other === undefined) return [];
  if (role === "primary") return [`primary: promoted in place of ${clusterTitle(other)}`];
  if (role === "fenced") return [`fenced: takes no writes; its successor is ${clusterTitle(other)}`];
  const facts = [
    ...(isPromoting ? ["is being promoted"] : []),
    ...(trouble === undefined ? [] : [trouble.kind === "unreachable" ? "source unreachable" : "halted"]),
    lagMs === undefined ? "lag unknown" : `lag ${lagText(lagMs)}`,
    ...(bridgeMs === undefined ? [] : [`can catch up after an outage of up to ${roundedAge(bridgeMs)}`]),
  ];
  return [`standby of ${clusterTitle(other)}: ${facts.join(", ")}`];
}

function seenLine(
  { address, clusterId, lagMs, silentMs }: SeenStandby,
  bridgeMs: number | undefined,
): string {
  const silence = silentMs < silentMsMin ? "" : `, silent for ${roundedAge(silentMs)}`;
  const bridge =
    bridgeMs === undefined ? "" : `; it can catch up after an outage of up to ${roundedAge(bridgeMs)}`;
  return `followed by ${clusterTitle({ address, clusterId })}: lag ${lagText(lagMs)}${silence}${bridge}`;
}

export function clusterTitle({ address, clusterId }: Pick<OtherCluster, "address" | "clusterId">): string {
  return `${address} (cluster ${clusterId})`;
}
