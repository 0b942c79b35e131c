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

/** Lets a command at the interactive prompt ask the user a question, for example to confirm a deletion. */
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

/** The global flags allowed at the prompt. Connection flags such as --endpoints are excluded: the client already exists. */
const promptFlags = globalFlags.filter(({ name }) => ["output", "hex", "base64", "help"].includes(name));

/** Describes `help` or `exit` for the parser. Its `run` is a placeholder, because `ReplSession` handles both itself. */
function promptCommand(name: string, usage: string, summary: string, aliases: readonly string[]): Command {
  const argumentsMax = usage === "" ? 0 : 2;
  const run = () => Promise.resolve(exitStatus.done);
  return { name, aliases, usage, summary, argumentsMin: 0, argumentsMax, flags: [], examples: [], run };
}

/**
 * Runs the input lines of `repl` and `dev`, one at a time. Each is a command line without the word `kvraft`, such as `get
 * a`. Confirmations such as "OK" are printed only at a terminal, not for a piped script.
 */
export class ReplSession {
  readonly #context: Context;
  readonly #client: Client;
  readonly #settings: Settings;
  readonly #isForPeople: boolean;
  /** The `txn` ... `end` block that is being entered: its lines so far and its nesting depth. Undefined outside a block. */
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
   * Cancels the running command, and returns whether that was possible. Long commands such as `list`, `watch`, `import` and
   * `export` can be cancelled; a `put` that waits for its reply cannot.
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
      prompt: { isForPeople: this.#isForPeople, client: this.#client, timeoutMs: this.#settings.timeoutMs },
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
      askSecret: (question) => this.#context.askSecret(question),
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

  /**
   * Returns the format and encoding flags that `repl` or `dev` was started with. They are prepended to every entered line.
   */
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

/** The stdin for commands run at the prompt. Reading it throws, because the real stdin carries the next commands. */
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
