import { messageOf } from "../../lib/error.ts";
import { activityJson } from "../../protocols/json/reports.ts";
import { printableQuote } from "../../rpc/printable.ts";
import { defineCommand, parsedFlag } from "../args.ts";
import type { Output } from "../context.ts";
import { exitStatus, failedOutcomeOf } from "../exit-status.ts";
import { untilStopped } from "../interruption.ts";
import { jsonLine } from "../output/output.ts";
import { withClient } from "../with-client.ts";
import { type TopView, topLines, topTables } from "./top-lines.ts";

const everyMs = 2_000;

export const topCommand = defineCommand({
  name: "top",
  summary: "Show the busiest prefixes, keys and clients, and slow requests",
  usage: "",
  argumentsMin: 0,
  argumentsMax: 0,
  flags: [
    { name: "once", summary: "print one view, and end" },
    { name: "by", value: "WHAT", summary: "show only one table, with more rows: prefix, key or client" },
  ],
  details: [
    "Shows the averages of the last 10 to 15 seconds, over all members and protocols. Rows are sorted by their share of",
    "the operations, bytes or conflicts, whichever is largest. EVENTS are those sent to watches, and LATENCY is the mean",
    "time in the server. CONFLICTS are transactions with a false condition and no write in their else; each counts for",
    "all keys in its conditions. A terminal gets a new view every 2 seconds, until Ctrl-C. A pipe and -o json get one view.",
    "",
    "Clients also rank by their share of the server's time. Granting, renewing and revoking a lease are writes, as are",
    "taking and releasing a lock. One line tells the number of leases and who asks for the most, and another",
    "the number of watches and who has the most.",
    "It needs the role admin, and works without a leader.",
  ].join("\n"),
  examples: ["kvraft top", "kvraft top --once --by client", "kvraft top -o json"],
  run: async (context, { settings, flags }): Promise<number> => {
    const { stdout } = context;
    const { encoding, format } = settings;
    const by = parsedFlag({ flags }, "by", topCommand, "prefix, key or client", (text) =>
      topTables.find((table) => table === text),
    );
    return withClient(context, settings, async (client) => {
      const load = async (): Promise<TopView> => {
        const [activity, nodes] = await Promise.all([client.activity(), client.status()]);
        return { activity, nodes, by, encoding };
      };
      const view = await load();
      if (format === "json") stdout.write(jsonLine(jsonOf(view)));
      else if (flags.has("once") || !stdout.isTerminal || stdout.isDumb)
        stdout.write(`${topLines(view, rowsMaxOf(view)).join("\n")}\n`);
      else await untilStopped(context, (signal) => showLive(stdout, view, load, signal));
      return exitStatus.done;
    });
  },
});

/** The maximum number of rows in each table of `kvraft top`. With --by, there is only one table, so it gets more. */
const rowsMaxOf = ({ by }: TopView): number => (by === undefined ? 10 : 100);

function jsonOf({ activity, by, encoding }: TopView): object {
  const fields = {
    prefix: ["prefixes", "otherPrefixes"],
    key: ["keys"],
    client: ["clients", "watchHolders"],
  };
  const entries = Object.entries(activityJson(activity, encoding));
  return Object.fromEntries(
    entries.filter(
      ([name]) => by === undefined || ["members", "total", "leases", "watches", ...fields[by]].includes(name),
    ),
  );
}

async function showLive(
  output: Output,
  first: TopView,
  load: () => Promise<TopView>,
  signal: AbortSignal,
): Promise<void> {
  const { setTimeout: sleep } = await import("node:timers/promises");
  const height = (): number => output.size?.().rows || 24;
  const fitted = (view: TopView, rows = rowsMaxOf(view)): string[] => {
    const lines = topLines(view, Math.min(rows, height()));
    return lines.length < height() || rows <= 1 ? lines : fitted(view, Math.min(rows, height()) - 1);
  };
  // What was on the screen scrolls away, and the last view stays after Ctrl-C.
  output.write("\n".repeat(height() - 1));
  for (let lines = fitted(first); !signal.aborted;) {
    const text = lines
      .slice(0, height() - 1)
      .map((line) => `\x1b[K${line}\n`)
      .join("");
    // Without wrapping, the terminal cuts long lines, and only it knows the width of their characters.
    output.write(`\x1b[H\x1b[?7l${text}\x1b[?7h\x1b[J`);
    await sleep(everyMs, undefined, { signal });
    lines = await load().then(fitted, (error: unknown) => {
      if (failedOutcomeOf(error) !== "not-done") throw error;
      return [printableQuote(messageOf(error)), "Trying again; Ctrl-C ends."];
    });
  }
}
