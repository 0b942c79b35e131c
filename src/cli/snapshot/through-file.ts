import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { givenFileChunks, openGivenFile } from "../../env/disk/read-given-file.ts";
import type { Bytes } from "../../lib/bytes.ts";
import { KvraftError, messageOf } from "../../lib/error.ts";
import type { Context } from "../context.ts";
import { untilInterrupted } from "../interruption.ts";

/**
 * Calls `write` to create a backup in a private temporary file, and then sends that file to stdout. The file is needed
 * because SQLite cannot write into a pipe. Returns the result of `write`, or undefined if the file was not sent completely.
 */
export async function sendThroughFile<T>(
  context: Context,
  write: (path: string) => Promise<T>,
): Promise<T | undefined> {
  const folder = temporaryFolder();
  const path = `${folder}/backup`;
  let result: T;
  let chunks: Iterable<Bytes>;
  try {
    result = await untilInterrupted(context, () => write(path));
    chunks = givenFileChunks(path, openGivenFile(path)!);
  } finally {
    // Delete the file now, so that nothing is left if kvraft is killed. `chunks` still reads it through an open descriptor.
    rmSync(folder, { recursive: true, force: true });
  }
  for (const chunk of chunks) if (!(await context.stdout.send(chunk))) return undefined;
  return result;
}

function temporaryFolder(): string {
  try {
    return mkdtempSync(`${tmpdir()}/kvraft-backup-`);
  } catch (error) {
    const text = `Cannot make a temporary file: ${messageOf(error)}; set TMPDIR to a folder with room for the backup`;
    throw new KvraftError("IO_ERROR", text);
  }
}
