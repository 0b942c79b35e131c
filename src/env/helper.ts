/**
 * Runs a part of this program in a process of its own, at a low priority. Unlike a thread, it shares no lock and no pool of
 * threads with the server, and it can be killed while it waits for a disk or the network.
 */
import { existsSync } from "node:fs";
import { messageOf } from "../lib/error.ts";
import { isBuilt, runtimeArguments } from "./own-program.ts";
import { lowerPriority } from "./priority.ts";

/** A helper that is told to end has this long to remove its temporary files. */
const endMsMax = 1_000;

type FromHelper =
  | { readonly question: unknown }
  | { readonly result: unknown }
  | { readonly problem: string }
  | "moved";

export interface HelperOptions {
  /** The argument by which `main.ts` knows the helper. */
  readonly argument: string;
  /** The file that the helper runs when kvraft is a library, whose main file is that of its user. */
  readonly entry: URL;
  /** Answers the helper's questions, which come one at a time. If it rejects, the helper is ended. */
  readonly answer: (question: unknown) => Promise<unknown>;
  /** A helper that says nothing for this long is ended, unless it waits for an answer. */
  readonly silenceMsMax: number;
}

export interface Helper {
  /** Settles when the helper has a result, has failed or is given up. */
  readonly result: Promise<unknown>;
  /** Whether the process is gone. A killed one stays while the kernel waits for a disk. */
  readonly hasExited: boolean;
  stop(): void;
}

export function startHelper({ argument, entry, answer, silenceMsMax }: HelperOptions): Helper {
  const { promise, resolve, reject } = Promise.withResolvers<unknown>();
  // After an upgrade, the path of the program names another version than the one that runs.
  const program = existsSync("/proc/self/exe") ? "/proc/self/exe" : process.execPath;
  const args = isBuilt
    ? [...runtimeArguments(), argument]
    : ["--no-env-file", "--config=/dev/null", "--no-install", Bun.fileURLToPath(entry)];
  const child = Bun.spawn([program, ...args], {
    argv0: process.execPath,
    stdio: ["ignore", "ignore", "ignore"],
    ipc(message: FromHelper) {
      silence.refresh();
      if (message === "moved") return;
      if ("result" in message) resolve(message.result);
      else if ("problem" in message) reject(new Error(message.problem));
      else reply(message.question).catch(reject);
    },
  });
  let isWaiting = false;
  const reply = async (question: unknown): Promise<void> => {
    isWaiting = true;
    child.send({ reply: await answer(question) });
    isWaiting = false;
    silence.refresh();
  };
  const silence = setTimeout(
    () => isWaiting || reject(new Error(`it made no progress for ${silenceMsMax / 1000} s`)),
    silenceMsMax,
  );
  let hasExited = false;
  void child.exited.then((status) => {
    hasExited = true;
    reject(new Error(`its process ended with ${child.signalCode ?? `status ${status}`}`));
  });
  const result = promise.finally(async () => {
    clearTimeout(silence);
    child.disconnect();
    const late = Promise.withResolvers<void>();
    const timer = setTimeout(late.resolve, endMsMax);
    await Promise.race([child.exited, late.promise]);
    clearTimeout(timer);
    child.kill("SIGKILL");
    child.unref();
  });
  return {
    result,
    get hasExited() {
      return hasExited;
    },
    stop: () => reject(new Error("it was stopped")),
  };
}

/** The server, as its helper sees it. */
export interface HelperParent {
  ask(question: unknown): Promise<unknown>;
  moved(): void;
}

/** Runs in the helper. The process stays until the server ends it, or is gone itself. */
export async function serveHelper(work: (parent: HelperParent) => Promise<unknown>): Promise<void> {
  const send = (message: FromHelper) => void process.send?.(message);
  let answered: (reply: unknown) => void = () => {};
  process.on("message", ({ reply }: { readonly reply: unknown }) => answered(reply));
  process.on("disconnect", () => process.exit(1));
  // systemd and terminals signal all processes, but a server that stops still needs its helper.
  for (const signal of ["SIGHUP", "SIGINT", "SIGTERM"]) process.on(signal, () => {});
  lowerPriority(10);
  const ask = (question: unknown) =>
    new Promise((resolve) => {
      answered = resolve;
      send({ question });
    });
  try {
    send({ result: await work({ ask, moved: () => send("moved") }) });
  } catch (error) {
    send({ problem: messageOf(error) });
  }
}
