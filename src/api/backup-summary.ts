import type { BackupStatus, NodeStatus } from "./status.ts";

/** Which member's report counts for each fact about the automatic backups. */
export interface BackupSummary {
  /** The report with the newest full backup, or any report if no member knows one. */
  readonly full: BackupStatus;
  /** The same for the lowest lag of the continuous backup. Undefined if no member has that setting. */
  readonly continuous: BackupStatus | undefined;
  /** The report of the state that all members share. The backup member's copy is the most recent. */
  readonly shared: BackupStatus;
}

/** Returns undefined if no member has the setting `backup`. */
export function backupSummaryOf(nodes: readonly NodeStatus[]): BackupSummary | undefined {
  const all = nodes.flatMap(({ backup }) => backup ?? []);
  const [first] = all;
  if (first === undefined) return undefined;
  const continuous = all.filter(({ continuousMs }) => continuousMs !== undefined);
  const saved = continuous.filter(({ savedRevision }) => savedRevision !== undefined);
  return {
    full: all.filter(({ last }) => last !== undefined).sort((a, b) => a.ageMs - b.ageMs)[0] ?? first,
    continuous: saved.sort((a, b) => a.lagMs! - b.lagMs!)[0] ?? continuous[0],
    shared: all.find(({ saver }) => saver !== undefined) ?? first,
  };
}
