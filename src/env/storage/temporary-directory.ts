/** Temporary directories hold backups in plain text, so none may outlive its process for long. */
import { existsSync, lstatSync, mkdtempSync, readdirSync, renameSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { KvraftError, messageOf } from "../../lib/error.ts";
import { orUndefined } from "../../lib/or-undefined.ts";
import type { DiskLock } from "../disk/disk.ts";
import { lockFile } from "../disk/file-lock.ts";
import { atProcessEnd } from "./process-end.ts";

/** The owner locks this file. A process id would not do, because containers may share the parent directory. */
const lockName = "temporary.lock";

/**
 * Calls `use` with a new private directory, and removes it afterwards, or when the process ends. It first removes the
 * directories that killed processes have left. `prefix` begins with `kvraft-`.
 */
export async function inTemporaryDirectory<T>(
  use: (directory: string) => Promise<T>,
  prefix = "kvraft-backup-",
  parent?: string,
): Promise<T> {
  for (const place of new Set([tmpdir(), parent ?? tmpdir()])) removeAbandoned(place);
  using held = new DisposableStack();
  let directory: string | undefined;
  held.use(atProcessEnd(() => directory !== undefined && remove(directory)));
  directory = makeDirectory(prefix, parent);
  const lock = claim(directory);
  held.defer(() => lock?.release());
  held.adopt(directory, remove);
  try {
    return await use(directory);
  } finally {
    // A signal that came during synchronous work is delivered only later, and would be lost with its listener.
    await Bun.sleep(1);
  }
}

/** The lock goes last, so that an interrupted removal can be finished. */
function remove(directory: string): void {
  for (const name of existsSync(directory) ? readdirSync(directory) : [])
    if (name !== lockName) rmSync(`${directory}/${name}`, { recursive: true, force: true });
  rmSync(directory, { recursive: true, force: true });
}

/** The file gets its name only when it is locked, so no other process takes the directory for an abandoned one. */
function claim(directory: string): DiskLock | undefined {
  let lock: DiskLock | undefined;
  try {
    lock = lockFile(`${directory}/${lockName}.new`);
    if (lock !== undefined) renameSync(`${directory}/${lockName}.new`, `${directory}/${lockName}`);
  } catch {
    // On a file system without locks, only this process removes the directory.
  }
  return lock;
}

function removeAbandoned(parent: string): void {
  // What another process has left, or removes just now, must not fail this one.
  for (const name of orUndefined(() => readdirSync(parent)) ?? [])
    if (name.startsWith("kvraft-")) orUndefined(() => removeIfAbandoned(`${parent}/${name}`));
}

function removeIfAbandoned(directory: string): void {
  const status = lstatSync(directory);
  const isOwn = status.isDirectory() && status.uid === process.geteuid?.();
  const lock =
    isOwn && existsSync(`${directory}/${lockName}`) ? lockFile(`${directory}/${lockName}`) : undefined;
  if (lock === undefined) return;
  lock.release();
  remove(directory);
}

function makeDirectory(prefix: string, parent: string | undefined): string {
  try {
    return mkdtempSync(`${parent ?? tmpdir()}/${prefix}`);
  } catch (error) {
    const advice =
      parent === undefined
        ? "set TMPDIR to a directory with space for the backup"
        : "check the disk and the path";
    throw new KvraftError("IO_ERROR", `Cannot make a temporary file: ${messageOf(error)}; ${advice}`);
  }
}
