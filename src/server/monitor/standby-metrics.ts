import type { StandbyStatus } from "../../api/status.ts";
import type { ClusterRole, TroubleKind } from "../../lib/standby-status.ts";
import type { Exposition } from "./exposition.ts";

const roles: readonly ClusterRole[] = ["primary", "following", "fenced"];
const troubles: readonly TroubleKind[] = ["unreachable", "halted", "diverged", "two primaries"];

/** Writes the standby metrics. `status` is undefined in a cluster that has never been or had a standby. */
export function writeStandbyMetrics(out: Exposition, status: StandbyStatus | undefined): void {
  const { role, trouble, lagMs, bridgeMs, standbys = [] } = status ?? {};
  out.gauge(
    "standby_role",
    "1 for the role of this cluster.",
    status && roles.map((each) => [{ role: each }, Number(each === role)]),
  );
  out.gauge(
    "standby_lag_seconds",
    "This standby is at most this far behind its source.",
    lagMs && lagMs / 1000,
  );
  out.gauge(
    "standby_bridge_seconds",
    "About how long an outage may last before the source has compacted what this standby needs.",
    bridgeMs && bridgeMs / 1000,
  );
  out.gauge(
    "standby_trouble",
    "1 for what is wrong between this cluster and the other one.",
    status && troubles.map((kind) => [{ kind }, Number(kind === trouble?.kind)]),
  );
  out.gauge(
    "standby_seen_lag_seconds",
    "The lag that a standby last told this member of its source, plus the time since then.",
    standbys.map((seen) => [{ standby: seen.clusterId }, seen.lagMs / 1000]),
  );
}
