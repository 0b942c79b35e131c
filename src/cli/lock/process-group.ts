import { readFileSync } from "node:fs";

/** The terminal sends no signals to another session, so kvraft passes these on. */
const passedSignals = ["SIGINT", "SIGTERM", "SIGHUP", "SIGQUIT", "SIGUSR2", "SIGWINCH"] as const;
/** While the processes stop, kvraft looks this often, in ms, whether one is left. */
const lookEveryMs = 10;

/**
 * A command and all processes that it starts. They have their own session and process group, so that one signal reaches
 * all of them. They use the stdin, stdout and stderr of kvraft.
 */
export class ProcessGroup {
  /** Resolves with the exit status of the command. After a signal it is 128 and the signal's number, as in a shell. */
  readonly exited: Promise<number>;
  readonly #id: number;
  readonly #guard = startGuard();
  readonly #pass = (signal: NodeJS.Signals) => void this.#signal(signal);

  /** Starts the command without a shell. Throws the error of the system when it cannot start. */
  constructor(command: readonly string[], variables: Readonly<Record<string, string>>) {
    for (const signal of passedSignals)
      if (signal !== "SIGHUP" || !ignoresHangUp()) process.on(signal, this.#pass);
    process.on("SIGTSTP", ignoreSuspension);
    try {
      const child = Bun.spawn([...command], {
        stdio: ["inherit", "inherit", "inherit"],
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

  /** Sends SIGTERM to all processes, and SIGKILL to those that still run after `graceMs`. */
  async stop(graceMs: number): Promise<void> {
    const deadlineMs = performance.now() + graceMs;
    this.#signal("SIGTERM");
    while (this.#signal(0) && performance.now() + lookEveryMs < deadlineMs) await Bun.sleep(lookEveryMs);
    this.#signal("SIGKILL");
    await this.exited;
  }

  /** Call this after the command has ended. Processes that it has left in the background go on. */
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
      // Somebody has killed the guard. The command runs without it.
    }
  }

  /** Returns false when no process got the signal. */
  #signal(signal: NodeJS.Signals | 0): boolean {
    try {
      return process.kill(-this.#id, signal);
    } catch {
      return false;
    }
  }
}

/** Whether kvraft runs under nohup. Bun starts a command without ignored signals, so SIGHUP would end the command. */
function ignoresHangUp(): boolean {
  try {
    // SIGHUP is the lowest bit of this hexadecimal number.
    return /^SigIgn:\s*\w*[13579bdf]$/m.test(readFileSync("/proc/self/status", "utf8"));
  } catch {
    return false;
  }
}

/** Ctrl-Z would suspend only kvraft. The command would go on, and nobody would renew its lock. */
function ignoreSuspension(): void {}

/**
 * Starts a shell that kills the process group when kvraft dies, for example by kill -9. The shell reads the id of the
 * group from a pipe, and then waits for the end of that pipe. Returns undefined on a system without a shell.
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
