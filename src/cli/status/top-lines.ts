import type { Activity, LoadRates, NodeStatus } from "../../client/kv-client.ts";
import { roundedSize, startOfBytes } from "../../lib/text.ts";
import { printableQuote } from "../../rpc/printable.ts";
import { conflictShareOf, senderText } from "../../wire/reports/activity-report.ts";
import type { Encoding } from "../context.ts";
import { figureLines, nameCell } from "./figure-table.ts";

export const topTables = ["prefix", "key", "client"] as const;

export interface TopView {
  readonly activity: Activity;
  readonly nodes: readonly NodeStatus[];
  /** Shows only this table. */
  readonly by: (typeof topTables)[number] | undefined;
  readonly encoding: Encoding;
}

const noPrefix = "(no prefix)";

/** Returns the text of `kvraft top`, with at most `rowsMax` rows in each table. */
export function topLines({ activity, nodes, by, encoding }: TopView, rowsMax: number): string[] {
  const { members, total, keys, clients, slowRequests } = activity;
  const prefixes = [
    ...activity.prefixes.filter(({ prefix }) => prefix.length > 0),
    ...activity.otherPrefixes,
  ];
  const missing = members.filter(({ error }) => error !== undefined);
  const [reads, writes, events, bytes] = cellsOf(total);
  const named = {
    prefix: prefixes.map((row) => ({ ...row, name: nameCell(row.prefix, encoding, noPrefix) })),
    key: keys.map((row) => ({ ...row, name: keyCell(row, encoding) })),
    client: clients.map((row) => ({ ...row, name: senderText(row) })),
  };
  const hasConflicts = total.conflictsPerSecond > 0;
  const tables = (by === undefined ? topTables : [by]).flatMap((table) => {
    // A row's share of the operations, bytes or conflicts, whichever is largest. For a client, twice its share of the server
    // time counts too, so that one with a few huge lists ranks above one that has nearly all operations.
    const shareOf = (row: LoadRates): number =>
      Math.max(
        operationsOf(row) / (operationsOf(total) || 1),
        row.bytesPerSecond / (total.bytesPerSecond || 1),
        hasConflicts ? conflictShareOf(row, total) : 0,
        table === "client" ? (2 * row.serverMsPerSecond) / (total.serverMsPerSecond || 1) : 0,
      );
    const rows = named[table]
      .filter((row) => shareOf(row) > 0)
      .sort((a, b) => shareOf(b) - shareOf(a))
      .slice(0, rowsMax);
    const titles = [
      "READS/S",
      "WRITES/S",
      "EVENTS/S",
      " BYTES/S",
      "LATENCY",
      ...(hasConflicts ? ["CONFLICTS/S"] : []),
    ];
    const cells = rows.map((row) => [
      ...cellsOf(row),
      ...(hasConflicts ? [short(row.conflictsPerSecond)] : []),
      row.name,
    ]);
    return ["", ...figureLines([[...titles, table.toUpperCase()], ...cells])];
  });
  const slow = slowRequests.slice(0, by === undefined ? Math.ceil(rowsMax / 2) : 0).flatMap((request) => {
    const { timeMs, kind, prefix, member, durationMs, stages } = request;
    const what = `${kind} ${nameCell(request.otherPrefix ?? prefix, encoding, noPrefix)} ${roundedSize(request.bytes)}`;
    return [
      `${new Date(timeMs).toISOString().slice(0, 19)}Z ${what} from ${senderText(request)}`,
      `  ${member}: ${durationMs} ms = ${stages.map(({ name, ms }) => `${name} ${ms}`).join(" + ")}`,
    ];
  });
  return [
    `${members.length - missing.length} of ${members.length} members: ` +
      `${reads} reads/s, ${writes} writes/s, ${events} events/s, ${bytes}/s`,
    ...(hasConflicts ? [conflictLine(activity, encoding)] : []),
    ...leaseLines(activity),
    ...watchLines(activity),
    ...missing.map(({ name, address, error }) => `${name || address} is not counted: ${error}`),
    ...nodes.flatMap(({ name, address, problems = [], findings = [] }) =>
      [...problems, ...findings].map((text) => `${name || address}: ${text}`),
    ),
    ...tables,
    ...(slow.length === 0 ? [] : ["", "SLOW REQUESTS", ...slow]),
  ].map(printableQuote);
}

function conflictLine({ total, keys }: Activity, encoding: Encoding): string {
  const [most] = keys.toSorted((a, b) => b.conflictsPerSecond - a.conflictsPerSecond);
  const where = most?.conflictsPerSecond
    ? `, of which ${short(most.conflictsPerSecond)} at ${keyCell(most, encoding)}`
    : "";
  return `${short(total.conflictsPerSecond)} conflicts/s${where}`;
}

function leaseLines({ leases = 0, total, clients }: Activity): string[] {
  const [most] = clients
    .filter((row) => row.grantsPerSecond > 0)
    .sort((a, b) => b.grantsPerSecond - a.grantsPerSecond);
  const count = leases === 1 ? "1 lease" : `${leases} leases`;
  if (most === undefined) return leases === 0 ? [] : [count];
  return [
    `${count}, ${short(total.grantsPerSecond)} grants/s, of which ${short(most.grantsPerSecond)} by ${senderText(most)}`,
  ];
}

function watchLines({ watches = 0, watchHolders: [most] = [] }: Activity): string[] {
  if (most === undefined) return [];
  return [
    `${watches === 1 ? "1 watch" : `${watches} watches`}, of which ${most.watches} by ${senderText(most)}`,
  ];
}

function keyCell({ key, isCut }: Activity["keys"][number], encoding: Encoding): string {
  // The server may have cut inside of a character.
  const cell = nameCell(isCut ? startOfBytes(key, key.length - 1) : key, encoding, "(empty key)");
  return isCut && !cell.endsWith("…") ? `${cell}…` : cell;
}

function operationsOf(row: LoadRates): number {
  return row.readsPerSecond + row.writesPerSecond + row.eventsPerSecond;
}

function cellsOf({
  readsPerSecond,
  writesPerSecond,
  eventsPerSecond,
  bytesPerSecond,
  latencyMs,
}: LoadRates): string[] {
  return [
    ...[readsPerSecond, writesPerSecond, eventsPerSecond].map(short),
    roundedSize(Math.round(bytesPerSecond)),
    latencyMs === undefined ? "-" : `${short(latencyMs)}ms`,
  ];
}

function short(value: number): string {
  return value.toFixed(value > 0 && value < 10 ? 1 : 0);
}
