import { closeSync, existsSync, openSync, readFileSync } from "node:fs";
import { withFaults } from "../injection/faults.ts";
import { awaitExit, hangMs, until } from "../wait.ts";
import { binary, cleanEnvironment, codeOf } from "./binary.ts";
import { track } from "./processes.ts";

/** Runs `kvraft server` with one configuration, at most one process at a time. Its stderr is appended to a log file. */
export class ServerProcess {
  readonly configPath: string;
  readonly logPath: string;
  /** The binary that the next start runs: the one under test, or another build of it. */
  binary = binary;
  /** More environment variables for the next start. */
  environment: Readonly<Record<string, string>> = {};
  isPaused = false;
  readonly #wrapper: readonly string[];
  #child: ReturnType<typeof spawnServer> | undefined;

  /** `wrapper` is a command that runs the binary, such as `["sh", "-c", 'ulimit …; exec "$@"', "sh"]`. */
  constructor(configPath: string, logPath: string, wrapper: readonly string[] = []) {
    this.configPath = configPath;
    this.logPath = logPath;
    this.#wrapper = wrapper;
  }

  get isRunning(): boolean {
    return this.#child !== undefined && this.#child.exitCode === null && this.#child.signalCode === null;
  }

  /** The exit status of the server, or undefined while it runs. */
  get status(): number | undefined {
    return this.#child === undefined || this.isRunning ? undefined : codeOf(this.#child);
  }

  get pid(): number {
    return this.#child!.pid;
  }

  /** The log of all processes of this server. */
  get log(): string {
    return existsSync(this.logPath) ? readFileSync(this.logPath, "utf8") : "";
  }

  start(flags: readonly string[] = []): void {
    if (this.isRunning) throw new Error("the server runs already");
    const command = [...this.#wrapper, this.binary, "server", this.configPath, "--exit-with-stdin", ...flags];
    this.#child = spawnServer(command, this.logPath, this.environment);
  }

  signal(name: "SIGKILL" | "SIGTERM" | "SIGINT" | "SIGHUP" | "SIGSTOP" | "SIGCONT"): void {
    if (name === "SIGSTOP") this.isPaused = true;
    if (name === "SIGCONT" || name === "SIGKILL") this.isPaused = false;
    this.#child!.kill(name);
  }

  /** Waits until the server has ended, and returns its exit status. Sends no signal. */
  async ended(timeoutMs = hangMs): Promise<number> {
    const child = this.#child!;
    await until(
      `the end of ${this.configPath}`,
      () => !this.isRunning,
      timeoutMs,
      () => this.log,
    );
    await awaitExit(child);
    return codeOf(child);
  }

  async kill9(): Promise<void> {
    if (!this.isRunning) return;
    this.signal("SIGKILL");
    await awaitExit(this.#child!);
  }

  /** Sends SIGTERM, and returns the exit status. */
  stop(): Promise<number> {
    this.signal("SIGTERM");
    return this.ended();
  }
}

/** The stdin of the server is a pipe from this process. So the server also stops when the tests are killed. */
function spawnServer(
  command: readonly string[],
  logPath: string,
  environment: Readonly<Record<string, string>>,
) {
  const log = openSync(logPath, "a");
  try {
    return track(
      Bun.spawn(withFaults([...command], environment), {
        stdin: "pipe",
        stdout: log,
        stderr: log,
        env: cleanEnvironment(environment),
      }),
    );
  } finally {
    closeSync(log);
  }
}
