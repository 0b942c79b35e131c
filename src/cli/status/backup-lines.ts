import { hasRecentGap, isLagging, isOverdue } from "../../api/conditions.ts";
import type { BackupStatus } from "../../api/status.ts";
import type { NodeStatus } from "../../client/kv-client.ts";
import { formatDuration } from "../../config/units.ts";
import { roundedAge } from "../../lib/text.ts";

/** Returns the lines of `kvraft status` about automatic backups. There are none if no server has the setting. */
export function backupLines(nodes: readonly NodeStatus[]): string[] {
  const all = nodes.flatMap(({ backup }) => backup ?? []);
  if (all.length === 0) return [];
  const [known] = all.filter(({ last }) => last !== undefined).sort((a, b) => a.ageMs - b.ageMs);
  const { to, everyMs } = known ?? all[0]!;
  const age =
    known === undefined ? "none yet" : `${roundedAge(known.ageMs)} ago${isOverdue(known) ? ", overdue" : ""}`;
  // Prefer the backup member's report of the cluster-wide backup state, because it is the most recent.
  const shared = all.find(({ saver }) => saver !== undefined) ?? all.find(({ gaps }) => gaps !== undefined);
  return [
    `last backup: ${age} (every ${formatDuration(everyMs)} to ${to}${shared?.encryptedWith ? ", encrypted" : ""})`,
    ...continuousLines(all),
    ...(shared === undefined ? [] : [...testLines(shared), ...incidentLines(shared)]),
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

function continuousLines(all: readonly BackupStatus[]): string[] {
  const continuous = all.filter(({ continuousMs }) => continuousMs !== undefined);
  if (continuous.length === 0) return [];
  const [known] = continuous
    .filter((each) => each.savedRevision !== undefined)
    .sort((a, b) => a.lagMs! - b.lagMs!);
  const state =
    known === undefined
      ? "nothing saved yet"
      : `up to revision ${known.savedRevision}, lag ${roundedAge(known.lagMs!)}${isLagging(known) ? ", overdue" : ""}`;
  return [`continuous backup: ${state} (every ${formatDuration((known ?? continuous[0]!).continuousMs!)})`];
}
