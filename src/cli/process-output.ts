import type { Bytes } from "../lib/bytes.ts";
import type { Output } from "./context.ts";
import { isTerminal } from "./terminal-modes.ts";

/** stdout or stderr of this process. */
export interface ProcessOutput extends Output {
  /** Resolves when all writes have ended. */
  written(): Promise<unknown>;
}

type Write = (data: string | Bytes) => Promise<boolean>;

/** Writes through `process.stdout` or `process.stderr`, and so stays in order with the prompt, which uses them too. */
export function streamOutput(descriptor: 1 | 2, failed: (error: Error) => void): ProcessOutput {
  const stream = descriptor === 1 ? process.stdout : process.stderr;
  stream.on("error", failed);
  const send: Write = (data) => new Promise((resolve) => stream.write(data, (error) => resolve(!error)));
  return { ...kindOf(descriptor), write: (data) => void stream.write(data), send, written: () => send("") };
}

/** Writes through Bun's own writer. The first use of `process.stdout` would take longer than all of `kvraft get`. */
export function directOutput(descriptor: 1 | 2, failed: (error: Error) => void): ProcessOutput {
  let writer: Bun.FileSink | undefined;
  let hasFailed = false;
  let all: Promise<unknown> = Promise.resolve();
  const write: Write = async (data) => {
    if (hasFailed) return false;
    try {
      writer ??= (descriptor === 1 ? Bun.stdout : Bun.stderr).writer();
      await Promise.all([writer.write(data), writer.flush()]);
    } catch (error) {
      if (!hasFailed) failed(error as Error);
      hasFailed = true;
    }
    return !hasFailed;
  };
  const send: Write = (data) => {
    const sent = write(data);
    all = all.then(() => sent);
    return sent;
  };
  return { ...kindOf(descriptor), write: (data) => void send(data), send, written: () => all };
}

function kindOf(descriptor: number): Pick<Output, "isTerminal" | "isDumb"> {
  const { TERM } = process.env;
  return { isTerminal: isTerminal(descriptor), isDumb: TERM === "dumb" };
}
