import { clusterRoleOf } from "../../client/cluster/cluster-role.ts";
import type { NodeStatus } from "../../client/kv-client.ts";
import { usageError } from "../args.ts";
import type { Call, Command } from "../context.ts";
import { exitStatus } from "../exit-status.ts";
import { durationWithUnit } from "../kv/lifetime-flags.ts";
import { jsonLine } from "../output/output.ts";
import { withClient } from "../with-client.ts";
import { troubleLines } from "./standby-lines.ts";
import { leaderOf, problemsOf, slowPartsOf } from "./status.ts";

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
}

export const healthCommand: Command = {
  name: "health",
  foreignNames: ["ping", "ready", "wait", "healthcheck"],
  summary: "Say whether the cluster works, or wait until it does",
  usage: "",
  argumentsMin: 0,
  argumentsMax: 0,
  flags: [{ name: "wait", value: "DURATION", summary: "wait at most this long for a healthy cluster" }],
  details: [
    "Prints a line that begins with one of four words, and then a line for each problem.",
    "A slow disk, network or event loop gets a line too, but does not change the word or the exit status.",
    "",
    "Exit status:",
    "  0  healthy: every member answers, has caught up with the leader, and reports no problem",
    "  1  degraded: there is a leader, but a member is missing, is catching up, or has a problem; or the cluster is",
    "     fenced, or is a standby that has halted or lags more than 10 s",
    "  1  unavailable: servers answer, but no leader has a majority",
    "  3  unreachable: no server answers",
  ].join("\n"),
  examples: ["kvraft health", "kvraft health --wait 30s && kvraft import keys.jsonl"],
  run: (context, call) => {
    const waitMs = waitOf(call);
    return withClient(context, call.settings, async (client) => {
      const deadlineMs = performance.now() + waitMs;
      let verdict = verdictOn(await client.status());
      while (verdict.health !== "healthy" && performance.now() < deadlineMs) {
        await Bun.sleep(pollMs);
        verdict = verdictOn(await client.status());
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
};

function waitOf({ flags }: Call): number {
  const text = flags.get("wait");
  const waitMs = typeof text === "string" && text !== "0" ? durationWithUnit(text) : 0;
  if (waitMs !== undefined) return waitMs;
  const problem = `--wait is ${JSON.stringify(text)}, must be a duration with its unit, like 30s`;
  throw usageError(problem, healthCommand);
}

/**
 * Determines the cluster's health from the servers' statuses. If there is a leader, servers not in its member list are
 * ignored.
 */
export function verdictOn(nodes: readonly NodeStatus[]): Verdict {
  const leader = leaderOf(nodes);
  const findings = nodes.flatMap(slowPartsOf);
  const slow = findings.length > 0 && { findings };
  if (leader === undefined) {
    const answered = nodes.filter(({ reachable }) => reachable).length;
    return {
      health: answered === 0 ? "unreachable" : "unavailable",
      leader: null,
      summary: `${answered} of ${nodes.length} servers answer${answered === 0 ? "" : ", and none of them leads"}`,
      problems: nodes.flatMap(problemsOf),
      ...slow,
    };
  }
  const members = [leader, ...(leader.followers ?? [])].map(({ nodeId, address = "", role }) => {
    const node = nodes.find((each) => each.nodeId === nodeId) ??
      nodes.find((each) => each.address === address) ?? { address, reachable: false };
    return { node, isVoter: role !== "learner", follows: node.term === leader.term && Boolean(node.leader) };
  });
  const problems = members.flatMap(({ node, follows }) => [
    ...problemsOf(node),
    ...(node.reachable && !follows ? [`${node.address}: does not follow the leader`] : []),
    ...(follows && node.behind ? [`${node.address}: ${node.behind}`] : []),
  ]);
  const standby = clusterRoleOf(nodes);
  problems.push(...troubleLines(standby));
  // A standby begins with one voter, and its seed is complete when the others have the data.
  for (const { address } of standby?.role === "following" ? (leader.reserved ?? []) : [])
    problems.push(`${address}: has not joined the standby yet`);
  const voters = members.filter(({ isVoter }) => isVoter);
  const hasMajority = 2 * voters.filter(({ follows }) => follows).length > voters.length;
  const answered = members.filter(({ node }) => node.reachable).length;
  const reserved =
    leader.reserved === undefined ? "" : `, ${leader.reserved.length} reserved and not started`;
  const source = standby?.role === "following" ? `; standby of ${standby.other?.address}` : "";
  return {
    health: !hasMajority ? "unavailable" : problems.length > 0 ? "degraded" : "healthy",
    leader: leader.address,
    summary: `${answered} of ${members.length} members answer, ${leader.address} leads${reserved}${source}`,
    problems,
    ...slow,
  };
}
