import { type Bytes, concatBytes, fromUtf8 } from "../../lib/bytes.ts";
import { KvraftError } from "../../lib/error.ts";
import { findTopic, globalFlags, parseCommandLine, UsageError } from "../args.ts";
import { escapeBytes } from "../argument-bytes.ts";
import { clientCommands } from "../client-commands.ts";
import type { Call, Client, Command, Context, Input, Settings } from "../context.ts";
import type { InterruptStatus } from "../exit-status.ts";
import { exitStatus } from "../exit-status.ts";
import { promptHelp } from "../help.ts";
import { txnCommand } from "../transaction/txn.ts";
import { splitWords } from "./quoting.ts";

/** What a prompt at a terminal offers to the commands that it runs. */
export interface PromptTerminal {
  ask(question: string): Promise<string>;
}

const quotingHelp = [
  'Write quotes around a key or a value with spaces: put greeting "hello, world".',
  String.raw`Double quotes understand \n \t \r \" \\ and \xhh (a byte). Single quotes keep everything as it is.`,
  "",
].join("\n");

const exitCommand = promptCommand("exit", "", "Leave the prompt, like Ctrl-D", ["quit"]);
const helpCommand = promptCommand("help", "[command]", "Show all commands, or explain one", []);

/** All commands of the prompt. */
export const promptCommands: readonly Command[] = [...clientCommands, helpCommand, exitCommand];

/** The flags that every command of the prompt takes. The prompt was already opened for certain servers. */
const promptFlags = globalFlags.filter(({ name }) => ["output", "hex", "base64", "help"].includes(name));

/** A command that `ReplSession` runs itself. */
function promptCommand(name: string, usage: string, summary: string, aliases: readonly string[]): Command {
  const argumentsMax = usage === "" ? 0 : 2;
  const run = () => Promise.resolve(exitStatus.done);
  return { name, aliases, usage, summary, argumentsMin: 0, argumentsMax, flags: [], examples: [], run };
}

/**
 * Runs the lines of the prompt, one at a time. They are the command lines of the shell without `kvraft`. A person gets an
 * answer to each line. For a script, stdout has only results, such as values, and all notes go to stderr.
 */
export class ReplSession {
  readonly #context: Context;
  readonly #client: Client;
  readonly #settings: Settings;
  readonly #isForPeople: boolean;
  /** The lines after `txn`, until `end`. */
  #transaction: { readonly call: Call; readonly lines: Bytes[]; depth: number } | undefined;
  #isPrinting = false;
  #isStopped = false;
  /** Stops the running command. Undefined when the command cannot be stopped. */
  #interrupt: ((status: InterruptStatus) => void) | undefined;

  constructor(context: Context, client: Client, settings: Settings, isForPeople: boolean) {
    this.#context = context;
    this.#client = client;
    this.#settings = settings;
    this.#isForPeople = isForPeople;
  }

  /** Whether the next line belongs to a transaction that has no `end` yet. */
  get isInTransaction(): boolean {
    return this.#transaction !== undefined;
  }

  /** Forgets the lines of a transaction that has no `end` yet. */
  dropTransaction(): void {
    this.#transaction = undefined;
  }

  /**
   * Stops a command that prints a long list, a watch, an import or an export. Returns false when no such command runs.
   * Other commands cannot be stopped, because their requests are under way.
   */
  stopCommand(): boolean {
    this.#isStopped ||= this.#isPrinting || this.#interrupt !== undefined;
    this.#interrupt?.(exitStatus.interrupted);
    return this.#isStopped;
  }

  /**
   * Runs one line. Returns the exit status of the command, or "leave" after `exit`. Throws a KvraftError (USAGE) when the
   * line cannot be understood. `terminal` is undefined for a script.
   */
  async run(line: Bytes, terminal?: PromptTerminal): Promise<number | "leave"> {
    if (this.#transaction !== undefined) return this.#continueTransaction(line, terminal);
    const split = splitWords(line);
    if (!split.ok) throw new KvraftError("USAGE", `Cannot read the line: ${split.problem}`);
    const [first, ...words] = split.words.map(escapeBytes);
    if (first === undefined) return exitStatus.done;
    return withoutProgramName(() => this.#runWords([first.toLowerCase(), ...words], terminal));
  }

  /** Call this after the last line of a script. Throws a KvraftError when a transaction has no `end`. */
  finish(): void {
    if (this.#transaction !== undefined)
      throw new KvraftError("USAGE", "Cannot run the transaction: found the end of the input, wanted end");
  }

  async #runWords(words: readonly string[], terminal: PromptTerminal | undefined): Promise<number | "leave"> {
    const parsed = parseCommandLine([...this.#settingArguments(), ...words], promptCommands, promptFlags);
    if (parsed.kind === "help" && parsed.topic !== undefined) return this.#help(parsed.topic);
    if (parsed.kind !== "call") return this.#help(undefined);
    const { command, call } = parsed;
    if (command === exitCommand) return "leave";
    if (command === helpCommand)
      return this.#help(
        call.positionals.length === 0 ? undefined : findTopic(call.positionals, promptCommands),
      );
    if (command === txnCommand && call.positionals.length === 0) {
      this.#transaction = { call, lines: [], depth: 1 };
      return exitStatus.done;
    }
    return this.#runCommand(command, call, terminal, noInput);
  }

  async #continueTransaction(line: Bytes, terminal: PromptTerminal | undefined): Promise<number | "leave"> {
    const transaction = this.#transaction!;
    const word = fromUtf8(line).trim().toLowerCase();
    if (word === "txn") transaction.depth++;
    if (word === "end") transaction.depth--;
    if (transaction.depth > 0) {
      transaction.lines.push(line);
      return exitStatus.done;
    }
    this.#transaction = undefined;
    const content = concatBytes(transaction.lines.flatMap((each) => [each, lineFeed]));
    const input: Input = { isTerminal: false, hasContent: true, chunks: () => chunksOf(content) };
    return withoutProgramName(() => this.#runCommand(txnCommand, transaction.call, terminal, input));
  }

  async #runCommand(
    command: Command,
    call: Call,
    terminal: PromptTerminal | undefined,
    input: Input,
  ): Promise<number> {
    const { stdout, stderr, environment, homeDir } = this.#context;
    const context: Context = {
      ...{ stderr, environment, homeDir },
      prompt: { isForPeople: this.#isForPeople, client: this.#client },
      stdin: { ...input, isTerminal: terminal !== undefined },
      stdout: {
        isTerminal: stdout.isTerminal,
        write: (data) => stdout.write(data),
        send: (data) => {
          this.#isPrinting = true;
          return this.#isStopped ? Promise.resolve(false) : stdout.send(data);
        },
      },
      readFile: (path, bytesMax) => this.#context.readFile(path, bytesMax),
      openFile: (path) => this.#context.openFile(path),
      openClient: () => Promise.resolve(this.#client),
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
      return await command.run(context, call);
    } finally {
      this.#isPrinting = false;
      this.#isStopped = false;
    }
  }

  /** The flags with which the prompt was opened. They hold for each line that does not say something else. */
  #settingArguments(): string[] {
    const { format, encoding } = this.#settings;
    return [`--output=${format}`, ...(encoding === "bytes" ? [] : [`--${encoding}`])];
  }

  #help(topic: Command | readonly Command[] | undefined): number {
    this.#context.stdout.write(promptHelp(topic ?? promptCommands));
    if (topic === undefined) this.#context.stdout.write(quotingHelp);
    return exitStatus.done;
  }
}

const lineFeed = Uint8Array.of(0x0a);

/** The lines of the prompt are commands, so a command cannot read its own input from there. */
const noInput: Input = {
  isTerminal: false,
  hasContent: false,
  chunks: () => {
    throw new KvraftError("USAGE", "Cannot read from stdin at the prompt; give the name of a file");
  },
};

async function* chunksOf(content: Bytes): AsyncGenerator<Bytes> {
  yield content;
}

/** Runs a command. The message of a UsageError then shows the line as it is written at the prompt. */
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
