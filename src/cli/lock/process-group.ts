import { ignoresSignal } from "../../env/process-usage.ts";
import { ProcessTree } from "../process-tree.ts";

/** The signals that kvraft forwards to the child process. The child is detached, so it gets none from the terminal. */
const passedSignals = ["SIGINT", "SIGTERM", "SIGHUP", "SIGQUIT", "SIGUSR2", "SIGWINCH"] as const;

/**
 * The child process of `kvraft lock` or `elect`, and its descendants. They run in their own Unix session and process
 * group, get kvraft's signals, and do not outlive kvraft. They inherit kvraft's stdout, stderr and other open files.
 */
export class ProcessGroup {
  /** Resolves with the child's exit status. If a signal killed it, that is 128 plus the signal's number, as in a shell. */
  readonly exited: Promise<number>;
  readonly #tree: ProcessTree;
  readonly #guard = startGuard();
  #wasAskedToEnd = false;
  readonly #pass = (signal: NodeJS.Signals) => {
    if (signal === "SIGWINCH" || signal === "SIGUSR2") return void this.#tree.signalGroup(signal);
    this.#wasAskedToEnd = true;
    this.#tree.signalAll(signal);
  };

  /** Starts the command without a shell. Throws the error of the system when it cannot start. */
  constructor(
    command: readonly string[],
    variables: Readonly<Record<string, string>>,
    stdin: "inherit" | "ignore",
  ) {
    // Under nohup, a forwarded SIGHUP would kill the child: a process that Bun starts ignores no signal.
    for (const signal of passedSignals)
      if (signal !== "SIGHUP" || !ignoresSignal(signal)) process.on(signal, this.#pass);
    process.on("SIGTSTP", ignoreSuspension);
    try {
      this.#tree = new ProcessTree(command, variables, stdin, "own");
      const { child, mark = "" } = this.#tree;
      void this.#tellGuard(`${child.pid} ${mark}\n`);
      this.exited = child.exited;
    } catch (error) {
      this.close();
      throw error;
    }
  }

  /** Whether a signal has asked the child to end, or has killed it. If not, a child that has exited did so by itself. */
  get wasSignalled(): boolean {
    return this.#wasAskedToEnd || this.#tree.child.signalCode !== null;
  }

  interrupt(): void {
    this.#pass("SIGINT");
  }

  /** See `ProcessTree.stop`. */
  stop(graceMs: number): Promise<void> {
    return this.#tree.stop(graceMs);
  }

  /**
   * Removes the signal handlers and stops the watchdog shell (see `startGuard`). Call this after the child exits. Without
   * `stop`, background processes that the child started keep running.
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
}

/** A handler that disables Ctrl-Z. A suspended kvraft would stop renewing the lock while its child process keeps running. */
function ignoreSuspension(): void {}

/**
 * Starts a watchdog shell that kills the child's processes if kvraft dies, even by kill -9. The shell reads the child's id
 * and `ProcessTree.mark` from a pipe. When the pipe closes, it kills the process group, and then the processes that have
 * the mark or the session, in several rounds because they may fork meanwhile. Returns undefined if /bin/sh cannot start.
 */
function startGuard(): Bun.Subprocess<"pipe", "ignore", "ignore"> | undefined {
  const script = `
    trap '' INT TERM HUP QUIT
    read group mark || exit
    read end
    kill -s KILL -- "-$group"
    [ -n "$mark" ] && cd /proc || exit
    for round in 1 2 3 4 5; do
      files=$(grep -lsF "$mark=" [0-9]*/environ; grep -lsE "[)] [^Z] [0-9]+ [0-9]+ $group [^)]*$" [0-9]*/stat)
      [ -n "$files" ] || exit
      for file in $files; do kill -s KILL "\${file%/*}"; done
    done`;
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
