import { appendFile } from "node:fs/promises";
import { givenFileChunks, openGivenFile } from "../../env/disk/read-given-file.ts";
import { withCopy } from "../../env/storage/storage.ts";
import { inTemporaryDirectory } from "../../env/storage/temporary-directory.ts";
import { type ErrorCode, KvraftError, messageOf } from "../../lib/error.ts";
import { roundedSize } from "../../lib/text.ts";
import type { Context } from "../context.ts";
import { untilInterrupted } from "../interruption.ts";
import { ProgressLine } from "../output/progress-line.ts";

/**
 * Calls `write` to create a backup in a private temporary file, and then sends that file to stdout. The file is needed
 * because SQLite cannot write into a pipe. Returns the result of `write`, or undefined if the file was not sent completely.
 */
export async function sendThroughFile<T>(
  context: Context,
  write: (path: string) => Promise<T>,
): Promise<T | undefined> {
  // The file goes before it is sent, so that nothing is left if kvraft is killed. `chunks` reads an open descriptor.
  const { result, chunks } = await inTemporaryDirectory(async (directory) => {
    const path = `${directory}/backup`;
    const result = await untilInterrupted(context, () => write(path));
    return { result, chunks: givenFileChunks(path, openGivenFile(path)!) };
  });
  for (const chunk of chunks) if (!(await context.stdout.send(chunk))) return undefined;
  return result;
}

/** Calls `use` with a private temporary file that has all of stdin, because SQLite cannot read from a pipe. */
export function receiveThroughFile<T>(context: Context, use: (path: string) => Promise<T>): Promise<T> {
  const refusal = (problem: string, advice: string, code: ErrorCode = "USAGE") =>
    new KvraftError(code, { action: "read a backup from stdin", problem, advice });
  if (context.stdin.isTerminal || context.prompt !== undefined)
    throw refusal("it is a terminal or the REPL", "name a file, or use a pipe");
  const receive = async (directory: string): Promise<T> => {
    const [path, line] = [`${directory}/stdin`, new ProgressLine(context.stderr)];
    let bytes = 0;
    try {
      for await (const chunk of context.stdin.chunks()) {
        await appendFile(path, chunk, { mode: 0o600 }).catch((error: unknown) => {
          throw refusal(messageOf(error), "set TMPDIR to a directory with space for it", "IO_ERROR");
        });
        bytes += chunk.length;
        line.show(() => `receiving: ${roundedSize(bytes)}`);
      }
    } finally {
      line.clear();
    }
    if (bytes === 0) throw refusal("it is empty", "check the command before the pipe", "NOT_FOUND");
    return withCopy(path, "-", use);
  };
  return inTemporaryDirectory((directory) => untilInterrupted(context, () => receive(directory)));
}
