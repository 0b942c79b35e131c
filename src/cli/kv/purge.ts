import { describePurge, type PurgeOptions, type PurgeReport } from "../../client/cluster/purge.ts";
import { describeStandbyWait } from "../../client/cluster/purge-start.ts";
import type { Client, Context, Settings } from "../context.ts";
import { jsonLine } from "../output/output.ts";
import { ProgressLine } from "../output/progress-line.ts";

/** A wait of this many ms gets a lasting line, also in a script's log. */
const namedAfterMs = 1_500;

/** Runs `compact --purge`. Only --timeout limits the wait, because a large store takes minutes. */
export async function purgeAndReport(
  context: Context,
  client: Client,
  options: Pick<PurgeOptions, "revision" | "skipStandbys">,
  { timeoutMs, format }: Settings,
): Promise<void> {
  const line = new ProgressLine(context.stderr);
  const firstSeenMs = new Map<string, number>();
  const tellIfLasting = (text: string): void => {
    // Sizes in the text change all the time.
    const cause = text.replace(/\d+ MiB/g, "");
    if (!firstSeenMs.has(cause)) firstSeenMs.set(cause, performance.now());
    if (performance.now() - firstSeenMs.get(cause)! < namedAfterMs) return;
    firstSeenMs.set(cause, Number.POSITIVE_INFINITY);
    line.clear();
    context.stderr.write(`${text}\n`);
  };
  const onStandbyWait = (addresses: readonly string[]): void =>
    tellIfLasting(`The purge waits, because ${describeStandbyWait(addresses)}`);
  const onProgress = ({ members }: PurgeReport): void => {
    const left = members.filter(({ step }) => step !== "finished");
    for (const member of left)
      if (member.step === "unreachable" || member.waitsFor !== undefined)
        tellIfLasting(describePurge(member));
    const [first] = left.map((member) => `; ${describePurge({ ...member, waitsFor: undefined })}`);
    if (first !== undefined)
      line.show(() => `purging: ${members.length - left.length} of ${members.length} done${first}`);
  };
  const report = await client
    .purge({ ...options, onStandbyWait, onProgress, ...(timeoutMs !== undefined && { timeoutMs }) })
    .finally(() => line.clear());
  context.stdout.write(format === "json" ? jsonLine(report) : `${report.oldestRevision}\n`);
  if (format === "json") return;
  context.stderr.write(adviceOf(report).join("\n").concat("\n"));
}

function adviceOf({ oldestRevision, members, backups, otherClusters, oldPrimary }: PurgeReport): string[] {
  const who = members.length === 1 ? "The member has" : `All ${members.length} members have`;
  return [
    `${who} purged the values that were deleted or overwritten up to revision ${oldestRevision}.`,
    "The names of deleted keys can stay in the files until a restore. Copies of the values may remain in:",
    ...backups.map(
      (to) => `  - the backups in ${to}: run "kvraft snapshot now", and then delete the older ones`,
    ),
    ...otherClusters.map((address) =>
      address.startsWith("kvraft:")
        ? `  - the cluster ${address}: run "kvraft compact --purge ${oldestRevision}" there too`
        : `  - the cluster ${address}: compact and defragment it with etcdctl`,
    ),
    ...(oldPrimary === undefined
      ? []
      : [
          `  - the old primary ${oldPrimary}: if it does not follow this cluster, no purge can clear it; ` +
            'seed it again as "kvraft status" says there, and keep its old data only as long as you need it',
        ]),
    ...members.flatMap(({ address, oldCopies }) =>
      oldCopies.map((path) => `  - ${path} on ${address}: delete it when you no longer need that data`),
    ),
    "  - backups and exports that you saved, and the disks of removed members: replace or delete them",
    "  - a standby that is not connected now: purge it too, or seed it again if it has halted",
  ];
}
