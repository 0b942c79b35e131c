/** Which key encrypts the backups. The cluster has one, so that no member writes what the others cannot read. */

import type { BackupStatus } from "../../api/status.ts";
import type { KeyFile } from "../../env/storage/backup-keys.ts";
import { backupRecordLevel } from "../../kv/feature-level.ts";
import type { SharedRecord } from "./backup-record.ts";

/** Returns why a member with these keys must not save, or undefined if it may. */
export function keyObstacleOf(own: KeyFile, record: SharedRecord): string | undefined {
  const { publicKey } = record.value;
  if (publicKey === undefined ? own.publicKey === undefined : own.publicKeys.includes(publicKey))
    return undefined;
  if (!record.isReplicated)
    return `backup.keyFile needs level ${backupRecordLevel}; upgrade all members, and check levelMax`;
  const cause =
    publicKey === undefined
      ? "the backups are not encrypted until all voters run with the same first key in backup.keyFile"
      : `the backups are encrypted with ${publicKey}, which this server's backup.keyFile lacks`;
  return `${cause}, so this server does not save`;
}

/**
 * Makes this member's first key, or its lack of one, that of the cluster, if all voters agree. `voters` has what each other
 * voter has answered: "silent", or its status, if it has the setting `backup`.
 */
export async function agreeOnKey(
  { publicKey }: KeyFile,
  voters: readonly (BackupStatus | "silent" | undefined)[],
  record: SharedRecord,
  revision: () => number,
): Promise<boolean> {
  if (!record.isReplicated || record.value.publicKey === publicKey) return false;
  if (voters.some((voter) => voter === "silent" || (voter !== undefined && voter.publicKey !== publicKey)))
    return false;
  const seen = record.value.publicKey;
  let isChanged = false;
  await record.update((old) => {
    isChanged = old.publicKey === seen;
    return isChanged
      ? { ...old, publicKey, keyChange: { writerCount: old.writerCount, revision: revision() } }
      : undefined;
  });
  return isChanged;
}
