/** Tells clusters apart, also those that etcdutl has restored with one id. See `State.incarnation`. */
export interface ClusterName {
  readonly clusterId: string;
  readonly incarnation?: string | undefined;
}

/** A state of a cluster. */
export interface Moment {
  readonly revision: number;
  /** In ms since 1970. */
  readonly timeMs: number;
}

/**
 * The name of an automatic backup, such as `kvraft-5c1e0a9b7d3f2e64-20261125T080000Z-r1207.kvraft`. It has all that is
 * needed to find the newest backup of a cluster and to remove old ones, so that no file must be downloaded for that.
 * It has whole seconds. An incarnation follows the revision, as in `-r1207-i0f3a61c2d4b59e87.kvraft`.
 */
export type BackupName = ClusterName & Moment;

const pattern = /^kvraft-([0-9a-f]{16})-(\d{8}T\d{6}Z)-r(\d{1,16})(?:-i([0-9a-f]{16}))?\.kvraft$/;

export function formatBackupName({ clusterId, incarnation, timeMs, revision }: BackupName): string {
  const time = formatNameTime(timeMs).replace(/\.\d+/, "");
  return `kvraft-${clusterId}-${time}-r${revision}${incarnation === undefined ? "" : `-i${incarnation}`}.kvraft`;
}

export function parseBackupName(name: string): BackupName | undefined {
  const [, clusterId, time = "", revision, incarnation] = pattern.exec(name) ?? [];
  const timeMs = parseNameTime(time);
  if (clusterId === undefined || timeMs === undefined) return undefined;
  return { clusterId, incarnation, timeMs, revision: Number(revision) };
}

/** Returns a time without colons, which some file systems refuse: `20261125T080000.000Z`. */
export function formatNameTime(timeMs: number): string {
  return new Date(timeMs).toISOString().replace(/[-:]/g, "");
}

export function parseNameTime(text: string): number | undefined {
  const [, year, month, day, hour, minute, second] =
    /^(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)([\d.]+)Z$/.exec(text) ?? [];
  const timeMs = Date.parse(`${year}-${month}-${day}T${hour}:${minute}:${second}Z`);
  return Number.isNaN(timeMs) ? undefined : timeMs;
}

/** Returns a text that is the same exactly for the same cluster. */
export function clusterKeyOf({ clusterId, incarnation }: ClusterName): string {
  return incarnation === undefined ? clusterId : `${clusterId}/${incarnation}`;
}

/** Returns how the names of all files with this cluster id begin. */
export function clusterPrefix({ clusterId }: ClusterName): string {
  return `kvraft-${clusterId}-`;
}

/** Orders the states of one cluster, the oldest first. The revision comes before the time, because clocks can be wrong. */
export function compareMoments(a: Moment, b: Moment): number {
  return a.revision - b.revision || a.timeMs - b.timeMs;
}

/** The clocks of two members may differ by this much. */
const aheadMsMax = 60_000;

/** Returns the name of the cluster's last backup. One from the future does not count: it would hold up all others. */
export function lastBackupOf(
  names: readonly (string | undefined)[],
  cluster: ClusterName,
  nowMs: number,
): (BackupName & { readonly name: string }) | undefined {
  return backupsOf(names, cluster)
    .sort((a, b) => a.timeMs - b.timeMs)
    .findLast(({ timeMs }) => timeMs <= nowMs + aheadMsMax);
}

/** Returns the automatic backups of one cluster, the oldest first. */
function backupsOf(
  names: readonly (string | undefined)[],
  cluster: ClusterName,
): (BackupName & { readonly name: string })[] {
  return names
    .flatMap((name = "") => {
      const parsed = parseBackupName(name);
      return parsed && clusterKeyOf(parsed) === clusterKeyOf(cluster) ? [{ ...parsed, name }] : [];
    })
    .sort(compareMoments);
}
