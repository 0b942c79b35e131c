import { fstatSync } from "node:fs";

/**
 * Whether stderr goes to the journal of systemd. systemd names the device and the inode of that stream in the variable
 * JOURNAL_STREAM (systemd.exec(5)). The variable alone proves nothing, because a child with another stderr inherits it.
 */
export function isStderrJournal(): boolean {
  const stream = process.env["JOURNAL_STREAM"];
  if (!stream) return false;
  const { dev, ino } = fstatSync(2, { bigint: true });
  return stream === `${dev}:${ino}`;
}
