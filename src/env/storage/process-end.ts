import { ignoresSignal } from "../process-usage.ts";

/** The signals that end a process by default. Those of a crash, such as SIGSEGV, stay with the runtime. */
const endingSignals = [
  ...["SIGHUP", "SIGINT", "SIGQUIT", "SIGTERM", "SIGABRT", "SIGUSR1", "SIGUSR2"],
  ...["SIGALRM", "SIGVTALRM", "SIGPROF", "SIGXCPU", "SIGIO"],
] as NodeJS.Signals[];

const cleanups = new Set<() => void>();

/** Runs `cleanup` if the process exits, or a signal ends it, before the result is disposed. */
export function atProcessEnd(cleanup: () => void): Disposable {
  if (cleanups.size === 0) listen();
  cleanups.add(cleanup);
  return {
    [Symbol.dispose]() {
      if (cleanups.delete(cleanup) && cleanups.size === 0) unlisten();
    },
  };
}

function listen(): void {
  process.on("exit", cleanUp);
  for (const signal of endingSignals) {
    // A listener would undo `nohup`, which takes stdout away from the terminal. Ours must run before any removes itself.
    const isIgnored = ignoresSignal(signal) ?? (signal === "SIGHUP" && !process.stdout.isTTY);
    if (!isIgnored) (process as NodeJS.EventEmitter).prependListener(signal, onSignal);
  }
}

function unlisten(): void {
  process.off("exit", cleanUp);
  for (const signal of endingSignals) process.off(signal, onSignal);
}

/** A program that listens for the signal itself decides whether it ends. Any other ends by the signal, as it would have. */
function onSignal(signal: NodeJS.Signals): void {
  if (process.listenerCount(signal) > 1) return;
  try {
    cleanUp();
  } finally {
    unlisten();
    process.kill(process.pid, signal);
  }
}

function cleanUp(): void {
  for (const cleanup of cleanups) cleanup();
}
