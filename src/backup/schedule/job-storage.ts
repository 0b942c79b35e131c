import type { BackupSettings } from "../../config/config.ts";
import type { SpoolNeed } from "../../env/spool-directory.ts";
import { createStorageDirectory } from "../../env/storage/directory-storage.ts";
import { openStorage } from "../../env/storage/open-storage.ts";
import type { BackupStorage } from "../../env/storage/storage.ts";

/** The configuration that a server passes to each helper process. */
export interface JobSetup {
  readonly settings: BackupSettings;
  /** The secret keys in `backup.keyFile`. */
  readonly secretKeys: readonly string[];
  readonly spool: SpoolNeed;
  /** The version of kvraft. */
  readonly version: string;
}

/** Opens the storage of the automatic backups. `room` is a directory for temporary files. */
export type OpenJobStorage = (use: {
  readonly publicKey?: string | undefined;
  readonly room?: string;
}) => Promise<BackupStorage>;

/** Returns the function that opens the backup storage. A storage directory is created if it is missing. */
export function jobStorageOf({ settings, secretKeys }: JobSetup, moved: () => void): OpenJobStorage {
  return async ({ publicKey, room }) => {
    const storage = await openStorage(
      settings.to,
      { ...settings, keys: { secretKeys, publicKey }, room },
      moved,
    );
    if (storage.directory !== undefined) await createStorageDirectory(storage.directory);
    return storage;
  };
}
