import type { BackupSettings } from "../../config/backup-settings.ts";
import type { SpoolNeed } from "../../env/spool-folder.ts";
import { createStorageFolder } from "../../env/storage/folder-storage.ts";
import { openStorage } from "../../env/storage/open-storage.ts";
import type { BackupStorage } from "../../env/storage/storage.ts";

/** What each helper process is told of its server. */
export interface JobSetup {
  readonly settings: BackupSettings;
  /** Those of `backup.keyFile`. */
  readonly secretKeys: readonly string[];
  readonly spool: SpoolNeed;
  /** The version of the program. */
  readonly version: string;
}

/** Opens the storage of the automatic backups. `room` is a folder for temporary files. */
export type OpenJobStorage = (use: {
  readonly publicKey?: string | undefined;
  readonly room?: string;
}) => Promise<BackupStorage>;

/** A folder is made if it is missing. */
export function jobStorageOf({ settings, secretKeys }: JobSetup, moved: () => void): OpenJobStorage {
  return async ({ publicKey, room }) => {
    const storage = await openStorage(
      settings.to,
      { ...settings, keys: { secretKeys, publicKey }, room },
      moved,
    );
    if (storage.folder !== undefined) await createStorageFolder(storage.folder);
    return storage;
  };
}
