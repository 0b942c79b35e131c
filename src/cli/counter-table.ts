import type { NodeStatus } from "../client/node-status.ts";
import { alignColumns, cellOf } from "./columns.ts";

const header = ["ADDRESS", "TURNS", "SYNCS", "ENTRIES/SYNC", "APPENDS/SYNC", "SENDS", "BYTES/SEND"];

const legend =
  "Counted since each server's start. TURNS: of the event loop. SYNCS: log writes.\n" +
  "APPENDS: messages with entries, to all followers. SENDS: socket writes.\n";

/** Formats the table of `kvraft status --debug`, which shows how well each server batches its work. */
export function counterTable(nodes: readonly NodeStatus[]): string {
  const rows = nodes.map(({ address, counters = {} }) => {
    const { turns, logWrites, logEntries, appends, socketWrites, socketBytes } = counters;
    const ofLog = [logWrites, ratio(logEntries, logWrites), ratio(appends, logWrites)];
    return [address, turns, ...ofLog, socketWrites, ratio(socketBytes, socketWrites)].map(cellOf);
  });
  return `${alignColumns([header, ...rows])}\n${legend}`;
}

function ratio(sum = 0, count = 0): string | undefined {
  return count === 0 ? undefined : (sum / count).toFixed(1);
}
