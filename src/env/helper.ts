/**
 * Runs a part of this program in a process of its own, at a low priority. Unlike a thread, it shares no lock and no pool of
 * threads with the server, and it can be killed while it waits for a disk or the network.
 */

import { existsSync } from "node:fs";
import { messageOf } from "../lib/error.ts";
import { BunClock } from "./bun-clock.ts";
import { isBuilt } from "./is-built.ts";
import { runtimeArguments } from "./own-program.ts";
import { lowerPriority, raiseOomScore } from "./priority.ts";
import { withTimeout } from "./tasks/waits.ts";
import { ignoreUnusedSignals } from "./unused-signals.ts";

/** A helper that is told to end has this long to remove its temporary files. */
const endMsMax = 1_000;
/** A helper that serves calls says this often that it is not frozen. */
const signOfLifeMs = 10_000;

type FromHelper =
  | { readonly question: unknown }
  | { readonly result: unknown }
  | { readonly problem: string }
  | CallAnswer
  | "moved";
type ToHelper = { readonly reply: unknown } | { readonly call: number; readonly request: unknown };
type CallAnswer = { readonly call: number; readonly value?: unknown; readonly failure?: string };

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
  /** Sends a request to the handler of `HelperParent.serve`. Any number may be under way. */
  call(request: unknown): Promise<unknown>;
  stop(): void;
}

export function startHelper({ argument, entry, answer, silenceMsMax }: HelperOptions): Helper {
  const { promise, resolve, reject } = Promise.withResolvers<unknown>();
  const calls = new Calls();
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
      if ("call" in message) calls.answered(message);
      else if ("result" in message) resolve(message.result);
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
  promise.then(() => calls.end(new Error("its work is done")), calls.end);
  // biome-ignore lint/nursery/noMisusedPromises: `finally` waits for the promise.
  const result = promise.finally(async () => {
    clearTimeout(silence);
    child.disconnect();
    await withTimeout(new BunClock(), endMsMax, child.exited);
    child.kill("SIGKILL");
    child.unref();
  });
  return {
    result,
    get hasExited() {
      return hasExited;
    },
    call: (request) => calls.begin((call) => child.send({ call, request } satisfies ToHelper)),
    stop: () => reject(new Error("it was stopped")),
  };
}

/** The requests that a helper has not answered yet. */
class Calls {
  readonly #waiting = new Map<number, PromiseWithResolvers<unknown>>();
  /** A message that comes before the helper listens would be lost. */
  readonly #served = Promise.withResolvers<void>();
  #count = 0;
  #failure: unknown;

  async begin(send: (call: number) => void): Promise<unknown> {
    await this.#served.promise;
    if (this.#failure !== undefined) throw this.#failure;
    const answer = Promise.withResolvers<unknown>();
    this.#waiting.set(++this.#count, answer);
    send(this.#count);
    return answer.promise;
  }

  /** Settles the call that the helper has answered. An answer to call 0 only says that the helper is ready for calls. */
  answered({ call, value, failure }: CallAnswer): void {
    this.#served.resolve();
    const answer = this.#waiting.get(call);
    this.#waiting.delete(call);
    if (failure === undefined) answer?.resolve(value);
    else answer?.reject(new Error(failure));
  }

  readonly end = (failure: unknown): void => {
    this.#failure = failure;
    this.#served.resolve();
    for (const { reject } of this.#waiting.values()) reject(failure);
  };
}

/** The server, as its helper sees it. */
export interface HelperParent {
  ask(question: unknown): Promise<unknown>;
  moved(): void;
  /** Answers `Helper.call` from now on. */
  serve(handle: (request: unknown) => Promise<unknown>): Promise<never>;
}

/** Runs in the helper. The process stays until the server ends it, or is gone itself. */
export async function serveHelper(work: (parent: HelperParent) => Promise<unknown>): Promise<void> {
  const send = (message: FromHelper) => void process.send?.(message);
  let answered: (reply: unknown) => void = () => {};
  let handle: Parameters<HelperParent["serve"]>[0];
  process.on("message", (message: ToHelper) => {
    if ("reply" in message) return answered(message.reply);
    const { call, request } = message;
    handle(request).then(
      (value) => send({ call, value }),
      (error: unknown) => send({ call, failure: messageOf(error) }),
    );
  });
  process.on("disconnect", () => process.exit(1));
  // systemd and terminals signal all processes, but a server that stops still needs its helper.
  for (const signal of ["SIGHUP", "SIGINT", "SIGTERM"]) process.on(signal, () => {});
  ignoreUnusedSignals();
  lowerPriority(10);
  raiseOomScore();
  const ask = (question: unknown) =>
    new Promise((resolve) => {
      answered = resolve;
      send({ question });
    });
  const moved = () => send("moved");
  const serve: HelperParent["serve"] = (given) => {
    handle = given;
    send({ call: 0 });
    setInterval(moved, signOfLifeMs);
    return new Promise(() => {});
  };
  try {
    send({ result: await work({ ask, moved, serve }) });
  } catch (error) {
    send({ problem: messageOf(error) });
  }
}
