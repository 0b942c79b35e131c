import { createInterface, type Interface } from "node:readline";
import { toUtf8 } from "../../lib/bytes.ts";
import { KvraftError } from "../../lib/error.ts";
import type { Client, Context } from "../context.ts";
import { describeError, exitStatus, exitStatusOf } from "../exit-status.ts";
import { type Completion, complete } from "./completion.ts";
import { History, historyLinesMax, historyPath } from "./history-file.ts";
import type { ReplSession } from "./repl-session.ts";

const promptText = ">> ";
/** The continuation prompt, shown between `txn` and `end`. */
const transactionPromptText = ".. ";

/**
 * Returns the error for a typed line that contains U+FFFD. The runtime substitutes this character for invalid UTF-8, so
 * the original bytes are lost.
 */
function notText(): KvraftError {
  const text = String.raw`Cannot read the line: it has bytes that are not valid UTF-8; write each byte as "\xhh"`;
  return new KvraftError("USAGE", `${text}, and the character U+FFFD as "\\xef\\xbf\\xbd"`);
}

/** Runs the prompt at a terminal until `exit` or Ctrl-D, and returns the exit status. An error does not end the prompt. */
export function runPrompt(context: Context, session: ReplSession, client: Client): Promise<number> {
  return new Promise((resolve) => new Prompt(context, session, client, resolve).start());
}

class Prompt {
  readonly #context: Context;
  readonly #session: ReplSession;
  readonly #leave: (status: number) => void;
  readonly #history: History;
  readonly #client: Client;
  #readline: Interface;
  /** Lines that were entered or pasted while another line is running. */
  readonly #waiting: string[] = [];
  /** The callback for the user's answer to a pending question, such as "Delete 5 keys?". Undefined when none is pending. */
  #answer: ((answer: string) => void) | undefined;
  #isRunning = false;
  #isInputOver = false;
  #hasLeft = false;

  constructor(context: Context, session: ReplSession, client: Client, leave: (status: number) => void) {
    this.#context = context;
    this.#session = session;
    this.#leave = leave;
    this.#client = client;
    this.#history = new History(historyPath(context), (text) => context.stderr.write(`kvraft: ${text}\n`));
    // When the terminal closes, readline emits a half-typed line as if Enter had been pressed. To ignore that line, set
    // `#isInputOver` in a listener that is registered before readline's own.
    process.stdin.once("end", () => {
      this.#isInputOver = true;
    });
    this.#readline = this.#open(this.#history.load());
  }

  start(): void {
    this.#readline.prompt();
  }

  /** Creates the readline interface, with history and Tab completion, and installs its event handlers. */
  #open(history: string[]): Interface {
    const readline = createInterface({
      input: process.stdin,
      // If stdout is redirected, write the prompt to stderr, so that the redirected output contains only results.
      output: this.#context.stdout.isTerminal ? process.stdout : process.stderr,
      terminal: true,
      prompt: promptText,
      history,
      historySize: historyLinesMax,
      completer: (line: string, answer: (error: null, completion: Completion) => void) => {
        void complete(line, this.#client).then((completion) => answer(null, completion));
      },
    });
    readline.on("line", (line) => {
      if (this.#isInputOver) return;
      this.#history.add(line);
      this.#waiting.push(line);
      if (!this.#isRunning) this.#runWaiting().catch((error: unknown) => this.#fail(error));
    });
    // Ignore the error that readline emits when it tries to reset a closed terminal. The "close" handler below still runs.
    readline.on("error", () => {});
    readline.on("SIGINT", () => this.#interrupt());
    readline.on("close", () => {
      const answer = this.#answer;
      if (answer !== undefined && !this.#isInputOver) {
        // Ctrl-D during a question has closed readline. Treat it as an empty answer, and reopen readline to continue.
        this.#context.stderr.write("\n");
        this.#readline = this.#open((readline as Interface & { history: string[] }).history);
        return answer("");
      }
      this.#isInputOver = true;
      answer?.("");
      if (this.#isRunning || this.#hasLeft) return;
      // After Ctrl-D the cursor is still on the line of the prompt, and the next output must begin on a new line.
      this.#context.stderr.write("\n");
      this.#end(exitStatus.done);
    });
    return readline;
  }

  async #runWaiting(): Promise<void> {
    this.#isRunning = true;
    for (let line = this.#waiting.shift(); line !== undefined; line = this.#waiting.shift()) {
      if ((await this.#runLine(line)) === "leave") return this.#end(exitStatus.done);
    }
    this.#isRunning = false;
    if (this.#isInputOver) this.#end(exitStatus.done);
    else this.#prompt();
  }

  #prompt(): void {
    this.#readline.setPrompt(this.#session.isInTransaction ? transactionPromptText : promptText);
    this.#readline.prompt();
  }

  /** Asks a question while a command runs. Ctrl-C and Ctrl-D answer it with an empty line. */
  #ask(question: string): Promise<string> {
    return new Promise((resolve) => {
      this.#answer = (answer) => {
        this.#answer = undefined;
        resolve(answer);
      };
      this.#readline.question(question, this.#answer);
    });
  }

  #clearLine(): void {
    this.#readline.write(null, { ctrl: true, name: "e" });
    this.#readline.write(null, { ctrl: true, name: "u" });
  }

  async #runLine(line: string): Promise<number | "leave"> {
    try {
      if (line.includes("\ufffd")) throw notText();
      return await this.#session.run(toUtf8(line), { ask: (question) => this.#ask(question) });
    } catch (error) {
      if (!this.#hasLeft) this.#context.stderr.write(`${describeError(error)}\n`);
      return this.#hasLeft ? "leave" : exitStatusOf(error);
    }
  }

  /**
   * Handles Ctrl-C. While the user types, discards the line and any unfinished `txn` block. While a command runs, stops
   * the command, or exits the prompt if the command cannot be cancelled.
   */
  #interrupt(): void {
    if (this.#answer !== undefined) {
      this.#clearLine();
      this.#readline.write("\n");
      return;
    }
    if (this.#isRunning && this.#session.stopCommand()) return;
    if (this.#isRunning) {
      this.#context.stderr.write("kvraft: left before the answer came; the command may still take effect\n");
      this.#end(exitStatus.interrupted);
      return;
    }
    if (this.#readline.line === "") this.#context.stderr.write("\n(exit or Ctrl-D leaves)\n");
    this.#clearLine();
    this.#session.dropTransaction();
    this.#prompt();
  }

  #fail(error: unknown): void {
    this.#context.stderr.write(`${describeError(error)}\n`);
    this.#end(exitStatus.fault);
  }

  #end(status: number): void {
    if (this.#hasLeft) return;
    this.#hasLeft = true;
    this.#readline.close();
    this.#leave(status);
  }
}
