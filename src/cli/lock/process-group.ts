import { readFileSync } from "node:fs";

/** The signals that kvraft forwards to the child process. The child is detached, so it gets none from the terminal. */
const passedSignals = ["SIGINT", "SIGTERM", "SIGHUP", "SIGQUIT", "SIGUSR2", "SIGWINCH"] as const;
/** After sending SIGTERM, `stop` polls at this interval, in ms, until all processes of the group have exited. */
const lookEveryMs = 10;

/**
 * The child process of `kvraft lock` or `elect`, and its descendants. They run in their own Unix session and process
 * group, so that one signal reaches them all. They inherit kvraft's stdout and stderr.
 */
export class ProcessGroup {
  /** Resolves with the child's exit status. If a signal killed it, that is 128 plus the signal's number, as in a shell. */
  readonly exited: Promise<number>;
  readonly #id: number;
  readonly #guard = startGuard();
  readonly #pass = (signal: NodeJS.Signals) => void this.#signal(signal);

  /** Starts the command without a shell. Throws the error of the system when it cannot start. */
  constructor(
    command: readonly string[],
    variables: Readonly<Record<string, string>>,
    stdin: "inherit" | "ignore",
  ) {
    for (const signal of passedSignals)
      if (signal !== "SIGHUP" || !ignoresHangUp()) process.on(signal, this.#pass);
    process.on("SIGTSTP", ignoreSuspension);
    try {
      const child = Bun.spawn([...command], {
        stdio: [stdin, "inherit", "inherit"],
        env: { ...process.env, ...variables },
        detached: true,
      });
      this.#id = child.pid;
      void this.#tellGuard(`${child.pid}\n`);
      this.exited = child.exited;
    } catch (error) {
      this.close();
      throw error;
    }
  }

  interrupt(): void {
    this.#signal("SIGINT");
  }

  /** Sends SIGTERM to all processes, and SIGKILL to those that still run after `graceMs`. */
  async stop(graceMs: number): Promise<void> {
    const deadlineMs = performance.now() + graceMs;
    this.#signal("SIGTERM");
    while (this.#signal(0) && performance.now() + lookEveryMs < deadlineMs) await Bun.sleep(lookEveryMs);
    this.#signal("SIGKILL");
    await this.exited;
  }

  /**
   * Removes the signal handlers and stops the watchdog shell (see `startGuard`). Call this after the child exits. Background
   * processes that the child started keep running.
   */
  close(): void {
    for (const signal of passedSignals) process.off(signal, this.#pass);
    process.off("SIGTSTP", ignoreSuspension);
    this.#guard?.kill("SIGKILL");
  }

  async #tellGuard(line: string): Promise<void> {
    try {
      this.#guard?.stdin.write(line);
      await this.#guard?.stdin.flush();
    } catch {
      // Ignore the error: somebody has killed the watchdog shell (see `startGuard`), and the child can run without it.
    }
  }

  /**
   * Sends a signal to the whole process group. Returns false if no process received it. Signal 0 only tests whether the
   * group still has a process.
   */
  #signal(signal: NodeJS.Signals | 0): boolean {
    try {
      return process.kill(-this.#id, signal);
    } catch {
      return false;
    }
  }
}

/**
 * Whether this process ignores SIGHUP, as it does under nohup. If so, kvraft must not forward SIGHUP to its child, because
 * the signal would kill the child: a process that Bun starts does not inherit the setting to ignore SIGHUP.
 */
function ignoresHangUp(): boolean {
  try {
    // `SigIgn` is the hexadecimal bit mask of ignored signals. SIGHUP is its lowest bit, so test for an odd last digit.
    return /^SigIgn:\s*\w*[13579bdf]$/m.test(readFileSync("/proc/self/status", "utf8"));
  } catch {
    return false;
  }
}

/** A handler that disables Ctrl-Z. A suspended kvraft would stop renewing the lock while its child process keeps running. */
function ignoreSuspension(): void {}

/**
 * Starts a watchdog shell that kills the child's process group if kvraft dies, even by kill -9. The shell reads the group
 * id from a pipe, and kills the group when the pipe closes. Returns undefined if /bin/sh cannot be started.
 */
function startGuard(): Bun.Subprocess<"pipe", "ignore", "ignore"> | undefined {
  const script = 'read group || exit; read end; kill -s KILL -- "-$group"';
  try {
    return Bun.spawn(["/bin/sh", "-c", script], {
      stdin: "pipe",
      stdout: "ignore",
      stderr: "ignore",
      detached: true,
    });
  } catch {
    return undefined;
  }
}
