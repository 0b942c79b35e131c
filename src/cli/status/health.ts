import { type ClusterHealth, isError, judgeCluster } from "../../api/cluster-health.ts";
import { clusterRoleOf } from "../../api/cluster-role.ts";
import type { HealthCondition, NodeStatus } from "../../api/status.ts";
import { defineCommand } from "../args.ts";
import { exitStatus } from "../exit-status.ts";
import { waitMsOf } from "../kv/lifetime-flags.ts";
import { jsonLine } from "../output/output.ts";
import { withBriefClient } from "../with-client.ts";
import { ownLines, slowPartsOf } from "./condition-lines.ts";

/** With --wait, the pause between two checks. */
const pollMs = 50;

const statusByHealth = {
  healthy: exitStatus.done,
  degraded: exitStatus.negative,
  unavailable: exitStatus.negative,
  unreachable: exitStatus.notDone,
} as const;

interface Verdict {
  readonly health: keyof typeof statusByHealth;
  readonly leader: string | null;
  readonly summary: string;
  readonly problems: readonly string[];
  /** Slow parts, which do not change `health`. Absent if there are none. */
  readonly findings?: readonly string[];
  readonly conditions: readonly (HealthCondition & { readonly address: string })[];
}

export const healthCommand = defineCommand({
  name: "health",
  foreignNames: ["ping", "ready", "wait", "healthcheck", "endpoint health", "alarm"],
  summary: "Say whether the cluster works, or wait until it does",
  usage: "",
  argumentsMin: 0,
  argumentsMax: 0,
  flags: [{ name: "wait", value: "DURATION", summary: "wait at most this long for a healthy cluster" }],
  details: [
    "Prints a line that begins with one of four words, and then a line for each problem.",
    "A slow disk, network or event loop gets a line too, but does not change the word or the exit status.",
    "With -o json, the field conditions has the code, the remedy and the start of each problem and warning.",
    "",
    "Exit status:",
    "  0  healthy: every member answers, has caught up with the leader, and reports no problem",
    "  1  degraded: there is a leader, but a member cannot be reached from here, is catching up, or has a problem; or",
    "     the cluster is fenced, or is a standby that has halted or lags more than 10 s",
    "  1  unavailable: servers answer, but no leader has a majority",
    "  3  unreachable: no server answers",
  ].join("\n"),
  examples: ["kvraft health", "kvraft health --wait 30s && kvraft import keys.jsonl"],
  run: (context, call): Promise<number> => {
    const waitMs = waitMsOf(call, healthCommand) ?? 0;
    return withBriefClient(context, call.settings, async (client) => {
      const deadlineMs = performance.now() + waitMs;
      let verdict = verdictOn(await client.statusFromHere());
      while (verdict.health !== "healthy" && performance.now() < deadlineMs) {
        await Bun.sleep(pollMs);
        verdict = verdictOn(await client.statusFromHere());
      }
      const lines = [
        `${verdict.health}: ${verdict.summary}`,
        ...verdict.problems,
        ...(verdict.findings ?? []),
      ];
      context.stdout.write(call.settings.format === "json" ? jsonLine(verdict) : `${lines.join("\n  ")}\n`);
      return statusByHealth[verdict.health];
    });
  },
});

export function verdictOn(nodes: readonly NodeStatus[]): Verdict {
  const cluster = judgeCluster(nodes);
  const { health, leader, members, shared } = cluster;
  const findings = nodes.flatMap(slowPartsOf);
  return {
    health,
    leader: leader?.address ?? null,
    summary: summarize(cluster),
    problems: [
      ...members.flatMap((member) => ownLines(member, isError)),
      ...shared.filter(isError).map(({ message }) => message),
    ],
    ...(findings.length > 0 && { findings }),
    conditions: members.flatMap(({ node: { address }, conditions }) =>
      conditions.map((each) => ({ address, ...each })),
    ),
  };
}

function summarize({ leader, members, isOutOfReach }: ClusterHealth): string {
  const nodes = members.map(({ node }) => node);
  const answered = nodes.filter(({ reachable }) => reachable).length;
  if (isOutOfReach)
    return `the cluster has a quorum, but ${nodes.length - answered} of ${nodes.length} members cannot be reached from here`;
  if (leader === undefined)
    return `${answered} of ${nodes.length} servers answer${answered === 0 ? "" : ", and none of them leads"}`;
  const standby = clusterRoleOf(nodes);
  const reserved =
    leader.reserved === undefined ? "" : `, ${leader.reserved.length} reserved and not started`;
  const source = standby?.role === "following" ? `; standby of ${standby.other?.address}` : "";
  const foreign = nodes.filter(({ isForeign }) => isForeign).length;
  const other = foreign === 0 ? "" : `; another cluster answers at ${foreign} of the addresses`;
  return `${answered} of ${nodes.length} members answer, ${leader.address} leads${reserved}${source}${other}`;
}
