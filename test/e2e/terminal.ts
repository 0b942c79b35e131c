import { binary, cleanEnvironment, codeOf } from "../support/processes/binary.ts";
import { track } from "../support/processes/processes.ts";
import { until } from "../support/wait.ts";

/** The binary at a pseudo-terminal. The test presses keys and reads the screen. */
export class Terminal {
  #shown = "";
  #seen = 0;
  readonly #child;

  constructor(args: readonly string[], cwd: string, env: Readonly<Record<string, string>> = {}) {
    this.#child = track(
      Bun.spawn([binary, ...args], {
        cwd,
        env: cleanEnvironment({ TERM: "xterm", ...env }),
        terminal: {
          cols: 120,
          rows: 40,
          data: (_, data) => {
            this.#shown += Buffer.from(data).toString();
          },
        },
      }),
    );
  }

  /** Everything that the terminal has shown so far. */
  get shown(): string {
    return this.#shown;
  }

  get pid(): number {
    return this.#child.pid;
  }

  /** The signal that has ended the program, or null. */
  get signal(): string | null {
    return this.#child.signalCode;
  }

  /** The terminal's flags for echo and line editing (`c_lflag` of termios). */
  get modes(): number {
    return this.#child.terminal!.localFlags;
  }

  set modes(flags: number) {
    this.#child.terminal!.localFlags = flags;
  }

  /** Resolves with the modes that the program leaves behind. */
  async modesAtExit(): Promise<number> {
    await this.#child.exited;
    return this.modes;
  }

  press(keys: string): void {
    this.#child.terminal!.write(keys);
  }

  kill(signal: NodeJS.Signals): void {
    this.#child.kill(signal);
  }

  /** Closes the terminal, like a window that is closed. */
  hangUp(): void {
    this.#child.terminal!.close();
  }

  /** Waits until the terminal shows this text, after the text of the last call. */
  async see(text: string, timeoutMs = 15_000): Promise<void> {
    this.#seen = await until(
      JSON.stringify(text),
      () => {
        const at = this.#shown.indexOf(text, this.#seen);
        return at !== -1 && at + text.length;
      },
      timeoutMs,
      () => JSON.stringify(this.#shown.slice(this.#seen)),
    );
  }

  async ended(): Promise<number> {
    await this.#child.exited;
    this.#child.terminal!.close();
    return codeOf(this.#child);
  }
}
