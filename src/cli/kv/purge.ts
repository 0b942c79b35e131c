import { describePurge, type PurgeReport } from "../../client/cluster/purge.ts";
import type { Client, Context, Settings } from "../context.ts";
import { jsonLine } from "../output/output.ts";
import { ProgressLine } from "../output/progress-line.ts";

/** A member that is held up for this many ms gets a lasting line, also in a script's log. */
const namedAfterMs = 1_000;

/** Runs `compact --purge`. Only --timeout limits the wait, because a large store takes minutes. */
export async function purgeAndReport(
  context: Context,
  client: Client,
  revision: number | undefined,
  { timeoutMs, format }: Settings,
): Promise<void> {
  const line = new ProgressLine(context.stderr);
  const firstSeenMs = new Map<string, number>();
  const onProgress = ({ members }: PurgeReport): void => {
    const left = members.filter(({ step }) => step !== "finished");
    for (const member of left.filter(
      ({ step, waitsFor }) => step === "unreachable" || waitsFor !== undefined,
    )) {
      // Sizes in the text change all the time.
      const cause = `${member.nodeId} ${member.waitsFor?.replace(/\d+ MiB/g, "")}`;
      if (!firstSeenMs.has(cause)) firstSeenMs.set(cause, performance.now());
      if (performance.now() - firstSeenMs.get(cause)! < namedAfterMs) continue;
      firstSeenMs.set(cause, Number.POSITIVE_INFINITY);
      line.clear();
      context.stderr.write(`${describePurge(member)}\n`);
    }
    const [first] = left.map((member) => `; ${describePurge({ ...member, waitsFor: undefined })}`);
    if (first !== undefined)
      line.show(() => `purging: ${members.length - left.length} of ${members.length} done${first}`);
  };
  const report = await client
    .purge({ revision, onProgress, ...(timeoutMs !== undefined && { timeoutMs }) })
    .finally(() => line.clear());
  context.stdout.write(format === "json" ? jsonLine(report) : `${report.oldestRevision}\n`);
  if (format !== "json") context.stderr.write(adviceOf(report).join("\n").concat("\n"));
}

function adviceOf({ oldestRevision, members, backups, otherClusters }: PurgeReport): string[] {
  const who = members.length === 1 ? "The member has" : `All ${members.length} members have`;
  return [
    `${who} purged the values that were deleted or overwritten up to revision ${oldestRevision}.`,
    "Copies may remain in:",
    ...backups.map(
      (to) =>
        `  - the backups in ${to}: when "kvraft status" shows a full backup that began after now, delete the older ones`,
    ),
    ...otherClusters.map(
      (address) => `  - the cluster ${address}: run "kvraft compact --purge ${oldestRevision}" there too`,
    ),
    ...members.flatMap(({ address, oldCopies }) =>
      oldCopies.map((path) => `  - ${path} on ${address}: delete it when you no longer need that data`),
    ),
    "  - backups and exports that you saved, and the disks of removed members: replace or delete them",
    "  - a standby that is not connected now: purge it too, or start it empty",
  ];
}
