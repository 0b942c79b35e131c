import type { NodeStatus } from "../../client/kv-client.ts";
import { roundedSize } from "../../lib/text.ts";
import type { Client, Command, Context } from "../context.ts";
import { exitStatus } from "../exit-status.ts";
import { alignColumns } from "../output/columns.ts";
import { jsonLine } from "../output/output.ts";
import { ProgressLine, percentOf } from "../output/progress-line.ts";
import { withClient } from "../with-client.ts";
import { problemsOf } from "./condition-lines.ts";

const askEveryMs = 100;

interface Verdict {
  readonly address: string;
  readonly result: "sound" | "damaged" | "unchecked";
  readonly bytes: number;
  readonly text: string;
}

export const scrubCommand: Command = {
  name: "scrub",
  foreignNames: ["endpoint hashkv", "hashkv", "fsck"],
  summary: "Make each server check all its files now",
  usage: "",
  argumentsMin: 0,
  argumentsMax: 0,
  flags: [],
  details: [
    "Each server reads its log and its store from the disk, and verifies the checksums, while it goes on answering. It also",
    "does so by itself, once a day. With the setting rejoin, a corrupt server then repairs itself. Ctrl-C ends only the",
    "waiting, not the check.",
    "",
    "Exit status:",
    "  0  all servers are sound",
    "  1  a server has found corruption",
    "  3  a server could not be checked",
  ].join("\n"),
  examples: ["kvraft scrub", "kvraft scrub -o json"],
  run: (context, call) =>
    withClient(context, call.settings, async (client) => {
      const verdicts = await scrubAll(context, client);
      context.stdout.write(
        call.settings.format === "json"
          ? jsonLine({ servers: verdicts })
          : alignColumns(verdicts.map(({ address, result, text }) => [address, result, text])),
      );
      const results = verdicts.map(({ result }) => result);
      if (results.includes("damaged")) return exitStatus.negative;
      return results.includes("unchecked") ? exitStatus.notDone : exitStatus.done;
    }),
};

async function scrubAll(context: Context, client: Client): Promise<Verdict[]> {
  const line = new ProgressLine(context.stderr);
  const begun = await client.scrub();
  const verdicts = new Map<NodeStatus, Verdict>();
  for (let nodes = begun; ; nodes = await client.status()) {
    let [done, total] = [0, 0];
    for (const first of begun) {
      const now = nodes.find(({ address }) => address === first.address) ?? first;
      const verdict = verdicts.get(first) ?? verdictOf(first, now);
      if (verdict !== undefined) verdicts.set(first, verdict);
      done += verdict?.bytes ?? now.scrubbedBytes ?? 0;
      total += first.scrubBytes ?? 0;
    }
    if (verdicts.size === begun.length) break;
    line.show(() => `checking: ${percentOf({ done, total })} of ${roundedSize(total)}`);
    await Bun.sleep(askEveryMs);
  }
  line.clear();
  return begun.map((first) => verdicts.get(first)!);
}

/** Returns undefined while the server checks. `first` is its answer to the request to begin. */
function verdictOf(first: NodeStatus, now: NodeStatus): Verdict | undefined {
  const { address, scrubs = 0, scrubBytes: bytes = 0 } = first;
  const told = (now.problems ?? problemsOf(now)).join("; ");
  const verdict = (result: Verdict["result"], text: string) => ({ address, result, bytes, text });
  if (first.scrubBytes === undefined || !now.reachable) return verdict("unchecked", told);
  if (now.role === "waiting" || now.nodeId !== first.nodeId)
    return verdict("damaged", "it sets its data directory aside, and rejoins; its log names the file");
  if (now.scrubBytes !== undefined) return undefined;
  if (now.isDamaged === true) return verdict("damaged", told);
  if ((now.scrubs ?? 0) > scrubs) return verdict("sound", roundedSize(bytes));
  return verdict("unchecked", "the check has stopped; the server's log says why");
}
