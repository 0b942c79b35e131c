import { readdirSync, readFileSync, readlinkSync } from "node:fs";
import { withCallersEnvironment, withCallersFileLimit } from "./inheritance.ts";
import { inheritedStdio } from "./inherited-files.ts";

/** While processes end, `stop` looks for them at this interval, in ms. */
const lookEveryMs = 10;

/** The fields of /proc/PID/stat that say where a process belongs (proc_pid_stat(5)). */
interface Process {
  readonly id: number;
  readonly parent: number;
  readonly group: number;
  readonly session: number;
  /** When it started, in clock ticks since the boot. This tells it from a later process with the same id. */
  readonly start: number;
}

/**
 * A child process and everything that it has started. A process group is not enough for that: `timeout`, `setsid` and
 * shells with job control leave it. So on Linux a process also counts if it is in the child's session, has `mark` in its
 * environment, or descends from a process that counts.
 */
export class ProcessTree {
  readonly child: Bun.Subprocess;
  /** The name of an environment variable that only this tree has. Undefined if this system does not list its processes. */
  readonly mark = listsProcesses() ? `_KVRAFT_TREE_${crypto.randomUUID().replaceAll("-", "")}` : undefined;
  readonly #hasSession: boolean;
  /** The processes that the last search has found. They still count when their parents have ended. */
  #known: Process[] = [];
  #gotSigterm = false;

  /** Starts the command without a shell. Throws the error of the system when it cannot start. */
  constructor(
    command: readonly string[],
    variables: Readonly<Record<string, string>>,
    stdin: "inherit" | "ignore" | Uint8Array,
    session: "own" | "shared",
  ) {
    this.#hasSession = session === "own";
    const program = withCallersEnvironment(command, { ...variables, ...(this.mark && { [this.mark]: "1" }) });
    this.child = withCallersFileLimit(() =>
      Bun.spawn({
        ...program,
        stdio: [stdin, "inherit", "inherit", ...inheritedStdio()],
        detached: this.#hasSession,
      }),
    );
  }

  /** Sends a signal to the child's process group, or to the child if it has no group of its own. False if nobody got it. */
  signalGroup(signal: NodeJS.Signals | 0): boolean {
    if (this.#hasSession) return send(-this.child.pid, signal);
    return this.#childRuns && send(this.child.pid, signal);
  }

  /** Sends a signal to each process of the tree, once. */
  signalAll(signal: NodeJS.Signals): void {
    // Search first: the signal ends parents, and with them the trace to their children.
    this.#search();
    this.#gotSigterm ||= signal === "SIGTERM";
    this.signalGroup(signal);
    for (const { id, group } of this.#known)
      if ((this.#hasSession ? group : id) !== this.child.pid) send(id, signal);
  }

  /**
   * Sends SIGTERM to all processes, and SIGKILL to those that still run after `graceMs`. Resolves when all have ended that
   * this user may signal. Calls may overlap; the earliest SIGKILL counts.
   */
  async stop(graceMs: number): Promise<void> {
    const deadlineMs = performance.now() + graceMs;
    // Many programs take a second SIGTERM as the order to skip their clean-up.
    if (!this.#gotSigterm) this.signalAll("SIGTERM");
    while (this.#runs() && performance.now() + lookEveryMs < deadlineMs) await Bun.sleep(lookEveryMs);
    this.signalAll("SIGKILL");
    // Without a list of processes, a zombie that nobody collects looks alive for ever. So do not wait there.
    while (this.mark !== undefined && this.#known.length > 0) {
      await Bun.sleep(lookEveryMs);
      this.signalAll("SIGKILL");
    }
    await this.child.exited;
  }

  get #childRuns(): boolean {
    return this.child.exitCode === null && this.child.signalCode === null;
  }

  #runs(): boolean {
    if (this.mark === undefined) return this.signalGroup(0);
    if (this.#known.some(({ id, start }) => processOf(id)?.start === start)) return true;
    this.#search();
    return this.#known.length > 0;
  }

  #search(): void {
    const { mark, child } = this;
    if (mark === undefined) return;
    const ownStart = processOf(process.pid)?.start ?? 0;
    const younger = readdirSync("/proc")
      .flatMap((name) => (/^\d+$/.test(name) && processOf(Number(name))) || [])
      .filter(({ start }) => start >= ownStart);
    const startById = new Map(this.#known.map(({ id, start }) => [id, start]));
    const found = new Set(
      younger.filter(
        ({ id, session, start }) =>
          (id === child.pid && this.#childRuns) ||
          (session === child.pid && this.#hasSession) ||
          startById.get(id) === start ||
          read(`/proc/${id}/environ`).includes(`${mark}=`),
      ),
    );
    const byParent = Map.groupBy(younger, ({ parent }) => parent);
    for (const { id } of found) for (const each of byParent.get(id) ?? []) found.add(each);
    this.#known = [...found].filter(({ id }) => send(id, 0));
  }
}

/** Whether /proc is that of Linux, and has the ids of this process's namespace. Other ids would hit other processes. */
function listsProcesses(): boolean {
  try {
    return process.platform === "linux" && readlinkSync("/proc/self") === `${process.pid}`;
  } catch {
    return false;
  }
}

/** Returns undefined if the process has ended, also if it is still a zombie. */
function processOf(id: number): Process | undefined {
  const stat = read(`/proc/${id}/stat`);
  // The name of the program comes before these fields, in parentheses, and may have any characters.
  const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
  const field = (number: number) => Number(fields[number - 3]);
  // A process whose first thread has ended looks like a zombie while its other threads work.
  const threads = field(20);
  if (stat === "" || (/^[ZX]$/.test(fields[0]!) && threads <= 1)) return undefined;
  return { id, parent: field(4), group: field(5), session: field(6), start: field(22) };
}

/** Returns "" for a file of a process that has ended, or that this user may not read. */
function read(path: string): string {
  try {
    return readFileSync(path, "latin1");
  } catch {
    return "";
  }
}

function send(id: number, signal: NodeJS.Signals | 0): boolean {
  try {
    return process.kill(id, signal);
  } catch {
    return false;
  }
}
