import type { NodeStatus } from "../../client/kv-client.ts";
import { formatDuration } from "../../config/units.ts";
import { type BackupStatus, isLagging, isOverdue } from "../../lib/backup-status.ts";
import { roundedAge } from "../../lib/text.ts";

/** Returns the lines of `kvraft status` about automatic backups. There are none if no server has the setting. */
export function backupLines(nodes: readonly NodeStatus[]): string[] {
  const all = nodes.flatMap(({ backup }) => backup ?? []);
  if (all.length === 0) return [];
  const [known] = all.filter(({ last }) => last !== undefined).sort((a, b) => a.ageMs - b.ageMs);
  const { to, everyMs } = known ?? all[0]!;
  const age =
    known === undefined ? "none yet" : `${roundedAge(known.ageMs)} ago${isOverdue(known) ? ", overdue" : ""}`;
  return [
    `last backup: ${age} (every ${formatDuration(everyMs)} to ${to})`,
    ...continuousLines(all),
    ...nodes.flatMap(({ address, backup }) =>
      backup?.problem ? `${address}: the backup failed: ${backup.problem}` : [],
    ),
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
