import { formatDuration } from "../../config/units.ts";
import type { ListedLease } from "../../wire/lease/lease-read.ts";
import type { Command } from "../context.ts";
import { exitStatus } from "../exit-status.ts";
import { formatRemaining } from "../kv/lifetime-flags.ts";
import { type LineWriter, writeLines } from "../output/line-writer.ts";
import { keysText } from "../output/output.ts";
import { withBriefClient } from "../with-client.ts";

export const leaseListCommand: Command = {
  name: "lease list",
  foreignNames: ["leases", "lease ls"],
  summary: "Print all leases",
  usage: "",
  argumentsMin: 0,
  argumentsMax: 0,
  flags: [],
  details:
    "Prints one line for each lease: its id, its remaining and its full TTL, and the number of its keys.",
  examples: ["kvraft lease list", "kvraft lease list -o json"],
  run: (context, { settings }) =>
    withBriefClient(context, settings, async (client) => {
      await writeLines(context.stdout, client.leases.list(), (lines, lease) =>
        settings.format === "json"
          ? lines.text(JSON.stringify(leaseFields(lease)))
          : writeLease(lines, lease),
      );
      return exitStatus.done;
    }),
};

export function writeLease(lines: LineWriter, { id, ttlMs, remainingMs, keyCount }: ListedLease): void {
  lines.text(id);
  lines.text(`${formatRemaining(remainingMs)} of ${formatDuration(ttlMs)} left`);
  lines.text(keysText(keyCount));
}

export function leaseFields({ id, ttlMs, remainingMs, keyCount }: ListedLease): Record<string, unknown> {
  return { lease: id, ttlMs, remainingMs, keyCount };
}
