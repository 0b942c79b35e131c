import { nodeFs } from "../../env/node-modules.ts";
import type { Bytes } from "../../lib/bytes.ts";
import type { Output } from "../context.ts";
import { isTerminal } from "../terminal-modes.ts";

/** stdout or stderr of this process. */
export interface ProcessOutput extends Output {
  /** Resolves when all writes have ended. */
  written(): Promise<unknown>;
}

type Write = (data: string | Bytes) => Promise<boolean>;

/** pipe(7): a pipe takes this many bytes in one piece, and has room for them unless other programs have filled it. */
const blockingBytesMax = 4096;

/**
 * Opens stdout or stderr. A short command avoids `process.stdout`, whose first use takes longer than all of `kvraft get`.
 */
export function openOutput(
  descriptor: 1 | 2,
  isShort: boolean,
  failed: (error: Error) => void,
): ProcessOutput {
  if (isShort) {
    const open = () => reopenPipe(descriptor) ?? fileOf(descriptor).writer();
    return directOutput(descriptor, failed, open, isTerminal(descriptor) ? 0 : blockingBytesMax);
  }
  const pipe = reopenPipe(descriptor);
  return pipe === undefined
    ? streamOutput(descriptor, failed)
    : directOutput(descriptor, failed, () => pipe, 0);
}

const fileOf = (descriptor: 1 | 2): Bun.BunFile => (descriptor === 1 ? Bun.stdout : Bun.stderr);

/**
 * Bun makes a pipe non-blocking for all processes that share it, so the next program of a script would fail with EAGAIN.
 * A pipe that is opened anew has a mode of its own. Returns undefined for what is no pipe, for the pipe of another user, and
 * on a system without /proc.
 */
function reopenPipe(descriptor: 1 | 2): Bun.FileSink | undefined {
  try {
    if (isTerminal(descriptor) || !nodeFs().fstatSync(descriptor).isFIFO()) return undefined;
    return Bun.file(`/proc/self/fd/${descriptor}`).writer();
  } catch {
    return undefined;
  }
}

/** Writes through `process.stdout` or `process.stderr`, and so stays in order with the prompt, which uses them too. */
export function streamOutput(descriptor: 1 | 2, failed: (error: Error) => void): ProcessOutput {
  const stream = descriptor === 1 ? process.stdout : process.stderr;
  stream.on("error", failed);
  const send: Write = (data) => new Promise((resolve) => stream.write(data, (error) => resolve(!error)));
  return { ...kindOf(descriptor), write: (data) => void stream.write(data), send, written: () => send("") };
}

/**
 * Writes through Bun's own writer, which `open` makes when it is needed. That takes a tenth of the time of `kvraft get`, so
 * the first `blockingBytes` are written without it.
 */
function directOutput(
  descriptor: 1 | 2,
  failed: (error: Error) => void,
  open: () => Bun.FileSink,
  blockingBytes: number,
): ProcessOutput {
  let writer: Bun.FileSink | undefined;
  let hasFailed = false;
  let totalBytes = 0;
  /** If a non-blocking output is full, `Bun.write` goes on in a thread, and later writes could overtake it. */
  let mustWait = false;
  let all: Promise<unknown> = Promise.resolve();
  const write: Write = async (data) => {
    if (hasFailed) return false;
    try {
      totalBytes += Buffer.byteLength(data);
      if (totalBytes < blockingBytes) {
        const written = Bun.write(fileOf(descriptor), data);
        mustWait ||= Bun.peek.status(written) !== "fulfilled";
        await written;
      } else {
        writer ??= open();
        await Promise.all([writer.write(data), writer.flush()]);
      }
    } catch (error) {
      if (!hasFailed) failed(error as Error);
      hasFailed = true;
    }
    return !hasFailed;
  };
  const send: Write = (data) => {
    const sent = mustWait ? all.then(() => write(data)) : write(data);
    all = all.then(() => sent);
    return sent;
  };
  return { ...kindOf(descriptor), write: (data) => void send(data), send, written: () => all };
}

function kindOf(descriptor: number): Pick<Output, "isTerminal" | "isDumb" | "size" | "makePrivate"> {
  const { TERM } = process.env;
  return {
    isTerminal: isTerminal(descriptor),
    isDumb: TERM === "dumb",
    size: () => (descriptor === 1 ? process.stdout : process.stderr),
    makePrivate: () => makePrivate(descriptor),
  };
}

function makePrivate(descriptor: number): boolean {
  const { fstatSync, fchmodSync, constants } = nodeFs();
  const stats = fstatSync(descriptor);
  try {
    if (stats.isFile()) fchmodSync(descriptor, 0o600);
    return true;
  } catch {
    // Under `sudo -u`, the file belongs to the user whose shell has opened it.
    return (stats.mode & constants.S_IROTH) === 0;
  }
}
