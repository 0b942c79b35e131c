import { leaderOf } from "../../api/cluster-health.ts";
import type { Command } from "../context.ts";
import { exitStatus } from "../exit-status.ts";
import { stderrFor } from "../output/messages.ts";
import { jsonLine } from "../output/output.ts";
import { problemsOf } from "../status/condition-lines.ts";
import { withClient } from "../with-client.ts";

const askEveryMs = 200;
/** Servers that have just been started get at least this many ms. */
const waitMsMin = 10_000;

export const formCommand: Command = {
  name: "form",
  summary: "Let empty servers with rejoin form a new cluster",
  usage: "",
  argumentsMin: 0,
  argumentsMax: 0,
  flags: [],
  details: [
    "With the setting rejoin, empty servers never form a cluster by themselves, because their volumes may only be missing.",
    "Run this once, when all of them have started. It changes nothing if one of them has a cluster. It waits for a leader",
    "for 10 seconds, or for a longer --timeout.",
    "",
    "Exit status:",
    "  0  the servers have a cluster with a leader, new or not",
    "  1  there is no leader; the reasons are printed",
    "  3  no server is reachable",
  ].join("\n"),
  examples: ["kvraft form", "kvraft form -e db1:5001 --timeout 1m"],
  run: (context, call) =>
    withClient(context, call.settings, async (client) => {
      const endMs = performance.now() + Math.max(waitMsMin, call.settings.timeoutMs ?? 0);
      let nodes = await client.status();
      const isNew = nodes.every(({ reachable, role }) => !reachable || role === "waiting");
      while (leaderOf(nodes) === undefined && performance.now() < endMs) {
        if (isNew) await client.allowFormation();
        await Bun.sleep(askEveryMs);
        nodes = await client.status();
      }
      const clusterId = leaderOf(nodes)?.clusterId;
      if (clusterId === undefined) {
        const why = isNew ? "Cannot form a cluster" : "These servers have a cluster, but no leader";
        const reasons = nodes.flatMap(problemsOf).join("; ") || 'see "kvraft status"';
        stderrFor(call.settings.format, context.stderr).write(`kvraft: ${why}: ${reasons}\n`);
        return nodes.some(({ reachable }) => reachable) ? exitStatus.negative : exitStatus.notDone;
      }
      const text = `The cluster ${clusterId} ${isNew ? "is formed" : "exists already; nothing has changed"}\n`;
      context.stdout.write(call.settings.format === "json" ? jsonLine({ clusterId, isNew }) : text);
      return exitStatus.done;
    }),
};
