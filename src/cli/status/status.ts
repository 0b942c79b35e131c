import { isUnlisted, judgeCluster, judgeMember, leaderOf } from "../../api/cluster-health.ts";
import { clusterRoleOf } from "../../api/cluster-role.ts";
import { ruleFor } from "../../api/conditions.ts";
import type { HealthCondition } from "../../api/status.ts";
import type { NodeStatus } from "../../client/kv-client.ts";
import { toUtf8 } from "../../lib/bytes.ts";
import { roundedSize } from "../../lib/text.ts";
import { defineCommand } from "../args.ts";
import type { Call, Client, Context } from "../context.ts";
import { exitStatus } from "../exit-status.ts";
import { untilStopped } from "../interruption.ts";
import { type Column, narrowTable } from "../output/narrow-table.ts";
import { jsonLine } from "../output/output.ts";
import type { Target } from "../target.ts";
import { withBriefClient } from "../with-client.ts";
import { backupLines } from "./backup-lines.ts";
import { ownLines, slowPartsOf } from "./condition-lines.ts";
import { counterTable } from "./counter-table.ts";
import { historyLines } from "./history-lines.ts";
import { warnOfNeedlessLogin } from "./needless-login.ts";
import { standbyLines } from "./standby-lines.ts";

const watchEveryMs = 1000;
const clearScreen = "\x1b[H\x1b[J";

const delayColumns: readonly Column<NodeStatus>[] = [
  { title: "SYNC", meaning: "ms for a synced write", mayOverhang: true, cell: ({ syncMs }) => syncMs },
  {
    title: "RTT",
    meaning: "ms to the nearest member and back",
    mayOverhang: true,
    cell: (node) => node.roundTripMs,
  },
  {
    title: "LOOP",
    meaning: "ms by which its event loop is late",
    mayOverhang: true,
    cell: (node) => node.loopDelayMs,
  },
];

export const statusCommand = defineCommand({
  name: "status",
  foreignNames: ["info", "endpoint", "cluster"],
  summary: "Show the state of each server",
  usage: "",
  argumentsMin: 0,
  argumentsMax: 0,
  flags: [
    { name: "watch", summary: "show the state each second, until Ctrl-C" },
    { name: "debug", summary: "show how well each server batches its work" },
  ],
  details: [
    "Prints a table with a row for each server, their conditions with the remedies, and at a terminal a legend. An",
    "unknown value is shown as -. NAME appears when a server has a name, and LEVEL during an upgrade. The roles:",
    "",
    "  leader       orders all writes",
    "  follower     copies the log of the leader",
    "  candidate    asks for votes; a pre-candidate first asks whether it could win",
    "  waiting      is in no cluster yet",
    "  foreign      answers as a member of another cluster",
    "  unreachable  does not answer within 1s or --timeout; the reason is shown",
    "  unlisted     does not answer, and is no member's address, as after a removal",
    "",
    "SYNC, RTT and LOOP are the recent delays of disk, network and event loop. A line names one that stands out.",
    "At a terminal, a line tells how far back undo reaches, and which limit of the setting history is nearest.",
    "With the setting backup, a line tells the age of the last good backup.",
    "On a standby and on its source, a line tells the role and the lag.",
    "If the command has a login although authentication is disabled, a warning on stderr says so.",
    "",
    "Scripts should use -o json. It also has revisions, the bounds of each log, and the leader's view of each follower.",
    "",
    "Exit status:",
    "  0  a leader is reachable",
    "  1  other servers are reachable, but no leader",
    "  3  no server is reachable",
  ].join("\n"),
  examples: ["kvraft status", "kvraft status --watch", "kvraft status -o json"],
  run: (context, call): Promise<number> =>
    withBriefClient(context, call.settings, async (client, target) => {
      if (call.flags.has("watch")) return watchStatus(context, client, target, call);
      const nodes = await client.statusFromHere(call.settings.timeoutMs);
      context.stdout.write(textOf(nodes, call, context.stdout.isTerminal));
      if (leaderOf(nodes) !== undefined) await warnOfNeedlessLogin(context, call.settings, client, target);
      return statusOf(nodes);
    }),
});

function textOf(nodes: readonly NodeStatus[], call: Call<"debug">, hasLegend: boolean): string {
  if (call.settings.format === "json")
    return jsonLine({ leader: leaderOf(nodes)?.address ?? null, standby: clusterRoleOf(nodes), nodes });
  return (call.flags.has("debug") ? counterTable : statusTable)(nodes, hasLegend);
}

/** Prints the status again and again, until Ctrl-C or until the reader closes stdout. */
async function watchStatus(
  context: Context,
  client: Client,
  target: Target,
  call: Call<"debug">,
): Promise<number> {
  const { stdout } = context;
  const start = stdout.isTerminal && !stdout.isDumb ? clearScreen : "\n";
  await untilStopped(context, async (signal) => {
    for (let isCheckDue = true; ;) {
      const nodes = await client.statusFromHere(call.settings.timeoutMs);
      const text = textOf(nodes, call, stdout.isTerminal);
      const heading = call.settings.format === "json" ? "" : `${start}${new Date().toISOString()}\n`;
      if (!(await stdout.send(toUtf8(heading + text)))) return;
      if (isCheckDue && leaderOf(nodes) !== undefined) {
        await warnOfNeedlessLogin(context, call.settings, client, target);
        isCheckDue = heading.startsWith(clearScreen);
      }
      const { setTimeout: sleep } = await import("node:timers/promises");
      await sleep(watchEveryMs, undefined, { signal });
    }
  });
  return exitStatus.done;
}

function statusOf(nodes: readonly NodeStatus[]): number {
  if (leaderOf(nodes) !== undefined) return exitStatus.done;
  return nodes.some((node) => node.reachable) ? exitStatus.negative : exitStatus.notDone;
}

/**
 * Formats the table of `kvraft status`. A column's `meaning` is printed as a legend below the table. Keep the word "leader"
 * out of it, so that `kvraft status | grep leader` finds only the leader's row.
 */
export function statusTable(nodes: readonly NodeStatus[], hasLegend: boolean): string {
  const cluster = judgeCluster(nodes);
  const followers = cluster.leader?.followers ?? [];
  // Finds a node in the leader's list of followers. That list gives a node's name and lag even if the node is unreachable.
  const atLeader = ({ nodeId, address }: NodeStatus) =>
    followers.find((each) => (nodeId === undefined ? each.address === address : each.nodeId === nodeId));
  const isUpgrade = nodes.some(({ level = 1, supportedLevel = level }) => supportedLevel > level);
  const columns: Column<NodeStatus>[] = [
    { title: "ADDRESS", isLong: true, cell: ({ address }) => address },
    {
      title: "ROLE",
      cell: (node) =>
        node.reachable
          ? node.role
          : node.isForeign
            ? "foreign"
            : isUnlisted(node, cluster)
              ? "unlisted"
              : "unreachable",
    },
    { title: "TERM", meaning: "the number of the last election", cell: ({ term }) => term },
    { title: "COMMIT", meaning: "the last log entry that a majority has", cell: ({ commit }) => commit },
    {
      title: "APPLIED",
      meaning: "the last entry that the server has carried out",
      cell: ({ applied }) => applied,
    },
    { title: "LAG", meaning: "how many entries it lacks", cell: (node) => atLeader(node)?.lag },
    {
      title: "LOG",
      meaning: "the size of its log",
      cell: ({ logBytes }) => logBytes && roundedSize(logBytes),
    },
    {
      title: "LEVEL",
      meaning: "the feature level in use, and the highest one that it supports",
      isOptional: true,
      cell: ({ level, supportedLevel = "-" }) =>
        isUpgrade && level ? `${level}/${supportedLevel}` : undefined,
    },
    { title: "NAME", isOptional: true, isLong: true, cell: (node) => node.name ?? atLeader(node)?.name },
    ...(nodes.some((node) => delayColumns.some(({ cell }) => cell(node) !== undefined)) ? delayColumns : []),
    { title: "VERSION", mayOverhang: true, cell: ({ version }) => version },
  ];
  const members = nodes.map((node) => judgeMember(node, cluster));
  // Leave out the conditions about backups, because `backupLines` prints them.
  const isListed = ({ code }: HealthCondition): boolean => ruleFor(code).topic !== "backup";
  const shared = cluster.shared.filter(isListed);
  const remedies = [...members.flatMap(({ own }) => own.filter(isListed)), ...shared].map(
    ({ code, remedy }) => `${code}: ${remedy}`,
  );
  // The learner may be that voter's server, which has lost its data and has another address now.
  const learnerHelp = nodes.some((node) => !node.reachable && atLeader(node)?.role === "voter")
    ? '"kvraft help member replace" if it takes the place of an unreachable voter, or else "kvraft help member add"'
    : '"kvraft help member add"';
  return narrowTable(
    columns,
    nodes,
    [
      ...members.flatMap((member) => ownLines(member, isListed)),
      ...nodes.flatMap(slowPartsOf),
      ...nodes.flatMap(rejoinOf),
      ...nodes
        .filter((node) => hasLegend && atLeader(node)?.role === "learner")
        .map(({ address }) => `${address}: is a learner, and does not vote; see ${learnerHelp}`),
      ...(leaderOf(nodes)?.reserved ?? []).map(
        ({ address, role, nodeId }) =>
          `${address}: is reserved for a ${role} (${nodeId}), and has not started`,
      ),
      ...(hasLegend ? historyLines(leaderOf(nodes)) : []),
      ...backupLines(nodes),
      ...standbyLines(clusterRoleOf(nodes)),
      ...shared.map(({ message }) => message),
      ...new Set(remedies),
    ],
    hasLegend,
  );
}

function rejoinOf({ address, rejoinedAtMs }: NodeStatus): string[] {
  if (rejoinedAtMs === undefined) return [];
  return [`${address}: had lost its data directory, and rejoined at ${new Date(rejoinedAtMs).toISOString()}`];
}
