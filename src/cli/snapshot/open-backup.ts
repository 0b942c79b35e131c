import { statSync } from "node:fs";
import { BackupReader } from "../../backup/backup-reader.ts";
import { BunDisk } from "../../env/disk/bun-disk.ts";
import { withFile } from "../../env/disk/with-file.ts";
import { isBolt } from "../../etcd-format/snapshot/bolt-file.ts";
import type { EtcdSnapshot } from "../../etcd-format/snapshot/etcd-snapshot.ts";

export type OpenBackup = Pick<BackupReader, "check" | "rows" | "accounts" | "close"> &
  Partial<Pick<EtcdSnapshot, "checkSizes" | "warning">>;

/** Opens a backup of kvraft or a snapshot of etcd. Throws as the constructor of `BackupReader` does. */
export async function openBackup(path: string): Promise<OpenBackup> {
  if (!isEtcdSnapshot(path)) return new BackupReader(path);
  const { EtcdSnapshot } = await import("../../etcd-format/snapshot/etcd-snapshot.ts");
  const file = new BunDisk().open(path, "read");
  const snapshot = new EtcdSnapshot(path, file);
  return {
    check: () => snapshot.check(),
    checkSizes: (keyBytes) => snapshot.checkSizes(keyBytes),
    get warning() {
      return snapshot.warning;
    },
    rows: () => snapshot.rows(),
    accounts: () => snapshot.users,
    close: () => {
      snapshot.close();
      file.close();
    },
  };
}

function isEtcdSnapshot(path: string): boolean {
  try {
    if (!statSync(path).isFile()) return false;
    return withFile(new BunDisk(), path, isBolt);
  } catch {
    // `BackupReader` says why the file cannot be read.
    return false;
  }
}
