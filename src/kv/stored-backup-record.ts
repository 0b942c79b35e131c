import { type Bytes, emptyBytes } from "../lib/bytes.ts";

/** What the members know of their automatic backups. Only backup/schedule/backup-record.ts reads the bytes. */
export interface StoredBackupRecord {
  /** It grows by 1 with each change. */
  readonly version: number;
  readonly record: Bytes;
}

export const noBackupRecord: StoredBackupRecord = { version: 0, record: emptyBytes };
