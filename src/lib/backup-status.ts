/** What a server with the setting `backup` reports about the automatic backups. */
export interface BackupStatus {
  /** The folder or the `s3://` address to which this server writes. */
  readonly to: string;
  readonly everyMs: number;
  /** The name of the cluster's last good backup, whichever member made it. Absent while the server knows none. */
  readonly last?: string;
  /** The age of `last`. Without `last`, the time since the start of the server. */
  readonly ageMs: number;
  /** Whether this server is making a backup, or is the one that saves the changes. */
  readonly isRunning: boolean;
  /** The number of attempts that have failed since the start of the server. */
  readonly failures: number;
  /** Why this server's last attempt failed. Absent if there is a newer good backup. */
  readonly problem?: string;
  /** The setting `backup.continuous`. It and `lagMs` are absent if only full backups are made. */
  readonly continuousMs?: number;
  /** Every write that was acknowledged longer ago than this is saved. Without `savedRevision`, the time since the start. */
  readonly lagMs?: number;
  /** The last revision that is known to be saved, by whichever member. */
  readonly savedRevision?: number;
}

/** Whether more than one backup is missing, which is also the rule of the alert. */
export function isOverdue({ ageMs, everyMs }: Pick<BackupStatus, "ageMs" | "everyMs">): boolean {
  return ageMs > 2 * everyMs;
}

/** Whether changes wait much longer than they should, which is also the rule of the alert. */
export function isLagging({
  lagMs = 0,
  continuousMs = 0,
}: Pick<BackupStatus, "lagMs" | "continuousMs">): boolean {
  return lagMs > 3 * continuousMs;
}
