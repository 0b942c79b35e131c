import type { BackupStatus } from "../../api/status.ts";
import type { Exposition } from "./exposition.ts";

/** Writes the metrics of automatic backups. `status` is undefined on a server without the setting `backup`. */
export function writeBackupMetrics(out: Exposition, status: BackupStatus | undefined): void {
  const seconds = (name: string, help: string, ms: number | undefined) =>
    out.gauge(name, help, ms && ms / 1000);
  const flag = (name: string, help: string, text: string | undefined) =>
    out.gauge(name, help, status && Number(text !== undefined));
  seconds(
    "backup_age_seconds",
    "The age of the cluster's last good backup. While this server knows none, the time since its start.",
    status?.ageMs,
  );
  seconds("backup_interval_seconds", "The setting backup.every.", status?.everyMs);
  seconds(
    "backup_lag_seconds",
    "Every write that is older than this is in the continuous backup.",
    status?.lagMs,
  );
  seconds("backup_continuous_seconds", "The setting backup.continuous.", status?.continuousMs);
  out.counter(
    "backup_failures_total",
    "Backups that this server began and could not finish.",
    status?.failures,
  );
  out.counter(
    "backup_gaps_total",
    "Chains of the cluster that have ended too early, or have lost a file.",
    status?.gaps,
  );
  seconds("backup_gap_age_seconds", "The time since the last gap, if there was one.", status?.gapAgeMs);
  seconds(
    "backup_fork_age_seconds",
    "The time since a copy of the cluster appeared in the backup storage, while the backups of both are there.",
    status?.forkAgeMs,
  );
  flag("backup_rotation_failed", "1 while this server cannot remove old backups.", status?.rotationProblem);
  seconds("backup_test_age_seconds", "The time since the restore test last passed.", status?.testAgeMs);
  seconds("backup_test_duration_seconds", "How long that test took.", status?.testDurationMs);
  flag("backup_test_failed", "1 if the last restore test has failed.", status?.testFailure);
  flag("backup_test_skipped", "1 if the last restore test was skipped.", status?.testSkipped);
}
