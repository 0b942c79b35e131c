import type { NodeStatus } from "../client/kv-client.ts";
import { alignColumns, cellOf } from "./columns.ts";
import type { Command } from "./context.ts";
import { counterTable } from "./counter-table.ts";
import { exitStatus } from "./exit-status.ts";
import { jsonLine, roundedSize } from "./output.ts";
import { withClient } from "./with-client.ts";

export const statusCommand: Command = {
  name: "status",
  summary: "Show the state of each server",
  usage: "",
  argumentsMin: 0,
  argumentsMax: 0,
  flags: [{ name: "debug", summary: "show how well each server batches its work" }],
  details: [
    "Prints a table with one line for each server. An unknown value is shown as -. The columns:",
    "",
    "  COMMIT   the last log entry that the server knows to be committed",
    "  APPLIED  the last log entry that the server has applied",
    "  LAG      how many entries of the leader's log are not known to be on this server's disk",
    "  STORED   the last log entry whose result is durable in the store (the snapshot)",
    "  ENTRIES  the first and the last entry in the server's own log",
    "  LOG      the size of this log",
    "  LEVEL    the level of the server's state, and the highest level that the server supports, as in 1/2; only during",
    "           an upgrade, while these numbers differ",
    "  NAME     the name of the server; only when a server has one",
    "  STATE    the state of the server, or why it cannot be reached; this column may hold spaces",
    "",
    "With -o json, the output also has revisions and the leader's view of each follower.",
    "",
    "Exit status:",
    "  0  a leader is reachable",
    "  1  other servers are reachable, but no leader",
    "  3  no server is reachable",
  ].join("\n"),
  examples: ["kvraft status", "kvraft status -o json"],
  run: (context, call) =>
    withClient(context, call.settings, async (client) => {
      const nodes = await client.status();
      context.stdout.write(
        call.settings.format === "json"
          ? jsonLine({ leader: leaderOf(nodes)?.address ?? null, nodes })
          : call.flags.has("debug")
            ? counterTable(nodes)
            : statusTable(nodes, context.stdout.isTerminal),
      );
      return statusOf(nodes);
    }),
};

/**
 * Returns the leader, or undefined when there is none. After an election, two nodes may both report that they lead. The
 * node with the higher term is the leader.
 */
export function leaderOf(nodes: readonly NodeStatus[]): NodeStatus | undefined {
  return nodes
    .filter((node) => node.reachable && node.role === "leader")
    .toSorted((a, b) => (b.term ?? 0) - (a.term ?? 0))[0];
}

function statusOf(nodes: readonly NodeStatus[]): number {
  if (leaderOf(nodes) !== undefined) return exitStatus.done;
  return nodes.some((node) => node.reachable) ? exitStatus.negative : exitStatus.notDone;
}

const header = [
  "ADDRESS",
  "REACHABLE",
  "ROLE",
  "TERM",
  "COMMIT",
  "APPLIED",
  "LAG",
  "STORED",
  "ENTRIES",
  "LOG",
  "LEADER",
];

/**
 * Formats the table of `kvraft status`, with one row for each server. With `isForPeople`, log sizes are rounded (1.5MiB).
 * The column NAME appears only if a server has a name, and LEVEL only while an upgrade is in progress.
 */
export function statusTable(nodes: readonly NodeStatus[], isForPeople: boolean): string {
  const followers = leaderOf(nodes)?.followers ?? [];
  // An unreachable node cannot report its name, so take the name from the leader's list of followers.
  const names = nodes.map(
    ({ name, address }) => name ?? followers.find((follower) => follower.address === address)?.name,
  );
  const hasNames = names.some((name) => name !== undefined);
  const hasLevels = nodes.some(({ level = 1, supportedLevel = level }) => supportedLevel > level);
  const rows = nodes.map((node, at) => {
    const logSize =
      node.logBytes === undefined ? undefined : isForPeople ? roundedSize(node.logBytes) : node.logBytes;
    const lag = followers.find(({ nodeId }) => nodeId !== undefined && nodeId === node.nodeId)?.lag;
    const parts = [
      node.role,
      node.term,
      node.commit,
      node.applied,
      lag,
      node.snapshotIndex,
      boundsOf(node),
      logSize,
      node.leader,
    ];
    return [
      node.address,
      node.reachable ? "yes" : "no",
      ...parts.map(cellOf),
      ...(hasLevels ? [cellOf(levelsOf(node))] : []),
      ...(hasNames ? [cellOf(names[at])] : []),
      oneLine(node.reachable ? (node.state ?? "-") : (node.error ?? "-")),
    ];
  });
  const optional = [...(hasLevels ? ["LEVEL"] : []), ...(hasNames ? ["NAME"] : [])];
  return alignColumns([[...header, ...optional, "STATE"], ...rows]);
}

function levelsOf({ level, supportedLevel }: NodeStatus): string | undefined {
  return level === undefined ? undefined : `${level}/${supportedLevel ?? "-"}`;
}

/** Returns the first and last index of the Raft log, like `1-42`, or undefined when the log is empty or unknown. */
function boundsOf({ firstIndex, lastIndex }: NodeStatus): string | undefined {
  if (firstIndex === undefined || lastIndex === undefined || lastIndex < firstIndex) return undefined;
  return `${firstIndex}-${lastIndex}`;
}

function oneLine(text: string): string {
  return text.replaceAll(/\s+/g, " ").trim();
}
