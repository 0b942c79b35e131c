import { clusterRoleOf } from "../../src/client/cluster/cluster-role.ts";
import type { StandbyStatus } from "../../src/lib/standby-status.ts";
import { Badge, Card, Facts, Table } from "../parts/layout.tsx";
import { duration } from "../quantities.ts";
import type { Status } from "./health.ts";

/** The lag at which the alert begins to count. */
const lagMsMax = 30_000;

const roleTitles = { primary: "Primary", following: "Standby", fenced: "Fenced" };
const otherTitles = { primary: "Old primary", following: "Source", fenced: "Successor" };

/** Says why the cluster takes no writes. Undefined for a primary. */
export function refusalOf(status: Status | undefined): string | undefined {
  const { role = "primary", other } = clusterRoleOf(status?.nodes ?? []) ?? {};
  if (role === "primary") return undefined;
  return `This cluster is ${role === "fenced" ? "fenced" : "a standby"}. Make changes at ${other?.address}.`;
}

function Lag({ ms }: { ms: number }) {
  return <Badge tone={ms > lagMsMax ? "warn" : "good"}>{duration(ms)}</Badge>;
}

export function RoleCard({ status }: { status: Status }) {
  const standby: StandbyStatus | undefined = clusterRoleOf(status.nodes);
  if (standby === undefined) return null;
  const { role, other, lagMs, bridgeMs, isPromoting, trouble, standbys = [] } = standby;
  return (
    <Card title="Sites">
      <Facts
        of={{
          Role: <Badge tone="accent">{isPromoting ? "Being promoted" : roleTitles[role]}</Badge>,
          [otherTitles[role]]: other?.address,
          "Standby lag": lagMs === undefined ? undefined : <Lag ms={lagMs} />,
          "History bridges a cut of": bridgeMs === undefined ? undefined : duration(bridgeMs),
        }}
      />
      {trouble && <p class={`note ${trouble.kind === "unreachable" ? "warn" : "bad"}`}>{trouble.text}</p>}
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
