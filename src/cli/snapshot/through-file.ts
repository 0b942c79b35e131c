import { givenFileChunks, openGivenFile } from "../../env/disk/read-given-file.ts";
import { inTemporaryFolder } from "../../env/storage/temporary-folder.ts";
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
  // The file goes before it is sent, so that nothing is left if kvraft is killed. `chunks` reads an open descriptor.
  const { result, chunks } = await inTemporaryFolder(async (folder) => {
    const path = `${folder}/backup`;
    const result = await untilInterrupted(context, () => write(path));
    return { result, chunks: givenFileChunks(path, openGivenFile(path)!) };
  });
  for (const chunk of chunks) if (!(await context.stdout.send(chunk))) return undefined;
  return result;
}
