import type { Bytes } from "../lib/bytes.ts";

/** A backup in a temporary file, ready to be sent to a client. */
export interface BackupFile {
  readonly bytes: number;
  readonly chunks: AsyncIterable<Bytes>;
  /** Closes the temporary backup file, which frees its disk space. */
  close(): void;
}
