import type { NodeStatus } from "../../api/status.ts";
import { type Column, narrowTable } from "../output/narrow-table.ts";

type Counter = keyof NonNullable<NodeStatus["counters"]>;

const columns: readonly Column<NodeStatus>[] = [
  { title: "ADDRESS", isLong: true, cell: ({ address }) => address },
  { title: "TURNS", meaning: "iterations of the event loop", cell: ({ counters }) => counters?.turns },
  { title: "SYNCS", meaning: "log writes", cell: ({ counters }) => counters?.logWrites },
  { title: "ENTRIES/SYNC", cell: ratio("logEntries", "logWrites") },
  {
    title: "APPENDS/SYNC",
    meaning: "messages with entries, to all followers",
    cell: ratio("appends", "logWrites"),
  },
  { title: "SENDS", meaning: "socket writes", cell: ({ counters }) => counters?.socketWrites },
  { title: "BYTES/SEND", cell: ratio("socketBytes", "socketWrites") },
];

/** Formats the table of `kvraft status --debug`, which shows how well each server batches its work. */
export function counterTable(nodes: readonly NodeStatus[], isTerminal: boolean): string {
  return narrowTable(columns, nodes, ["Counted since each server's start."], isTerminal);
}

function ratio(sum: Counter, count: Counter): Column<NodeStatus>["cell"] {
  return ({ counters = {} }) =>
    counters[count] ? ((counters[sum] ?? 0) / counters[count]).toFixed(1) : undefined;
}
