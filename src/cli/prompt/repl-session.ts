import { checkWords } from "../../client/request-size.ts";
import { type Bytes, fromUtf8 } from "../../lib/bytes.ts";
import { KvraftError } from "../../lib/error.ts";
import { findTopic, flagsIn, globalFlags, parseCommandLine, UsageError } from "../args.ts";
import { escapeBytes } from "../argument-bytes.ts";
import type {
  Call,
  Client,
  Command,
  CommandGroup,
  Context,
  Flag,
  FlagMap,
  Input,
  Output,
  Settings,
} from "../context.ts";
import {
  exitStatus,
  failedOutcomeOf,
  Interruption,
  type InterruptStatus,
  reportedCodeOf,
} from "../exit-status.ts";
import { chunksOf } from "../input.ts";
import { helpCommand, promptHelp, promptOverview } from "../manual/help.ts";
import { stderrFor, tellError } from "../output/messages.ts";
import { type Split, splitWords } from "../output/quoting.ts";
import { wrapWords } from "../output/wrap.ts";
import type { Target } from "../target.ts";
import { txnCommand } from "../transaction/txn.ts";
import { replacedProblem } from "./cluster-label.ts";
import { OpenQuote } from "./open-quote.ts";
import { OpenTransaction } from "./open-transaction.ts";
import { withShortLines } from "./short-lines.ts";

/** The terminal of the interactive prompt. `ask` lets a command ask a question, for example to confirm a deletion. */
export interface PromptTerminal extends Pick<Context, "ask"> {
  /** Adds a complete line to the history. */
  remember(line: string): void;
}

const lineHelp = [
  'Write quotes around a key or a value with spaces or with several lines: put greeting "hello, world".',
  String.raw`Double quotes understand \n \t \r \" \\ and \xhh (a byte). Single quotes keep everything as it is.`,
  'JSON on one line needs no quotes around it: put user {"name": "Anna"}.',
  "Each line takes -o json, --hex, --base64, --text (no digits), and --full (do not shorten long lines).",
  "Tab completes, Ctrl-R searches the history, and Ctrl-C ends the running command.",
].flatMap((line) => wrapWords(line, "", "  "));

/**
 * The definition of the command `exit`, used only by the argument parser and the help. `ReplSession` executes `exit`
 * directly.
 */
const exitCommand: Command = {
  name: "exit",
  aliases: ["quit"],
  foreignNames: ["\\q"],
  summary: "Leave the REPL, like Ctrl-D",
  usage: "",
  argumentsMin: 0,
  argumentsMax: 0,
  flags: [],
  examples: [],
  run: async () => exitStatus.done,
};

const clearCommand: Command = {
  ...exitCommand,
  name: "clear",
  aliases: [],
  foreignNames: [],
  summary: "Clear the screen",
  run: async ({ stdout }) => {
    if (stdout.isTerminal) stdout.write("\x1b[H\x1b[2J");
    return exitStatus.done;
  },
};

/** The global flags allowed at the prompt. Connection flags such as --endpoints are excluded: the client already exists. */
const promptFlags = [
  ...globalFlags.filter(({ name }) => ["output", "json", "hex", "base64", "help"].includes(name)),
  { name: "text", summary: "read and print keys and values as they are, also in repl --hex" },
  { name: "full", summary: "do not shorten long lines" },
] as const satisfies readonly Flag[];
type PromptFlagName = (typeof promptFlags)[number]["name"];

/**
 * Runs the input lines of `repl` and `dev`, one at a time. Each line is a command without the word `kvraft`, such as
 * `get a`. Confirmations such as "OK" are printed only at a terminal, not for a piped script.
 */
export class ReplSession {
  /** The commands that are available at the prompt. */
  readonly commands: readonly Command[];
  /** All commands that the parser recognizes, including those that cannot run at the prompt (`isShellOnly`). */
  readonly #known: readonly Command[];
  readonly #groups: readonly CommandGroup[];
  readonly #context: Context;
  readonly #target: Target;
  readonly #settings: Settings;
  readonly #isForPeople: boolean;
  #client: Client;
  /** The flags on the most recently entered line. They override `#settings` for that command. */
  #flags: FlagMap<PromptFlagName | "raw" | "all", string | undefined> = new Map();
  /** The `txn` ... `end` block that is being entered. Undefined outside a block. */
  #transaction: OpenTransaction | undefined;
  #quote: OpenQuote | undefined;
  #lineCount = 0;
  /** The number of the line on which the latest words began. A quote may have several lines. */
  #wordsLine = 0;
  #commandLine = 0;
  #commandName = "";
  #isStopped = false;
  /** The running command's own handler for Ctrl-C, if it has one. */
  #interrupt: ((status: InterruptStatus) => void) | undefined;

  constructor(
    context: Context,
    client: Client,
    target: Target,
    settings: Settings,
    isForPeople: boolean,
    groups: readonly CommandGroup[],
  ) {
    this.#context = context;
    this.#client = client;
    this.#target = target;
    this.#settings = settings;
    this.#isForPeople = isForPeople;
    this.#groups = groups;
    this.#known = [...groups.flatMap(({ commands }) => commands), clearCommand, exitCommand];
    this.commands = this.#known.filter(({ isShellOnly }) => !isShellOnly);
  }

  get client(): Client {
    return this.#client;
  }

  /** Whether the next line continues a quote or a transaction. */
  get isUnfinished(): boolean {
    return this.#transaction !== undefined || this.#quote !== undefined;
  }

  /** The number of the line on which the latest command began, or an open quote. */
  get line(): number {
    return this.#quote === undefined ? this.#commandLine : this.#wordsLine;
  }

  /** The name of the latest command that has run. */
  get commandName(): string {
    return this.#commandName;
  }

  /** Forgets the lines of an unfinished quote or transaction. */
  dropUnfinished(): void {
    this.#transaction = undefined;
    this.#quote = undefined;
  }

  /**
   * Interrupts the running command by calling its Ctrl-C handler. If it has none, closes the client so that the command's
   * requests fail at once. Later commands get a new client.
   */
  stopCommand(): void {
    this.#isStopped = true;
    if (this.#interrupt !== undefined) return this.#interrupt(exitStatus.interrupted);
    const old = this.#client;
    this.#client = old.duplicate();
    void old.close();
  }

  /**
   * Runs one line. Returns the exit status of the command, or "leave" after `exit`. Throws a KvraftError (USAGE) when the
   * line cannot be understood. `terminal` is undefined for a script.
   */
  async run(entered: Bytes, terminal?: PromptTerminal): Promise<number | "leave"> {
    this.#lineCount++;
    if (this.#quote === undefined) this.#wordsLine = this.#lineCount;
    if (!this.isUnfinished) this.#commandLine = this.#lineCount;
    const line = this.#quote === undefined ? entered : this.#quote.add(entered);
    if (line === undefined) return exitStatus.done;
    const split = splitWords(line);
    this.#quote =
      split.ok || split.openQuote === undefined ? undefined : new OpenQuote(split.openQuote, line);
    if (this.#quote !== undefined) return exitStatus.done;
    terminal?.remember(fromUtf8(line));
    if (this.#transaction !== undefined)
      return this.#continueTransaction(line, split.ok ? split.words : [], terminal);
    const typed = wordsOf(split);
    const words = this.#literalWords(line, typed) ?? typed;
    this.#flags = flagsIn(words, this.#known);
    if (!split.ok) throw new KvraftError("USAGE", `Cannot read the line: ${split.problem}`);
    return words.length === 0 ? exitStatus.done : withoutProgramName(() => this.#runWords(words, terminal));
  }

  /** Prints the error of the most recent command, in the output format (plain or JSON) that the command used. */
  tell(error: unknown): void {
    const context = { stderr: stderrFor(this.#format, this.#context.stderr) };
    if (reportedCodeOf(error) !== "Closed") return tellError(context, error);
    const warning =
      failedOutcomeOf(error) === "unknown" ? "; the command may have taken effect, or still may" : "";
    tellError(context, new Interruption(exitStatus.interrupted), warning);
  }

  /** Throws a KvraftError if a quote or a transaction is still open. Call this after the last line of a script. */
  finish(): void {
    if (this.#quote !== undefined) throw this.#quote.error;
    if (this.#transaction !== undefined)
      throw new KvraftError("USAGE", "Cannot run the transaction: found the end of the input, wanted end");
  }

  /**
   * Reads `put KEY VALUE`, `get KEY` and `delete KEY` without flags and comments, if the line makes no sense with them.
   * Examples: `put flag -x`, `put # 1`. Returns undefined for every other line.
   */
  #literalWords(line: Bytes, typed: readonly string[]): string[] | undefined {
    const wanted = literalCounts.get(typed[0] ?? "");
    if (wanted === undefined || this.#isComplete(typed, wanted)) return undefined;
    const [name = "", ...rest] = wordsOf(splitWords(line, false));
    return rest.length === wanted ? [name, "--", ...rest] : undefined;
  }

  /** Whether the words are a valid command with `count` keys and values, or with a flag in the place of one. */
  #isComplete(words: readonly string[], count: number): boolean {
    try {
      const parsed = parseCommandLine(words, this.#known, promptFlags);
      if (parsed.kind !== "call") return true;
      const { positionals, flags } = parsed.call;
      return positionals.length >= count || flags.size > 0;
    } catch (error) {
      if (error instanceof UsageError) return false;
      throw error;
    }
  }

  get #format(): Settings["format"] {
    return (this.#flags.get("output") ?? this.#settings.format) === "json" ? "json" : "plain";
  }

  async #runWords(words: readonly string[], terminal: PromptTerminal | undefined): Promise<number | "leave"> {
    if (words[0] === "kvraft")
      throw new KvraftError("USAGE", 'In the REPL, write the command without "kvraft"');
    const parsed = parseCommandLine(words, this.#known, promptFlags);
    if (parsed.kind === "help" && parsed.topic !== undefined) return this.#help(parsed.topic);
    if (parsed.kind !== "call") return this.#help(undefined);
    const { command } = parsed;
    const hasEncoding = (["hex", "base64", "text"] as const).some((name) => this.#flags.has(name));
    const { encoding } = hasEncoding ? parsed.call.settings : this.#settings;
    const call = { ...parsed.call, settings: { ...this.#settings, format: this.#format, encoding } };
    if (command.isShellOnly)
      throw new KvraftError(
        "USAGE",
        `Cannot run ${command.name} in the REPL; run kvraft ${command.name} in a shell`,
      );
    if (command === exitCommand) return "leave";
    if (command === helpCommand)
      return this.#help(call.positionals.length === 0 ? undefined : findTopic(call.positionals, this.#known));
    if (command === txnCommand && call.positionals.length === 0) {
      this.#transaction = new OpenTransaction(call);
      return exitStatus.done;
    }
    return this.#runCommand(command, call, terminal, noInput);
  }

  async #continueTransaction(
    line: Bytes,
    words: readonly Bytes[],
    terminal: PromptTerminal | undefined,
  ): Promise<number> {
    const transaction = this.#transaction!;
    try {
      transaction.add(line, words, terminal === undefined ? this.#wordsLine : undefined);
    } finally {
      if (transaction.isComplete) this.#transaction = undefined;
    }
    if (!transaction.isComplete) return exitStatus.done;
    const input: Input = { isTerminal: false, hasContent: true, chunks: () => chunksOf(transaction.text) };
    return withoutProgramName(() => this.#runCommand(txnCommand, transaction.call, terminal, input));
  }

  async #runCommand(
    command: Command,
    call: Call,
    terminal: PromptTerminal | undefined,
    input: Input,
  ): Promise<number> {
    this.#isStopped = false;
    this.#commandName = command.name;
    const context: Context = {
      ...this.#context,
      prompt: {
        isForPeople: this.#isForPeople,
        client: this.#client,
        target: this.#target,
      },
      stdin: { ...input, isTerminal: terminal !== undefined },
      stdout: this.#stdout(),
      stderr: stderrFor(this.#format, this.#context.stderr),
      ask: (question) => terminal!.ask(question),
      onInterrupt: (stop) => {
        if (terminal === undefined) return this.#context.onInterrupt(stop);
        this.#interrupt = stop;
        return () => {
          this.#interrupt = undefined;
        };
      },
    };
    try {
      return await command.run(context, call, this.#groups);
    } catch (error) {
      if (failedOutcomeOf(error) === "not-done" && this.#client.isClusterReplaced())
        (error as Error).message = `Cannot run ${command.name}, and nothing was changed: ${replacedProblem}`;
      throw error;
    }
  }

  #stdout(): Output {
    const { stdout } = this.#context;
    const isShort =
      this.#isForPeople && stdout.isTerminal && !this.#flags.has("full") && !this.#flags.has("raw");
    const output = isShort ? withShortLines(stdout) : stdout;
    return { ...output, send: (data) => (this.#isStopped ? Promise.resolve(false) : output.send(data)) };
  }

  #help(topic: Command | readonly Command[] | undefined): number {
    const { stdout } = this.#context;
    if (topic !== undefined) stdout.write(promptHelp(topic));
    else if (this.#flags.has("all")) stdout.write(`${promptHelp(this.commands)}${lineHelp.join("\n")}\n`);
    else stdout.write(promptOverview());
    return exitStatus.done;
  }
}

/** The commands whose keys and values may look like flags or comments, with the number of these. */
const literalCounts: ReadonlyMap<string, number> = new Map([
  ["put", 2],
  ["set", 2],
  ["get", 1],
  ["delete", 1],
  ["del", 1],
  ["rm", 1],
]);

/** Returns the words of a line, with the command in lower case. Throws if they are too long for a request. */
function wordsOf(split: Split): string[] {
  if (split.ok) checkWords(split.words);
  const words = split.ok ? split.words.map(escapeBytes) : [];
  return words.map((word, at) => (at === 0 ? word.toLowerCase() : word));
}

/** The stdin for commands run at the prompt. Reading it throws, because the real stdin carries the next commands. */
const noInput: Input = {
  isTerminal: false,
  hasContent: false,
  chunks: () => {
    throw new KvraftError("USAGE", "Cannot read from stdin in the REPL; give the name of a file");
  },
};

/** Calls `run`, and rewrites a UsageError for the prompt: "Usage: kvraft get ..." becomes "Usage: get ...". */
async function withoutProgramName<T>(run: () => Promise<T>): Promise<T> {
  try {
    return await run();
  } catch (error) {
    if (!(error instanceof UsageError)) throw error;
    const { problem, usage } = error;
    const isQuestion = problem.endsWith("?");
    const hint = usage !== undefined ? `\nUsage: ${usage}` : isQuestion ? "" : "; help lists the commands";
    throw new KvraftError("USAGE", problem + hint);
  }
}
