import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { KvraftError, messageOf } from "../../lib/error.ts";

/** Calls `use` with a new private folder, and removes it afterwards, or when the process exits. */
export async function inTemporaryFolder<T>(
  use: (folder: string) => Promise<T>,
  prefix = "kvraft-backup-",
  parent?: string,
): Promise<T> {
  const folder = makeFolder(prefix, parent);
  const remove = () => rmSync(folder, { recursive: true, force: true });
  process.once("exit", remove);
  try {
    return await use(folder);
  } finally {
    process.off("exit", remove);
    remove();
  }
}

function makeFolder(prefix: string, parent: string | undefined): string {
  try {
    return mkdtempSync(`${parent ?? tmpdir()}/${prefix}`);
  } catch (error) {
    const advice =
      parent === undefined
        ? "set TMPDIR to a folder with room for the backup"
        : "check the disk and the path";
    throw new KvraftError("IO_ERROR", `Cannot make a temporary file: ${messageOf(error)}; ${advice}`);
  }
}
