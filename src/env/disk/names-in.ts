import { readdirSync } from "node:fs";
import { KvraftError, messageOf } from "../../lib/error.ts";

/**
 * Returns the names of all files and folders in a folder, or none when the path does not exist. Throws a
 * KvraftError when the folder cannot be listed.
 */
export function namesIn(path: string): string[] {
  try {
    return readdirSync(path);
  } catch (error) {
    const code = (error as { code?: unknown } | undefined)?.code;
    if (code === "ENOENT") return [];
    throw new KvraftError("IO_ERROR", `Cannot list the folder "${path}": ${messageOf(error)}`, {
      cause: error,
    });
  }
}
