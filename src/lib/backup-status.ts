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
  /**
   * Present while this server is the member that saves. It is `starting` until it has saved something, `failing` while the
   * store does not work for it, and `relieved` while it only keeps what a successor may still lack.
   */
  readonly saver?: string;
  /** The public key of the first key in this server's `backup.keyFile`. */
  readonly publicKey?: string;
  /** The public key with which the cluster encrypts new files. Absent if they are plain. */
  readonly encryptedWith?: string;
  /** Why this server cannot remove old backups. */
  readonly rotationProblem?: string;
  /** How often a chain has ended before the next one began, or has lost a file. Servers before 0.9.0 do not tell it. */
  readonly gaps?: number;
  /** The cause of the last gap, and its age. */
  readonly gap?: string;
  readonly gapAgeMs?: number;
  /** How a copy of the cluster has shown in the store, and how long ago. Absent once only our own files are there. */
  readonly fork?: string;
  readonly forkAgeMs?: number;
  /** The setting `backup.testEvery`. Absent if there is no restore test. */
  readonly testEveryMs?: number;
  /** How long ago the restore test last passed, and how long it took. */
  readonly testAgeMs?: number;
  readonly testDurationMs?: number;
  /** What the last restore test has found, if it failed. */
  readonly testFailure?: string;
  /** Why the last restore test was skipped, if it was. */
  readonly testSkipped?: string;
}

/** Whether more than one backup is missing, which is also the rule of the alert. */
export function isOverdue({ ageMs, everyMs }: Pick<BackupStatus, "ageMs" | "everyMs">): boolean {
  return ageMs > 2 * everyMs;
}

/** Whether there was a gap within the last day, which is also the rule of the alert. */
export function hasRecentGap({ gapAgeMs = Infinity }: Pick<BackupStatus, "gapAgeMs">): boolean {
  return gapAgeMs < 24 * 3_600_000;
}

/** Whether changes wait much longer than they should, which is also the rule of the alert. */
export function isLagging({
  lagMs = 0,
  continuousMs = 0,
}: Pick<BackupStatus, "lagMs" | "continuousMs">): boolean {
  return lagMs > 3 * continuousMs;
}
