import { judgeCluster } from "../../src/api/cluster-health.ts";
import { clusterRoleOf } from "../../src/api/cluster-role.ts";
import { isStandbyLagging } from "../../src/api/conditions.ts";
import type { StandbyStatus } from "../../src/api/status.ts";
import { Badge, Card, Facts, Table } from "../parts/layout.tsx";
import { duration } from "../quantities.ts";
import { SharedConditions } from "./conditions.tsx";
import type { Status } from "./health.ts";

const roleTitles = { primary: "Primary", following: "Standby", fenced: "Fenced" };
const otherTitles = { primary: "Old primary", following: "Source", fenced: "Successor" };

/** Says why the cluster takes no writes. Undefined for a primary. */
export function refusalOf(status: Status | undefined): string | undefined {
  const { role = "primary", other } = clusterRoleOf(status?.nodes ?? []) ?? {};
  if (role === "primary") return undefined;
  return `This cluster is ${role === "fenced" ? "fenced" : "a standby"}. Make changes at ${other?.address}.`;
}

function Lag({ ms }: { ms: number }) {
  return <Badge tone={isStandbyLagging(ms) ? "warn" : "good"}>{duration(ms)}</Badge>;
}

export function RoleCard({ status }: { status: Status }) {
  const standby: StandbyStatus | undefined = clusterRoleOf(status.nodes);
  if (standby === undefined) return null;
  const { role, other, lagMs, bridgeMs, isPromoting, standbys = [] } = standby;
  return (
    <Card title="Sites">
      <Facts
        of={{
          Role: <Badge tone="accent">{isPromoting ? "Being promoted" : roleTitles[role]}</Badge>,
          [otherTitles[role]]: other?.address,
          "Standby lag": lagMs === undefined ? undefined : <Lag ms={lagMs} />,
          "Can catch up after an outage of": bridgeMs === undefined ? undefined : duration(bridgeMs),
        }}
      />
      <SharedConditions of={judgeCluster(status.nodes).shared} topic="standby" />
      {standbys.length > 0 && (
        <Table
          rows={standbys}
          idOf={({ clusterId }) => clusterId}
          empty=""
          columns={{
            Standby: ({ address }) => address,
            "Cluster id": ({ clusterId }) => clusterId,
            Lag: (seen) => <Lag ms={seen.lagMs} />,
          }}
        />
      )}
    </Card>
  );
}
