/** These signals end a process by default, but ask nobody to stop. Log rotation often sends the first two. */
const unusedSignals = ["SIGUSR1", "SIGUSR2", "SIGALRM", "SIGVTALRM", "SIGPROF", "SIGIO", "SIGXCPU"] as const;

/** Lets the process survive these signals from now on, as etcd does. */
export function ignoreUnusedSignals(received: (signal: string) => void = () => {}): void {
  for (const signal of unusedSignals) process.on(signal, () => received(signal));
}
