import { createInterface, type Interface, type Key } from "node:readline";
import { toUtf8 } from "../../lib/bytes.ts";
import { KvraftError } from "../../lib/error.ts";
import type { Context } from "../context.ts";
import { describeError, exitStatus, exitStatusOf } from "../exit-status.ts";
import { labelOf, labelOfError, refusedText, replacedLabel } from "./cluster-label.ts";
import { type Completion, complete } from "./completion.ts";
import { historyLinesMax, historyPath, PromptHistory } from "./history-file.ts";
import { HistorySearch } from "./history-search.ts";
import type { ReplSession } from "./repl-session.ts";

/** The prompt text for continuation lines: inside an open quote, or between `txn` and `end`. */
const continuationText = ".. ";
/** The prompt shows the current leader. It refreshes this information at this interval, in ms, and after each command. */
const lookEveryMs = 2000;

type Readline = Interface & { readonly history: string[] };

/**
 * Returns the error for a typed line that contains U+FFFD. The runtime substitutes this character for invalid UTF-8, so
 * the original bytes are lost.
 */
function notText(): KvraftError {
  const text = String.raw`Cannot read the line: it has bytes that are not valid UTF-8; write each byte as "\xhh"`;
  return new KvraftError("USAGE", `${text}, and the character U+FFFD as "\\xef\\xbf\\xbd"`);
}

/** Runs the prompt at a terminal until `exit` or Ctrl-D, and returns the exit status. An error does not end the prompt. */
export function runPrompt(context: Context, session: ReplSession): Promise<number> {
  return new Promise((resolve) => void new Prompt(context, session, resolve).start());
}

class Prompt {
  readonly #context: Context;
  readonly #session: ReplSession;
  readonly #leave: (status: number) => void;
  readonly #history: PromptHistory;
  #readline: Readline;
  #search: HistorySearch | undefined;
  /**
   * The prompt's text before `>>`. It names a reachable server and the leader. Empty until the first status request ends.
   */
  #label = "";
  /** The servers' setting `keySeparators`, for Tab completion. Undefined until a server has reported it. */
  #keySeparators: string | undefined;
  #isLooking = false;
  /**
   * Polls the cluster's status to update the prompt's text. Does not poll after a refused login: each poll would send the
   * wrong password again, fill the audit log, and make the servers throttle the user.
   */
  readonly #lookTimer = setInterval(
    () => this.#label === refusedText || void this.#lookAtCluster(),
    lookEveryMs,
  );
  /** Lines that were entered or pasted while another line is running. */
  readonly #waiting: string[] = [];
  /** The callback for the user's answer to a pending question, such as "Delete 5 keys?". Undefined when none is pending. */
  #answer: ((answer: string) => void) | undefined;
  #isRunning = false;
  #isInputOver = false;
  #hasLeft = false;

  constructor(context: Context, session: ReplSession, leave: (status: number) => void) {
    this.#context = context;
    this.#session = session;
    this.#leave = leave;
    this.#history = new PromptHistory(historyPath(context), (text) =>
      context.stderr.write(`kvraft: ${text}\n`),
    );
    // When the terminal closes, readline emits a half-typed line as if Enter had been pressed. That line must not run. So
    // register this listener before readline's own: then `#isInputOver` is already set when the line arrives.
    process.stdin.once("end", () => {
      this.#isInputOver = true;
    });
    this.#readline = this.#open(this.#history.load());
  }

  async start(): Promise<void> {
    await this.#lookAtCluster();
    if (this.#label === "" && this.#isIdle) this.#prompt();
  }

  get #isIdle(): boolean {
    return !this.#isRunning && !this.#hasLeft;
  }

  /** Asks the servers for their state, and draws the prompt again if the state has changed. No command waits for this. */
  async #lookAtCluster(): Promise<void> {
    if (this.#isLooking || !this.#isIdle) return;
    this.#isLooking = true;
    const label = await this.#session.client.status().then((nodes) => {
      this.#keySeparators = nodes.find((node) => node.keySeparators)?.keySeparators ?? this.#keySeparators;
      return this.#session.client.isClusterReplaced() ? replacedLabel : labelOf(nodes);
    }, labelOfError);
    this.#isLooking = false;
    if (label === undefined || label.text === this.#label || !this.#isIdle) return;
    if (label.warning !== undefined)
      this.#context.stderr.write(`${this.#label === "" ? "" : "\n"}kvraft: warning: ${label.warning}\n`);
    this.#label = label.text;
    this.#prompt();
  }

  /** Creates the readline interface, with history and Tab completion, and installs its event handlers. */
  #open(history: string[]): Readline {
    const readline = createInterface({
      input: process.stdin,
      // If stdout is redirected, write the prompt to stderr, so that the redirected output contains only results.
      output: this.#context.stdout.isTerminal ? process.stdout : process.stderr,
      terminal: true,
      prompt: "",
      history,
      historySize: historyLinesMax,
      completer: (line: string, answer: (error: null, completion: Completion) => void) => {
        const { client, commands } = this.#session;
        void complete(line, client, commands, this.#keySeparators).then((completion) =>
          answer(null, completion),
        );
      },
    }) as Readline;
    this.#filterKeys(readline);
    readline.on("line", (line) => {
      if (this.#isInputOver) return;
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
        this.#readline = this.#open(readline.history);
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

  /**
   * Makes each keystroke go to `#takeKey` before readline sees it. Readline has no such hook, so this method wraps
   * readline's "keypress" listener.
   */
  #filterKeys(readline: Readline): void {
    type Listener = (text: string | undefined, key: Key) => void;
    const edit = process.stdin.listeners("keypress").at(-1) as Listener;
    const filter: Listener = (text, key) => this.#takeKey(text, key) || edit(text, key);
    process.stdin.on("keypress", filter).off("keypress", edit);
    readline.once("close", () => process.stdin.off("keypress", filter));
  }

  /** Handles a keystroke if it belongs to the history search (Ctrl-R). Returns false to leave it to readline. */
  #takeKey(text: string | undefined, key: Key): boolean {
    const search = this.#search;
    if (search === undefined) {
      if (!key.ctrl || key.name !== "r" || this.#isRunning) return false;
      this.#search = new HistorySearch(this.#readline.history, this.#readline.line);
      this.#clearLine();
    } else if (!search.press(text, key)) {
      const isCancelled = key.ctrl === true && (key.name === "c" || key.name === "g");
      this.#search = undefined;
      this.#prompt();
      this.#readline.write(isCancelled ? search.typed : search.line);
      return isCancelled;
    }
    this.#prompt();
    return true;
  }

  async #runWaiting(): Promise<void> {
    this.#isRunning = true;
    for (let line = this.#waiting.shift(); line !== undefined; line = this.#waiting.shift()) {
      if ((await this.#runLine(line)) === "leave") return this.#end(exitStatus.done);
    }
    this.#isRunning = false;
    if (this.#isInputOver) this.#end(exitStatus.done);
    else this.#prompt();
    void this.#lookAtCluster();
  }

  #prompt(): void {
    const usual = this.#session.isUnfinished ? continuationText : `${this.#label} >> `.trimStart();
    this.#readline.setPrompt(this.#search?.prompt ?? usual);
    this.#readline.prompt(true);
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
      return await this.#session.run(toUtf8(line), {
        ask: (question) => this.#ask(question),
        remember: (whole) => this.#history.add(whole),
      });
    } catch (error) {
      if (!this.#hasLeft) this.#session.tell(error);
      return this.#hasLeft ? "leave" : exitStatusOf(error);
    }
  }

  /**
   * Handles Ctrl-C. While the user types, discards the line and any unfinished `txn` block. While a command runs, stops
   * the command, and discards the lines that wait behind it.
   */
  #interrupt(): void {
    if (this.#answer !== undefined) {
      this.#clearLine();
      this.#readline.write("\n");
      return;
    }
    if (this.#isRunning) {
      this.#waiting.length = 0;
      return this.#session.stopCommand();
    }
    if (this.#readline.line === "") this.#context.stderr.write("\n(exit or Ctrl-D leaves)\n");
    this.#clearLine();
    this.#session.dropUnfinished();
    this.#prompt();
  }

  #fail(error: unknown): void {
    this.#context.stderr.write(`${describeError(error)}\n`);
    this.#end(exitStatus.fault);
  }

  #end(status: number): void {
    if (this.#hasLeft) return;
    this.#hasLeft = true;
    clearInterval(this.#lookTimer);
    this.#readline.close();
    this.#leave(status);
  }
}
