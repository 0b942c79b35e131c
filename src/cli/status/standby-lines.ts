import type { OtherCluster, SeenStandby, StandbyStatus } from "../../lib/standby-status.ts";
import { roundedAge } from "../../lib/text.ts";

/** A standby that works asks its source at least twice in a second. */
const silentMsMin = 5_000;
/** Elections at both sites take less. */
const lagMsMax = 10_000;

export function standbyLines(status: StandbyStatus | undefined): string[] {
  if (status === undefined) return [];
  return [
    ...roleLines(status),
    ...troubleLines(status),
    ...(status.standbys ?? []).map((seen) => seenLine(seen, status.bridgeMs)),
  ];
}

export function troubleLines(status: StandbyStatus | undefined): string[] {
  const { trouble, lagMs = 0, isPromoting } = status ?? {};
  const lag = lagMs > lagMsMax ? `The standby is ${lagText(lagMs)} behind its source` : undefined;
  const promotion =
    isPromoting &&
    'A promotion is under way, so the source may be fenced; run "kvraft standby promote" again, or with --abort';
  return [trouble?.text ?? lag, promotion].filter((line) => line !== undefined);
}

function roleLines({ role, other, lagMs, bridgeMs, isPromoting, trouble }: StandbyStatus): string[] {
  if (other === undefined) return [];
  if (role === "primary") return [`primary: promoted in place of ${clusterTitle(other)}`];
  if (role === "fenced") return [`fenced: takes no writes; its successor is ${clusterTitle(other)}`];
  const facts = [
    ...(isPromoting ? ["is being promoted"] : []),
    ...(trouble === undefined ? [] : [trouble.kind === "unreachable" ? "source unreachable" : "halted"]),
    lagMs === undefined ? "lag unknown" : `lag ${lagText(lagMs)}`,
    ...(bridgeMs === undefined ? [] : [`its history bridges a cut of ${roundedAge(bridgeMs)}`]),
  ];
  return [`standby of ${clusterTitle(other)}: ${facts.join(", ")}`];
}

function seenLine(
  { address, clusterId, lagMs, silentMs }: SeenStandby,
  bridgeMs: number | undefined,
): string {
  const silence = silentMs < silentMsMin ? "" : `, silent for ${roundedAge(silentMs)}`;
  const bridge = bridgeMs === undefined ? "" : `; the history here bridges a cut of ${roundedAge(bridgeMs)}`;
  return `followed by ${clusterTitle({ address, clusterId })}: lag ${lagText(lagMs)}${silence}${bridge}`;
}

export function clusterTitle({ address, clusterId }: Pick<OtherCluster, "address" | "clusterId">): string {
  return `${address} (cluster ${clusterId})`;
}

/** Rounds up, because a lag is a bound. */
export function lagText(ms: number): string {
  return ms < 10_000 ? `${(Math.ceil(ms / 100) / 10).toFixed(1)}s` : roundedAge(ms + 999);
}
