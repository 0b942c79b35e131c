/**
 * The name of an automatic backup, such as `kvraft-5c1e0a9b7d3f2e64-20261125T080000Z-r1207.kvraft`. It has all that is
 * needed to find the newest backup of a cluster and to remove old ones, so that no file must be downloaded for that.
 */
export interface BackupName {
  readonly clusterId: string;
  /** In ms since 1970. The name has whole seconds. */
  readonly timeMs: number;
  readonly revision: number;
}

const pattern = /^kvraft-([0-9a-f]{16})-(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)(\d\d)Z-r(\d{1,16})\.kvraft$/;

export function formatBackupName({ clusterId, timeMs, revision }: BackupName): string {
  return `kvraft-${clusterId}-${new Date(timeMs).toISOString().replace(/[-:]|\.\d+/g, "")}-r${revision}.kvraft`;
}

export function parseBackupName(name: string): BackupName | undefined {
  const [, clusterId, year, month, day, hour, minute, second, revision] = pattern.exec(name) ?? [];
  const timeMs = Date.parse(`${year}-${month}-${day}T${hour}:${minute}:${second}Z`);
  return clusterId === undefined || Number.isNaN(timeMs)
    ? undefined
    : { clusterId, timeMs, revision: Number(revision) };
}

/** Orders the backups of one cluster, the oldest first. The revision comes before the time, because clocks can be wrong. */
export function compareBackups(a: BackupName, b: BackupName): number {
  return a.revision - b.revision || a.timeMs - b.timeMs;
}

/** The clocks of two members may differ by this much. */
const aheadMsMax = 60_000;

/** Returns the name of the cluster's last backup. One from the future does not count: it would hold up all others. */
export function lastBackupOf(
  names: readonly (string | undefined)[],
  clusterId: string,
  nowMs: number,
): (BackupName & { readonly name: string }) | undefined {
  return backupsOf(names, clusterId)
    .sort((a, b) => a.timeMs - b.timeMs)
    .findLast(({ timeMs }) => timeMs <= nowMs + aheadMsMax);
}

/** Returns the automatic backups of one cluster, the oldest first. */
export function backupsOf(
  names: readonly (string | undefined)[],
  clusterId: string,
): (BackupName & { readonly name: string })[] {
  return names
    .flatMap((name = "") => {
      const parsed = parseBackupName(name);
      return parsed?.clusterId === clusterId ? [{ ...parsed, name }] : [];
    })
    .sort(compareBackups);
}
