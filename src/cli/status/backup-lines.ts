import { backupSummaryOf } from "../../api/backup-summary.ts";
import { hasRecentGap, isLagging, isOverdue } from "../../api/conditions.ts";
import type { BackupStatus } from "../../api/status.ts";
import type { NodeStatus } from "../../client/kv-client.ts";
import { formatDuration } from "../../config/units.ts";
import { roundedAge } from "../../lib/text.ts";

/** Returns the lines of `kvraft status` about automatic backups. There are none if no server has the setting. */
export function backupLines(nodes: readonly NodeStatus[]): string[] {
  const summary = backupSummaryOf(nodes);
  if (summary === undefined) return [];
  const { full, continuous, shared } = summary;
  const { to, everyMs, last, ageMs } = full;
  const age =
    last === undefined ? "none yet" : `${roundedAge(ageMs)} ago${isOverdue(full) ? ", overdue" : ""}`;
  return [
    `last backup: ${age} (every ${formatDuration(everyMs)} to ${to}${shared.encryptedWith ? ", encrypted" : ""})`,
    ...(continuous === undefined ? [] : [continuousLine(continuous)]),
    ...testLines(shared),
    ...incidentLines(shared),
    ...nodes.flatMap(({ address, backup }) =>
      backup === undefined ? [] : problemsOf(backup).map((problem) => `${address}: ${problem}`),
    ),
  ];
}

function problemsOf({ problem, rotationProblem, publicKey, encryptedWith }: BackupStatus): string[] {
  const isKeyUnused = problem === undefined && publicKey !== encryptedWith;
  return [
    ...(problem === undefined ? [] : [`the backup failed: ${problem}`]),
    ...(rotationProblem === undefined ? [] : [`old backups stay: ${rotationProblem}`]),
    ...(isKeyUnused ? ["the first key of backup.keyFile is used once it is the first of all voters"] : []),
  ];
}

function testLines({
  testEveryMs,
  testAgeMs,
  testDurationMs = 0,
  testFailure,
  testSkipped,
}: BackupStatus): string[] {
  if (testEveryMs === undefined) return [];
  const passed =
    testAgeMs === undefined
      ? undefined
      : `passed ${roundedAge(testAgeMs)} ago in ${roundedAge(Math.max(1_000, testDurationMs))}`;
  const last =
    testFailure === undefined ? testSkipped && `skipped: ${testSkipped}` : `failed: ${testFailure}`;
  const state =
    last === undefined
      ? (passed ?? "none yet")
      : `${last}${passed === undefined ? "" : `; it last ${passed}`}`;
  return [`restore test: ${state} (every ${formatDuration(testEveryMs)})`];
}

function incidentLines(status: BackupStatus): string[] {
  const { gap, gapAgeMs = 0, fork, forkAgeMs = 0 } = status;
  return [
    ...(hasRecentGap(status) ? [`the backups got a gap ${roundedAge(gapAgeMs)} ago: ${gap}`] : []),
    ...(fork === undefined
      ? []
      : [`the backups forked ${roundedAge(forkAgeMs)} ago: ${fork}; a restore will ask which side is meant`]),
  ];
}

function continuousLine(known: BackupStatus): string {
  const state =
    known.savedRevision === undefined
      ? "nothing saved yet"
      : `up to revision ${known.savedRevision}, lag ${roundedAge(known.lagMs!)}${isLagging(known) ? ", overdue" : ""}`;
  return `continuous backup: ${state} (every ${formatDuration(known.continuousMs!)})`;
}
