import { fstatSync } from "node:fs";
import { homedir } from "node:os";
import { createInterface } from "node:readline";
import {
  givenFileChunks,
  openGivenFile,
  readGivenFile,
  readGivenValue,
} from "../env/disk/read-given-file.ts";
import type { Bytes } from "../lib/bytes.ts";
import { askSecret } from "./auth/ask-secret.ts";
import { isTypedByHand } from "./by-hand.ts";
import type { Context, Input, Output } from "./context.ts";
import type { InterruptStatus } from "./exit-status.ts";
import { exitStatus } from "./exit-status.ts";

/** Returns a `Context` that uses the real stdio, environment, files and signals of this process. */
export function processContext(): Context {
  const { XDG_CONFIG_HOME, XDG_STATE_HOME } = process.env;
  const own = Object.entries(process.env).filter(([name]) => name.startsWith("KVRAFT_"));
  return {
    stdin: processStdin(),
    stdout: processOutput(process.stdout),
    stderr: processOutput(process.stderr),
    environment: { ...Object.fromEntries(own), XDG_CONFIG_HOME, XDG_STATE_HOME },
    homeDir: homedir(),
    readFile: async (path, bytesMax, pipeWaitMs) =>
      pipeWaitMs === undefined ? readGivenFile(path, bytesMax) : readGivenValue(path, bytesMax, pipeWaitMs),
    openFile: (path) => {
      const file = openGivenFile(path);
      return file && { bytes: file.bytes, chunks: givenFileChunks(path, file) };
    },
    // Import the client library lazily, so that commands without a client, such as `help`, start faster when run from
    // source.
    openClient: async (servers, timeoutMs, clusterId, options) => {
      const { clientEndsOf, makeKVClient } = await import("../client/kv-client.ts");
      return makeKVClient(clientEndsOf(servers), {
        ...options,
        timeoutMs,
        // A script may have started its servers a moment ago.
        failFast: isTypedByHand() || "tls",
        ...(clusterId && { clusterId }),
      });
    },
    ask,
    askSecret,
    onInterrupt,
  };
}

/**
 * Installs a one-time handler that calls `stop` on SIGINT or SIGTERM. A second signal kills the process as usual. Returns a
 * function that uninstalls the handler.
 */
function onInterrupt(stop: (status: InterruptStatus) => void): () => void {
  const interrupt = () => end(exitStatus.interrupted);
  const terminate = () => end(exitStatus.terminated);
  const release = () => {
    process.off("SIGINT", interrupt);
    process.off("SIGTERM", terminate);
  };
  const end = (status: InterruptStatus) => {
    release();
    stop(status);
  };
  process.on("SIGINT", interrupt);
  process.on("SIGTERM", terminate);
  return release;
}

/** Prints a question to stderr and returns the line that the user types, or `ifCancelled` if the input ends first. */
function ask(question: string, ifCancelled = ""): Promise<string> {
  const terminal = createInterface({ input: process.stdin, output: process.stderr });
  return new Promise((resolve) => {
    terminal.once("close", () => resolve(ifCancelled));
    terminal.question(question, (answer) => {
      resolve(answer);
      terminal.close();
    });
  });
}

function processStdin(): Input {
  return {
    isTerminal: process.stdin.isTTY === true,
    hasContent: isPipeOrFile(0),
    chunks: () => Bun.stdin.stream() as AsyncIterable<Bytes>,
  };
}

/** Whether `descriptor` is a pipe, a socket or a regular file. False for a terminal, /dev/null or a closed descriptor. */
function isPipeOrFile(descriptor: number): boolean {
  try {
    const stat = fstatSync(descriptor);
    return stat.isFIFO() || stat.isSocket() || stat.isFile();
  } catch {
    return false;
  }
}

function processOutput(stream: NodeJS.WriteStream): Output {
  const { TERM } = process.env;
  return {
    isTerminal: stream.isTTY === true,
    isDumb: TERM === "dumb",
    write: (data) => {
      stream.write(data);
    },
    send: (data) =>
      new Promise((resolve) => {
        stream.write(data, (error) => resolve(error === undefined || error === null));
      }),
  };
}
