import type { Disk } from "./disk.ts";

/** Gives a file or directory another name in the same directory. No later change can become durable before this one. */
export function renameDurably(disk: Disk, from: string, to: string): void {
  disk.rename(from, to);
  disk.syncFolder(to.slice(0, to.lastIndexOf("/")));
}
