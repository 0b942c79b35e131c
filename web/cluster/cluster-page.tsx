import { isError, isUnlisted, judgeCluster, judgeMember, leaderOf } from "../../src/api/cluster-health.ts";
import type { NodeStatus } from "../../src/api/status.ts";
import { useRights } from "../access/use-rights.ts";
import { needsLink, request } from "../api.ts";
import { Button } from "../parts/controls.tsx";
import { type FetchFile, startDownload } from "../parts/downloads.tsx";
import { Badge, Card, Facts, PageHead, Problem, Table } from "../parts/layout.tsx";
import { count, size } from "../quantities.ts";
import { Chart } from "./chart.tsx";
import { describeCondition, SharedConditions } from "./conditions.tsx";
import { backupHealthOf, backupLagOf, progressOf, restoreTestOf, type Status } from "./health.ts";
import { RoleCard } from "./role.tsx";
import type { Cluster, Size } from "./use-cluster.ts";

export function ClusterPage({ data, error, oldSince, usersOn }: Cluster & { usersOn: boolean }) {
  const { isAdmin } = useRights();
  const points = data?.points ?? [];
  return (
    <>
      <PageHead title="Cluster">
        {isAdmin && (
          <Button onClick={() => startDownload("Download backup", fetchBackup)}>Download backup</Button>
        )}
      </PageHead>
      <Problem error={error} />
      {data && !error && (
        <>
          {oldSince && (
            <p class="note warn">
              The server has not answered since {oldSince.toLocaleTimeString()}. This page shows the cluster
              as it was then.
            </p>
          )}
          <Summary status={data.status} held={data.held} usersOn={usersOn} />
          <RoleCard status={data.status} />
          <Members status={data.status} />
          {leaderOf(data.status.nodes)?.reserved?.map(({ nodeId, address, role }) => (
            <p class="note" key={nodeId}>
              {address} is reserved for a {role} ({nodeId}), and has not started.
            </p>
          ))}
          <div class="charts">
            <Chart
              title="Throughput"
              unit="/s"
              lines={{ writes: "writes", reads: "reads" }}
              points={points}
            />
            <Chart title="Latency" unit="ms" lines={{ median: "medianMs", p99: "p99Ms" }} points={points} />
          </div>
        </>
      )}
    </>
  );
}

const fetchBackup: FetchFile = async (signal, report) => {
  const { body, headers } = await request("GET", "snapshot", { signal });
  const length = headers.get("Content-Length");
  let received = 0;
  const counter = new TransformStream<Uint8Array, Uint8Array>({
    transform(chunk, next) {
      received += chunk.length;
      report(length === null ? size(received) : `${size(received)} of ${size(Number(length))}`);
      next.enqueue(chunk);
    },
  });
  const content = await new Response(body!.pipeThrough(counter)).blob().catch(() => {
    throw new Error("The backup did not arrive completely. Try again, or use kvraft snapshot save.");
  });
  return { name: `backup-${headers.get("Kvraft-Revision")}.kvraft`, content };
};

const delay = (ms: number | undefined) => (ms === undefined ? "–" : `${ms}\u00a0ms`);
const nameOf = ({ name, address }: NodeStatus) => name ?? address;

function Summary({ status, held, usersOn }: { status: Status; held: Size; usersOn: boolean }) {
  const { leader, shared } = judgeCluster(status.nodes);
  if (leader === undefined)
    return (
      <p class="note bad">
        This server finds no leader. The cluster takes no writes until a majority of its voters can reach each
        other.
      </p>
    );
  const { revision, term, level, clusterId } = leader;
  const backup = backupHealthOf(status);
  const lag = backupLagOf(status);
  const test = restoreTestOf(status);
  const lacks = [
    backup === undefined && 'Automatic backups are off; see the setting "backup".',
    !usersOn && 'Authentication is disabled; see "kvraft help auth enable".',
  ].filter(Boolean);
  return (
    <div class="card summary">
      <Facts
        of={{
          Leader: nameOf(leader),
          Keys: count(held.keys),
          "Size on disk": size(held.dataBytes),
          "Last backup": backup && <Badge tone={backup.tone}>{backup.text}</Badge>,
          "Backup lag": lag && <Badge tone={lag.tone}>{lag.text}</Badge>,
          "Restore test": test && <Badge tone={test.tone}>{test.text}</Badge>,
          Revision: count(revision),
          Term: count(term),
          "Feature level": level,
          "Cluster id": clusterId,
        }}
      />
      <SharedConditions of={shared} topic="backup" />
      {lacks.length > 0 && <small>{lacks.join(" ")}</small>}
    </div>
  );
}

function Members({ status }: { status: Status }) {
  const cluster = judgeCluster(status.nodes);
  const { leader } = cluster;
  const nodes = status.nodes
    .filter((node) => !isUnlisted(node, cluster))
    .sort((a, b) => (nameOf(a) < nameOf(b) ? -1 : 1));
  const health = (node: NodeStatus) => {
    const { conditions } = judgeMember(node, cluster);
    const error = conditions.find(isError);
    return (
      <>
        <Badge tone={error ? "bad" : "good"}>{error?.code ?? "Healthy"}</Badge>
        {node.findings && (
          <>
            {" "}
            <Badge tone="warn">Slow</Badge>
          </>
        )}
      </>
    );
  };
  const role = (node: NodeStatus) => {
    if (node === leader) return <Badge tone="accent">leader</Badge>;
    return (
      <Badge>{progressOf(status, node)?.role === "learner" ? "learner" : (node.role ?? "unknown")}</Badge>
    );
  };
  return (
    <Card title="Members" actions={<small>Lag: log entries behind the leader</small>}>
      <Table
        rows={nodes}
        idOf={(node) => node.nodeId ?? node.address}
        empty="This server belongs to no cluster yet."
        columns={{
          Member: (node) => (
            <>
              <b>{nameOf(node)}</b>
              <small>
                {node.name ? node.address : node.nodeId}
                {node.nodeId === status.self && !needsLink && " · this server"}
              </small>
            </>
          ),
          Role: role,
          Health: health,
          Lag: (node) => count(node === leader ? 0 : progressOf(status, node)?.lag),
          Applied: (node) => count(node.applied),
          Log: (node) => size(node.logBytes),
          Watches: (node) => count(node.watches),
          Sync: (node) => delay(node.syncMs),
          "Round trip": (node) => delay(node.roundTripMs),
          "Loop delay": (node) => delay(node.loopDelayMs),
          Version: (node) => node.version ?? "–",
        }}
      />
      <MemberNotes nodes={nodes} />
    </Card>
  );
}

/** The explanations stand below the table, so that each member's row stays short. */
function MemberNotes({ nodes }: Pick<Status, "nodes">) {
  const cluster = judgeCluster(nodes);
  const notes = nodes.flatMap((node) =>
    [...(node.findings ?? []), ...judgeMember(node, cluster).own.map(describeCondition)].map((text, at) => (
      <li key={`${node.nodeId} ${at}`}>
        <b>{nameOf(node)}</b> {text}
      </li>
    )),
  );
  return notes.length === 0 ? null : <ul class="member-notes">{notes}</ul>;
}
