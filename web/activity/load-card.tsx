import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { conflictShareOf, type LoadRates } from "../../src/wire/reports/activity-report.ts";
import { Button } from "../parts/controls.tsx";
import { Card, Table } from "../parts/layout.tsx";
import { rounded, size } from "../quantities.ts";

interface LoadCardProps<Row> {
  readonly by: "Prefix" | "Key" | "Client";
  readonly rows: readonly Row[];
  readonly total: LoadRates;
  readonly idOf: (row: Row) => string;
  readonly nameOf: (row: Row) => ComponentChildren;
}

const firstRows = 5;

/** A row ranks by the largest of its shares in these. So a flood that has just ended still stands out. */
const weights: readonly ((load: LoadRates) => number)[] = [
  (load) => load.readsPerSecond + load.writesPerSecond + load.eventsPerSecond,
  (load) => load.bytesPerSecond,
  (load) => Math.max(...load.history),
];

export function LoadCard<Row extends LoadRates>({ by, rows, total, idOf, nameOf }: LoadCardProps<Row>) {
  const [showsAll, setShowsAll] = useState(false);
  const shareOf = (row: Row) =>
    Math.max(
      ...weights.map((weightOf) => weightOf(row) / (weightOf(total) || 1)),
      conflictShareOf(row, total),
      // As in `kvraft top`, the client that takes most of the time comes first.
      by === "Client" ? (2 * row.serverMsPerSecond) / (total.serverMsPerSecond || 1) : 0,
    );
  const top = Math.max(1, ...rows.map(({ history }) => Math.max(...history)));
  const more = rows.length > firstRows && (
    <Button class="quiet" onClick={() => setShowsAll(!showsAll)}>
      {showsAll ? "Show fewer" : "Show more"}
    </Button>
  );
  return (
    <Card title={`Load by ${by.toLowerCase()}`} actions={more}>
      <Table
        rows={rows.toSorted((a, b) => shareOf(b) - shareOf(a)).slice(0, showsAll ? 100 : firstRows)}
        idOf={idOf}
        columns={{
          [by]: nameOf,
          "Last 3 minutes": ({ history }) => <Sparkline history={history} top={top} />,
          "Reads/s": (row) => rounded(row.readsPerSecond),
          "Writes/s": (row) => rounded(row.writesPerSecond),
          ...(total.conflictsPerSecond > 0 && {
            "Conflicts/s": (row: Row) => rounded(row.conflictsPerSecond),
          }),
          "Events/s": (row) => rounded(row.eventsPerSecond),
          ...(rows.some((row) => row.grantsPerSecond > 0) && {
            "New leases/s": (row: Row) => rounded(row.grantsPerSecond),
          }),
          "Bytes/s": (row) => size(row.bytesPerSecond),
          Latency: ({ latencyMs }) => (latencyMs === undefined ? "–" : `${rounded(latencyMs)} ms`),
        }}
        empty="No requests in the last minutes."
      />
    </Card>
  );
}

function Sparkline({ history, top }: { history: readonly number[]; top: number }) {
  const line = `M${history.map((rate, at) => `${at},${(100 - (100 * rate) / top).toFixed(1)}`).join("L")}`;
  return (
    <svg class="chart line0" viewBox={`0 0 ${history.length - 1} 100`} preserveAspectRatio="none" role="img">
      <title>{`peak ${rounded(Math.max(...history))} operations/s`}</title>
      <path class="area" d={`${line}V100H0Z`} />
      <path class="line" d={line} />
    </svg>
  );
}
