import { homeDirectory } from "../../env/disk/read-config-file.ts";
import {
  givenFileChunks,
  openGivenFile,
  readGivenFile,
  readGivenValue,
} from "../../env/disk/read-given-file.ts";
import { codeOf } from "../../env/error-code.ts";
import { nodeFs } from "../../env/node-modules.ts";
import type { Bytes } from "../../lib/bytes.ts";
import type { Context, Input } from "../context.ts";
import type { InterruptStatus } from "../exit-status.ts";
import { exitStatus } from "../exit-status.ts";
import { isTerminal } from "../terminal-modes.ts";

/**
 * Returns a `Context` that uses the real stdio, environment, files and signals of this process. `exitsSoon` promises that
 * `process.exit` follows the command.
 */
export function processContext({ exitsSoon = false } = {}): Omit<Context, "stdout" | "stderr"> {
  const { XDG_CONFIG_HOME, XDG_STATE_HOME, VISUAL, EDITOR } = process.env;
  const own = Object.entries(process.env).filter(([name]) => /^(KVRAFT|ETCD|OTEL)_/.test(name));
  const dialling = { exitsSoon, hasConnected: false };
  return {
    stdin: processStdin(),
    environment: { ...Object.fromEntries(own), XDG_CONFIG_HOME, XDG_STATE_HOME, VISUAL, EDITOR },
    homeDir: homeDirectory(),
    readFile: async (path, bytesMax, pipeWaitMs) =>
      pipeWaitMs === undefined
        ? await readWithBun(path, bytesMax)
        : readGivenValue(path, bytesMax, pipeWaitMs),
    openFile: (path) => {
      const file = openGivenFile(path);
      return file && { bytes: file.bytes, chunks: givenFileChunks(path, file) };
    },
    openClient: async (...given) => (await import("../open-client.ts")).openClient(dialling, ...given),
    hasReachedServer: () => dialling.hasConnected,
    ask,
    askSecret: async (question) => (await import("./ask-secret.ts")).askSecret(question),
    onInterrupt,
    endBySignal: (status) =>
      void process.once("exit", () =>
        process.kill(process.pid, status === exitStatus.interrupted ? "SIGINT" : "SIGTERM"),
      ),
  };
}

/** Like `readGivenFile`. A missing or an ordinary file needs no node:fs, which is slow to load. */
async function readWithBun(path: string, bytesMax: number): Promise<Bytes | undefined> {
  if (isMissing(path)) return undefined;
  try {
    // Bun would take a path such as s3://name for a URL.
    const file = Bun.file(path.startsWith("/") ? path : `./${path}`);
    const found = await file.stat();
    if (found.isFile() && found.size > 0 && found.size <= bytesMax) return await file.bytes();
  } catch {
    // `readGivenFile` explains the error.
  }
  return readGivenFile(path, bytesMax);
}

/** Opens the path as a directory. `stat` would start a thread pool, and `exists` is also false for a lack of permission. */
function isMissing(path: string): boolean {
  // Bun would resolve `..` without regard to symbolic links.
  if (path.includes("..")) return false;
  try {
    new Bun.Glob("*").scanSync(path).next();
    return false;
  } catch (error) {
    return codeOf(error) === "ENOENT";
  }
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
async function ask(question: string, ifCancelled = ""): Promise<string> {
  const { createInterface } = await import("node:readline");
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
    isTerminal: isTerminal(0),
    get hasContent() {
      return isPipeOrFile(0);
    },
    chunks: () => Bun.stdin.stream() as AsyncIterable<Bytes>,
  };
}

/** Whether `descriptor` is a pipe, a socket or a regular file. False for a terminal, /dev/null or a closed descriptor. */
function isPipeOrFile(descriptor: number): boolean {
  try {
    const stat = nodeFs().fstatSync(descriptor);
    return stat.isFIFO() || stat.isSocket() || stat.isFile();
  } catch {
    return false;
  }
}
