import { BoundedBuffer } from "../../lib/bounded-buffer.ts";
import type { Bytes } from "../../lib/bytes.ts";
import { KvraftError, messageOf } from "../../lib/error.ts";
import { codeOf } from "../error-code.ts";
import { nodeFs } from "../node-modules.ts";
import { kindOf } from "./file-kind.ts";
import { rightsAdviceFor } from "./rights-advice.ts";

/** An open file whose path came from the person who runs kvraft, for example in a flag or a setting. */
export interface GivenFile {
  readonly descriptor: number;
  /** The file's size in bytes when it was opened. 0 if the file is a pipe, such as the shell creates for `<(command)`. */
  readonly bytes: number;
}

/**
 * Reads a file whose path a user has given. Returns undefined when the file does not exist. Throws a KvraftError:
 * INVALID_ARGUMENT for a file with more than `bytesMax` bytes, and IO_ERROR for all other problems.
 */
export function readGivenFile(path: string, bytesMax: number): Bytes | undefined {
  const file = openGivenFile(path);
  return file && readToEnd(path, file, bytesMax);
}

/**
 * Like `readGivenFile`, but also reads /dev/null and a named pipe. Throws a KvraftError (IO_ERROR) if no process opens the
 * pipe for writing within `waitMs`.
 */
export async function readGivenValue(
  path: string,
  bytesMax: number,
  waitMs: number,
): Promise<Bytes | undefined> {
  // `readGivenFile` reports why a path cannot be looked at.
  const found = await nodeFs()
    .promises.stat(path)
    .catch(() => undefined);
  if (found?.isCharacterDevice() && found.rdev === nodeFs().statSync("/dev/null").rdev)
    return new Uint8Array(0);
  if (!found?.isFIFO() || isOpenDescriptor(path)) return readGivenFile(path, bytesMax);
  return readToEnd(path, { descriptor: await openPipe(path, waitMs), bytes: 0 }, bytesMax);
}

/** fifo(7): opening a pipe for reading blocks until it has a writer. So after `waitMs` this process becomes the writer. */
function openPipe(path: string, waitMs: number): Promise<number> {
  return new Promise((resolve, reject) => {
    const ignore = () => {};
    let opened: (descriptor: number) => void = resolve;
    const timer = setTimeout(() => {
      opened = (descriptor) => nodeFs().close(descriptor, ignore);
      nodeFs().open(path, nodeFs().constants.O_WRONLY | nodeFs().constants.O_NONBLOCK, (error, writer) => {
        if (error === null) nodeFs().close(writer, ignore);
        const why = `it is a named pipe, and no process has opened it for writing within ${waitMs} ms`;
        reject(new KvraftError("IO_ERROR", `Cannot read ${JSON.stringify(path)}: ${why}; raise --timeout`));
      });
    }, waitMs);
    nodeFs().open(path, "r", (error, descriptor) => {
      clearTimeout(timer);
      if (error === null) opened(descriptor);
      else reject(failedRead(path, error));
    });
  });
}

function readToEnd(path: string, file: GivenFile, bytesMax: number): Bytes {
  const content = new BoundedBuffer(bytesMax);
  for (const chunk of givenFileChunks(path, file, new Uint8Array(chunkBytes))) {
    if (file.bytes > bytesMax || !content.add(chunk))
      throw new KvraftError(
        "INVALID_ARGUMENT",
        `Cannot read ${JSON.stringify(path)}: it is longer than ${bytesMax} bytes, the most that is read`,
      );
  }
  return content.bytes;
}

/**
 * Opens a file whose path a user has given. Returns undefined when the file does not exist. Throws a KvraftError
 * (IO_ERROR) for all other problems.
 *
 * Accepts only regular files and pipes that the shell has already opened, as in `<(command)`. Reading a named pipe or a
 * device might never finish.
 */
export function openGivenFile(path: string): GivenFile | undefined {
  try {
    const found = nodeFs().statSync(path);
    if (!found.isFile() && !(found.isFIFO() && isOpenDescriptor(path)))
      throw new KvraftError(
        "IO_ERROR",
        `Cannot read ${JSON.stringify(path)}: it is ${kindOf(found)}, not an ordinary file`,
      );
    return { descriptor: nodeFs().openSync(path, "r"), bytes: found.size };
  } catch (error) {
    const code = codeOf(error);
    if (code === "ENOENT" || code === "ENOTDIR") return undefined;
    throw failedRead(path, error);
  }
}

/**
 * Yields the content of an open file in chunks, and closes the file at the end. With `reused`, each chunk overwrites the one
 * before. Throws a KvraftError (IO_ERROR).
 */
export function* givenFileChunks(path: string, { descriptor }: GivenFile, reused?: Bytes): Generator<Bytes> {
  try {
    for (;;) {
      const chunk = reused ?? new Uint8Array(chunkBytes);
      const count = nodeFs().readSync(descriptor, chunk);
      if (count === 0) return;
      yield chunk.subarray(0, count);
    }
  } catch (error) {
    throw failedRead(path, error);
  } finally {
    nodeFs().closeSync(descriptor);
  }
}

/** Whether this user may not enter the directory, and so cannot tell which files it has. */
export function isClosedDirectory(path: string): boolean {
  try {
    nodeFs().accessSync(path, nodeFs().constants.X_OK);
    return false;
  } catch (error) {
    return codeOf(error) === "EACCES";
  }
}

function failedRead(path: string, error: unknown): KvraftError {
  if (error instanceof KvraftError) return error;
  const advice = codeOf(error) === "EACCES" ? `; ${rightsAdviceFor(path)}` : "";
  return new KvraftError("IO_ERROR", `Cannot read ${JSON.stringify(path)}: ${messageOf(error)}${advice}`, {
    cause: error,
  });
}

export function isOpenDescriptor(path: string): boolean {
  return path === "/dev/stdin" || /^\/(dev|proc\/self)\/fd\/\d+$/.test(path);
}

const chunkBytes = 256 * 1024;
