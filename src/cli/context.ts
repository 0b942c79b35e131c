import type { Address } from "../address/address.ts";
import type { KVClient, KVClientOptions } from "../client/kv-client.ts";
import type { ClientTlsConfig } from "../config/config.ts";
import type { Bytes, Encoding } from "../lib/bytes.ts";
import type { DialCredentials } from "../rpc/dial-credentials.ts";
import type { InterruptStatus } from "./exit-status.ts";
import type { Target } from "./target.ts";

/**
 * The parts of the outside world that a command uses. Tests pass a `Context` that exists only in memory. Some commands also
 * use the process or the disk directly:
 *
 * - `server` and `dev` run servers.
 * - `lock`, `elect`, `edit` and `watch --exec` run another program.
 * - `doctor`, `snapshot`, `export`, `import`, `init`, `cert` and `auth reset` read or write files.
 * - `member sync` looks up host names.
 * - The interactive prompt of `repl` and `dev` reads the keyboard, and keeps its history in a file.
 */
export interface Context {
  /** Makes sure that no debugger of the runtime stays attached (main/debugger.ts). Only the binary has it. */
  readonly leaveDebugger?: (isServer: boolean) => void;
  readonly stdin: Input;
  /** Receives only the results of a command, so that scripts can parse them. */
  readonly stdout: Output;
  /** Receives errors, notes and progress. */
  readonly stderr: Output;
  readonly environment: Environment;
  /** The user's home directory, used to locate the default configuration file and the command history. */
  readonly homeDir: string;
  /**
   * Returns the content of a file, or undefined when the file does not exist. Throws a KvraftError when the file cannot
   * be read or is longer than `bytesMax`. With `pipeWaitMs`, also reads /dev/null, and a named pipe that gets a writer in
   * that time.
   */
  readFile(path: string, bytesMax: number, pipeWaitMs?: number): Promise<Bytes | undefined>;
  /**
   * Opens a file of any length, to read it in chunks. Returns undefined when the file does not exist. Throws a KvraftError
   * when the file cannot be read.
   */
  openFile(path: string): OpenFile | undefined;
  /** Returns a client for these servers. With `clusterId`, the client accepts only servers of that cluster. */
  openClient(
    servers: readonly Address[],
    timeoutMs: number,
    clusterId?: string,
    options?: OpenClientOptions,
  ): Promise<Client>;
  /** Whether any client of this process has ever had a connection. */
  readonly hasReachedServer?: () => boolean;
  /**
   * Asks the person at the terminal a question, and returns the answer. After Ctrl-C or Ctrl-D, returns `ifCancelled`,
   * which is "" by default. Call this only when stdin is a terminal.
   */
  ask(question: string, ifCancelled?: string): Promise<string>;
  /** Like `ask`, but the terminal does not show the answer. Rejects with an Interruption after Ctrl-C. */
  askSecret(question: string): Promise<string>;
  /**
   * Makes Ctrl-C and SIGTERM call `stop` instead of exiting the process. `stop` receives the exit status for the signal
   * (130 or 143). Returns a function that removes the handler.
   */
  onInterrupt(stop: (status: InterruptStatus) => void): () => void;
  /** Kills this process with the signal that `status` stands for. After a normal exit, a shell would continue its script. */
  endBySignal?(status: InterruptStatus): void;
  /** Set only when the command runs at the prompt of `repl` or `dev`. */
  readonly prompt?: PromptContext;
}

export type OpenClientOptions = KVClientOptions & { readonly credentials?: DialCredentials };

export interface OpenFile {
  /** The size of the file in bytes; 0 when it is not known. */
  readonly bytes: number;
  readonly chunks: Iterable<Bytes>;
}

/** Additional context for a command that runs at the prompt of `repl` or `dev`. */
export interface PromptContext {
  /** True when the command was typed at a terminal. False for a piped script, which gets no confirmations such as "OK". */
  readonly isForPeople: boolean;
  /** The client that all commands of the prompt share. */
  readonly client: Client;
  readonly target: Target;
}

/** The public members of the library's client. Without the private ones, a test can pass a client of its own. */
export type Client = Pick<KVClient, keyof KVClient>;

/**
 * The environment variables that the commands read. Each setting of a server has a variable, too. For example,
 * KVRAFT_DATADIR sets `dataDir`.
 */
export interface Environment {
  readonly [name: `${"KVRAFT" | "ETCD"}_${string}`]: string | undefined;
  /** The servers to ask, in the form `host:port,host:port`. The flag --endpoints overrides this variable. */
  readonly KVRAFT_ENDPOINTS?: string | undefined;
  /** The file that keeps the lines entered at the interactive prompt. When the variable is empty, no lines are kept. */
  readonly KVRAFT_HISTFILE?: string | undefined;
  /** The user who logs in. The flag --user overrides this variable. */
  readonly KVRAFT_USER?: string | undefined;
  /** The password of the user who logs in. Alternatively, KVRAFT_PASSWORD_FILE names a file that contains it. */
  readonly KVRAFT_PASSWORD?: string | undefined;
  readonly KVRAFT_PASSWORD_FILE?: string | undefined;
  /** The editor that `kvraft edit` runs, as a shell command. VISUAL overrides EDITOR. */
  readonly VISUAL?: string | undefined;
  readonly EDITOR?: string | undefined;
  readonly XDG_CONFIG_HOME?: string | undefined;
  readonly XDG_STATE_HOME?: string | undefined;
}

export interface Input {
  readonly isTerminal: boolean;
  /** Whether stdin is a pipe, a socket or a file. If so, `kvraft put KEY` reads the omitted value from stdin. */
  readonly hasContent: boolean;
  /** Yields the content of the input in pieces, until its end. Call this only once. */
  chunks(): AsyncIterable<Bytes>;
}

export interface Output {
  readonly isTerminal: boolean;
  /** Whether the terminal prints control sequences as text instead of obeying them (TERM=dumb). */
  readonly isDumb?: boolean;
  /** The present height of the terminal. 0 or undefined if it is unknown. */
  readonly size?: () => { readonly rows: number | undefined };
  /**
   * If the output is a regular file, gives it mode 0600. Returns false if that fails, and all users can read the file.
   */
  readonly makePrivate?: () => boolean;
  write(data: string | Bytes): void;
  /**
   * The wrapped output, which writes text unchanged. With `-o json`, stderr is a wrapper that turns each write into a line
   * of JSON (`stderrFor` in output/messages.ts). Only that wrapper has this field.
   */
  readonly plain?: Output;
  /**
   * Like `write`, with backpressure: resolves with true when `data` has been flushed, and with false when the write
   * failed, for example because the reader closed the pipe. Do not modify `data` before the promise resolves.
   */
  send(data: Bytes): Promise<boolean>;
}

/** Describes a command-line flag, for both the argument parser and the help text. */
export interface Flag<Name extends string = string> {
  readonly name: Name;
  readonly short?: string;
  /** For a flag that needs a value: the word that help shows for the value, such as `FILE`. */
  readonly value?: string;
  /**
   * For a flag with an optional value, as in `--stale` and `--stale=5s`: the word that help shows for the value. A flag
   * with neither `value` nor `optionalValue` takes no value.
   */
  readonly optionalValue?: string;
  readonly summary: string;
  /** Whether the value of the flag may be any bytes. Otherwise the value must be text. */
  readonly takesBytes?: true;
  /** Whether everything after this flag is a program to run and its arguments, as with `watch --exec`. */
  readonly takesProgram?: true;
  /** Whether an empty text has a meaning. Otherwise it is refused, as it is most often a variable that was not set. */
  readonly mayBeEmpty?: true;
  /** Whether each use of the flag counts. Otherwise a second use with another value is refused. */
  readonly isRepeatable?: true;
  /** Whether a later use replaces an earlier one, as after an alias. Only for a flag that chooses nothing to act on. */
  readonly isOverridable?: true;
  /** Help does not show this flag. It is for programs that start kvraft, such as `kvraft dev`, and not for people. */
  readonly isHidden?: true;
}

/** The name, arguments and flags of a command: everything that `parseCommandLine` needs. */
export interface Syntax {
  /** The command's name: one word, or two as in `member list`. */
  readonly name: string;
  readonly aliases?: readonly string[];
  /** Names of this command in other tools, such as `set` for `put`. Typing one gives a suggestion. */
  readonly foreignNames?: readonly string[];
  /** The arguments as help shows them: `<key> [value]`. */
  readonly usage: string;
  readonly argumentsMin: number;
  readonly argumentsMax: number;
  /** Whether the arguments are keys and values, which may be any bytes. Otherwise the arguments must be text. */
  readonly takesBytes?: true;
  /**
   * Whether the words after `--` are a program to run and its arguments. These words do not count towards `argumentsMin` and
   * `argumentsMax`.
   */
  readonly runsProgram?: true;
  readonly flags: readonly Flag[];
}

/** One command: its name, its flags, its help, and the function that runs it. `defineCommand` infers `Name`. */
export interface Command<Name extends string = never> extends Syntax {
  readonly summary: string;
  /** How many of the first arguments are database keys. At the interactive prompt, Tab completes these arguments. */
  readonly keyArguments?: number;
  /** The long description that `--help` prints below the summary. Help fills its paragraphs to 80 columns. */
  readonly details?: string;
  readonly examples: readonly string[];
  /** Whether the command can be run only from a shell, and not at the interactive prompt. `server` is an example. */
  readonly isShellOnly?: true;
  /**
   * Runs the command and returns the exit status. Throws a KvraftError or a KVError for an expected failure.
   * `groups` lists all commands. Commands such as `help` need this list.
   */
  run(context: Context, call: Call<Name>, groups: readonly CommandGroup[]): Promise<number>;
}

/** A titled section of the command list in `kvraft help`. */
export interface CommandGroup {
  readonly title: string;
  readonly commands: readonly Command[];
}

/** The arguments and flags that the user has given to a command. Only the flags in `Name` can be looked up. */
export interface Call<Name extends string = never> {
  readonly settings: Settings;
  readonly positionals: readonly string[];
  /** Set if the last positional stands after `--`, where scripts put text that must have no special meaning. */
  readonly isLastAfterDashes?: true;
  /** The program to run as a child process, and its arguments: the words after `lock NAME --` or `watch --exec`. */
  readonly program?: readonly string[];
  /**
   * The command-specific flags that the user gave, by name. A flag without a value maps to `true`. Global flags, such as
   * --timeout, are in `settings`.
   */
  readonly flags: FlagMap<Name>;
  /** All values of each flag with `isRepeatable` that was given. */
  readonly repeated?: FlagMap<Name, readonly string[]>;
}

export type CallOf<Own extends Command> = Parameters<Own["run"]>[1];

/** The lookups are properties, because the compiler would let methods pass for a map with more names. */
export interface FlagMap<Name extends string, Value = string | true> extends Iterable<[string, Value]> {
  readonly size: number;
  readonly has: (name: Name) => boolean;
  readonly get: (name: Name) => Value | undefined;
}

/**
 * How keys and values are written in arguments, input and output: as plain bytes, or as hexadecimal or base64 digits.
 */
export type { Encoding };

/** The values of the flags that every command takes. */
export interface Settings {
  readonly configPath: string | undefined;
  readonly endpoints: string | undefined;
  readonly user?: string | undefined;
  readonly timeoutMs: number | undefined;
  readonly tls?: ClientTlsConfig;
  readonly format: "plain" | "json";
  readonly encoding: Encoding;
}
