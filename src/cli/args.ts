import { timeoutRangeMs } from "../config/config.ts";
import { suggest } from "../config/suggest.ts";
import { formatDuration, parseDurationWithUnit } from "../config/units.ts";
import { KvraftError } from "../lib/error.ts";
import { briefly, shellWord } from "../lib/text.ts";
import type { Call, Command, Encoding, Flag, FlagMap, Settings, Syntax } from "./context.ts";
import { flagOf, type GivenFlag, tokensOf } from "./flag-tokens.ts";
import { etcdctlFlags, flagsForSetOptions, foreignFlags, hintForCommand } from "./suggestions.ts";
import { tlsFlags, tlsOfFlags } from "./tls-flags.ts";

/** The flags that every command takes. They may come before or after the name of the command. */
export const globalFlags = [
  {
    name: "config",
    short: "c",
    value: "FILE",
    summary: "read the servers and the timeout from this client configuration",
  },
  {
    name: "endpoints",
    short: "e",
    value: "HOST[:PORT],...",
    summary: "the servers to ask, instead of the configured ones (default port: 5001)",
  },
  {
    name: "timeout",
    value: "DURATION",
    summary: "the longest time for one request (default: as configured, or 5s)",
    isOverridable: true,
  },
  {
    name: "user",
    value: "NAME",
    summary: "log in; the password is typed, or in KVRAFT_PASSWORD or KVRAFT_PASSWORD_FILE",
  },
  ...tlsFlags,
  {
    name: "output",
    short: "o",
    value: "plain|json",
    summary: "the format of results (default: plain)",
    isOverridable: true,
  },
  { name: "json", summary: "the same as -o json" },
  { name: "hex", summary: "read and print keys and values as hexadecimal digits" },
  { name: "base64", summary: "read and print keys and values as base64 digits" },
  { name: "help", short: "h", summary: "show help for kvraft or for a command" },
  { name: "version", summary: "print the version" },
] as const satisfies readonly Flag[];

type GlobalFlagName = (typeof globalFlags)[number]["name"];
type Literal<Name extends string> = string extends Name ? never : Name;

/**
 * Lets `run` look up the names in `flags`, and no others. A flag of the plain type `Flag` has lost its name, and then `run`
 * can look up none. If `run` refers to its own command, it must declare its return type.
 */
export function defineCommand<Name extends string>(
  command: Command<Literal<Name>> & { readonly flags: readonly Flag<Name>[] },
): Command<Literal<Name>> {
  return command;
}

/** The result of parsing a command line. */
export type Parsed<Command extends Syntax> =
  | { readonly kind: "call"; readonly command: Command; readonly call: Call }
  | { readonly kind: "help"; readonly topic: Command | readonly Command[] | undefined }
  | { readonly kind: "version"; readonly settings: Settings }
  | { readonly kind: "nothing" };

/**
 * Parses the command line `args`, which must name one of `commands`. `general` lists the flags that every command accepts.
 * If the command line is invalid, throws a UsageError that tells the user how to correct it.
 */
export function parseCommandLine<Command extends Syntax>(
  args: readonly string[],
  commands: readonly Command[],
  general: readonly Flag[] = globalFlags,
): Parsed<Command> {
  const { positionals, given, beforeDashes, flagProgram } =
    tokenizeAsEtcdctl(args, commands, general) ?? tokenizeFor(args, commands, general);
  // Check for --password before any other error. Another error message could print the next word: the password.
  if (given.some(({ name }) => name === "password"))
    throw usageError(
      "There is no flag --password, because other processes can see it; set KVRAFT_PASSWORD",
      undefined,
    );
  // Without a known command, report a flag of another tool first: its value may have been mistaken for the command.
  const stray = given.find(({ name }) => foreignFlags.has(name));
  if (stray !== undefined && !commands.some((command) => wordsOf(command, positionals) > 0))
    checkFlag(stray, general, undefined, []);
  const topic = positionals.length === 0 ? undefined : findTopic(positionals, commands);
  const command = topic === undefined || isGroup(topic) ? undefined : topic;
  const isHelp = given.some(({ name }) => name === "help");
  if (topic !== undefined && isGroup(topic) && !isHelp) throw missingWord(positionals, topic);
  const known = [...general, ...(command?.flags ?? [])];
  for (const flag of given) checkFlag(flag, known, command, positionals);
  if (command?.takesBytes !== true) for (const text of positionals) checkText(text, command);
  const values = new Map(given.map(({ name, value }) => [name, value ?? true] as const));
  if (values.has("help")) return { kind: "help", topic };
  for (const flag of known) checkUses(flag, given, command);
  const settings = settingsOf(values);
  if (values.has("version")) return { kind: "version", settings };
  if (command === undefined) return { kind: "nothing" };
  const program = command.runsProgram ? positionals.splice(Math.max(1, beforeDashes)) : flagProgram;
  for (const text of flagProgram ?? []) checkText(text, command);
  const rest = positionals.slice(wordsOf(command, positionals));
  checkCount(command, rest);
  const ownNames = new Set(command.flags.map((flag) => flag.name));
  const flags = new Map([...values].filter(([flagName]) => ownNames.has(flagName)));
  const repeated = new Map(
    command.flags
      .filter(({ name, isRepeatable }) => isRepeatable && flags.has(name))
      .map(({ name }) => [name, given.filter((flag) => flag.name === name).map(({ value }) => value!)]),
  );
  const extras = {
    ...(program && { program }),
    ...(beforeDashes < positionals.length && { isLastAfterDashes: true as const }),
    ...(repeated.size > 0 && { repeated }),
  };
  return { kind: "call", command, call: { settings, positionals: rest, flags, ...extras } };
}

/**
 * Returns the flags in `args` with their values. Never throws, so callers can find `-o json` even in an invalid command
 * line.
 */
export function flagsIn(
  args: readonly string[],
  commands: readonly Syntax[],
): Map<string, string | undefined> {
  const { given } = tokenizeFor(args, commands, globalFlags);
  return new Map(given.map(({ name, value }) => [name, value]));
}

/** Whether `-h` stands before a word that names no command. redis-cli and psql take a host that way. */
export function hasHostAfterHelp(args: readonly string[], commands: readonly Syntax[]): boolean {
  const next = args[args.indexOf("-h") + 1] ?? "-";
  const names = commands.flatMap(({ name, aliases = [] }) => [name, ...aliases].join(" ").split(" "));
  const asksForHelp = args.includes("-h") && flagsIn(args, commands).has("help");
  return asksForHelp && !next.startsWith("-") && !names.includes(next);
}

/**
 * Returns the command whose name is at the start of `words`. When `words` is only the first word of several commands,
 * such as `member`, returns all of these commands. Throws a UsageError when there is no such command.
 */
export function findTopic<Command extends Syntax>(
  words: readonly string[],
  commands: readonly Command[],
): Command | Command[] {
  const found = commands.find((command) => wordsOf(command, words) > 0);
  if (found !== undefined) return found;
  const [first = "", second] = words;
  const group = groupOf(first, commands);
  if (group.length > 0 && second === undefined) return group;
  const name = group.length > 0 ? `${first} ${second}` : first;
  throw usageError(`Unknown command ${JSON.stringify(name)}${hintForCommand(words, group, commands)}`, group);
}

/** Whether `topic` is a group of commands with the same first word, such as `member`, rather than a single command. */
export function isGroup<Command extends Syntax>(
  topic: Command | readonly Command[],
): topic is readonly Command[] {
  return Array.isArray(topic);
}

/** Returns how many leading `words` form the command's name or alias (2 for `member list`), or 0 if they do not match. */
function wordsOf(command: Syntax, words: readonly string[]): number {
  const isNamed = (name: string) => name.split(" ").every((word, at) => words[at] === word);
  const name = [command.name, ...(command.aliases ?? [])].find(isNamed);
  return name === undefined ? 0 : name.split(" ").length;
}

/** Returns the two-word commands that begin with `first`. For `member`: `member list`, `member add` and so on. */
function groupOf<Command extends Syntax>(first: string, commands: readonly Command[]): Command[] {
  return commands.filter((command) => command.name.startsWith(`${first} `));
}

function missingWord([first]: readonly string[], group: readonly Syntax[]): UsageError {
  const words = group.map((command) => command.name.slice(command.name.indexOf(" ") + 1));
  return usageError(`"${first}" needs a second word, one of: ${words.join(", ")}`, group);
}

/** The error for an invalid command line. Its message has the problem, a usage line, and the command that prints help. */
export class UsageError extends KvraftError {
  readonly problem: string;
  /** The usage line without `kvraft`, such as `ttl <key>`. Undefined when the command is not known. */
  readonly usage: string | undefined;

  constructor(problem: string, topic: Syntax | readonly Syntax[] | undefined) {
    const { usage, help } = howToCall(topic);
    super(
      "USAGE",
      `${briefly(problem)}\nUsage: kvraft ${usage ?? "<command> [arguments]"}\nHelp:  kvraft ${help}`,
    );
    this.problem = briefly(problem);
    this.usage = usage;
  }
}

export function usageError(problem: string, topic: Syntax | readonly Syntax[] | undefined): UsageError {
  return new UsageError(problem, topic);
}

/** Returns undefined without the flag. Throws a UsageError that says what is `wanted` if `parse` returns undefined. */
export function parsedFlag<Name extends string, Value>(
  { flags }: Pick<Call<Name>, "flags">,
  name: NoInfer<Name>,
  command: Syntax | undefined,
  wanted: string,
  parse: (text: string) => Value | undefined,
): Value | undefined {
  const text = flags.get(name);
  if (typeof text !== "string") return undefined;
  const value = parse(text);
  if (value !== undefined) return value;
  throw usageError(`--${name} is ${JSON.stringify(text)}, must be ${wanted}`, command);
}

function howToCall(topic: Syntax | readonly Syntax[] | undefined): {
  usage: string | undefined;
  help: string;
} {
  const isNone = topic === undefined || (isGroup(topic) && topic.length === 0);
  if (isNone) return { usage: undefined, help: "help" };
  if (!isGroup(topic)) return { usage: usageOf(topic), help: `help ${topic.name}` };
  const [first] = topic[0]!.name.split(" ");
  return { usage: `${first} <command> [arguments]`, help: `help ${first}` };
}

/** Returns the usage line of a command without `kvraft`, such as `ttl <key>`. */
export function usageOf(command: Syntax): string {
  return `${command.name} ${command.usage}`.trim();
}

/**
 * Also takes etcdctl's spellings: `--endpoint`, `--rev`, and `--prefix` as a switch after the prefix. Returns undefined
 * unless the command only reads, because a misunderstood word must change nothing.
 */
function tokenizeAsEtcdctl(
  args: readonly string[],
  commands: readonly Syntax[],
  general: readonly Flag[],
): ReturnType<typeof tokenize> | undefined {
  if (!args.some((text) => /^--(prefix$|(rev|endpoint)(=|$))/.test(text))) return undefined;
  const flags = [...general, ...["rev", "endpoint"].map((name) => ({ name, value: "", summary: "" }))];
  const usual = tokenizeFor(args, commands, flags);
  const command = commands.find((each) => wordsOf(each, usual.positionals) > 0);
  const names = etcdctlFlags.get(command?.name ?? "");
  if (command === undefined || names === undefined) return undefined;
  const known = [...flags, ...command.flags, { name: "prefix", summary: "" }];
  const switched = tokenize(args, known);
  // The value of an unknown flag looks like a second prefix, but the error should name the flag.
  const hasUnknown = switched.given.some(({ name }) => !known.some((flag) => flag.name === name));
  const [prefix, ...more] = switched.positionals.splice(wordsOf(command, usual.positionals));
  const prefixFlags = switched.given.filter(({ name }) => name === "prefix");
  const isSwitch =
    prefix !== undefined &&
    (more.length === 0 || hasUnknown) &&
    prefixFlags.length === 1 &&
    !prefixFlags[0]!.isInline &&
    wordsOf(command, switched.positionals) > 0;
  const { given, ...rest } = isSwitch ? switched : usual;
  // For etcdctl, revision 0 is the latest one.
  const translated = given
    .filter(({ name, value }) => !(name === "rev" && value === "0" && names.has(name)))
    .map((flag) =>
      flag === prefixFlags[0]
        ? { ...flag, value: prefix, isInline: true }
        : { ...flag, name: names.get(flag.name) ?? flag.name },
    );
  return { ...rest, given: translated };
}

/** Splits the arguments again once the command is known, because its flag may take a value in another command only. */
function tokenizeFor(
  args: readonly string[],
  commands: readonly Syntax[],
  general: readonly Flag[],
): ReturnType<typeof tokenize> {
  // For the commands without that flag, -0 is a number.
  const all = [...general, ...commands.flatMap(({ flags }) => flags).filter(({ short }) => short !== "0")];
  const first = tokenize(args, all);
  const own = commands.find((command) => wordsOf(command, first.positionals) > 0)?.flags ?? [];
  return own.length === 0 ? first : tokenize(args, [...all, ...own]);
}

/**
 * Splits the arguments into positionals and flags, without checking them. A negative number such as -5 is a positional. A
 * flag with a value takes the next argument, even one that begins with "-".
 *
 * `all` has the flags of all commands, because the command is not known yet. Of two flags with the same name, the later
 * one counts.
 *
 * In the result, `beforeDashes` counts the positionals before `--` (Infinity without `--`). `flagProgram` is the program to
 * run and its arguments: all words after a flag with `takesProgram`, such as `watch --exec`.
 */
function tokenize(
  args: readonly string[],
  all: readonly Flag[],
): { positionals: string[]; given: GivenFlag[]; beforeDashes: number; flagProgram?: string[] } {
  const positionals: string[] = [];
  const given: GivenFlag[] = [];
  let beforeDashes = Number.POSITIVE_INFINITY;
  for (const token of tokensOf(args, all)) {
    if (token.kind === "dashes") beforeDashes = positionals.length;
    if (token.kind === "positional") positionals.push(args[token.index]!);
    if (token.kind !== "flag") continue;
    const { name, raw, value, isInline } = token;
    if (all.some((flag) => flag.takesProgram && flag.name === name)) {
      const words = [...(isInline ? [value!] : []), ...args.slice(token.index + 1)];
      const flagProgram = words[0] === "--" ? words.slice(1) : words;
      given.push({ name, raw, value: flagProgram[0], isInline: false });
      return { positionals, given, beforeDashes, flagProgram };
    }
    const isJson = name === "json" && !isInline && all.some((flag) => flag.name === name);
    given.push(
      isJson ? { name: "output", raw, value: "json", isInline: true } : { name, raw, value, isInline },
    );
  }
  return { positionals, given, beforeDashes };
}

/** Tells how to pass an argument that looks like a flag. Returns "" if the command takes no such arguments. */
function hintForDashes(command: Syntax | undefined): string {
  if (command?.runsProgram) return "; write -- before the command";
  return command?.takesBytes ? "; write -- before a key or value that starts with -" : "";
}

function hintForFlag({ name, raw }: GivenFlag, known: readonly Flag[], command: Syntax | undefined): string {
  const names = known.filter(({ isHidden }) => !isHidden).map((flag) => flag.name);
  const near = raw.startsWith("--") ? suggest(name, names) : undefined;
  const meant = foreignFlags.get(name) ?? (near && `--${near}`);
  return meant === undefined ? hintForDashes(command) : `; did you mean ${meant}?`;
}

function checkFlag(
  given: GivenFlag,
  known: readonly Flag[],
  command: Syntax | undefined,
  positionals: readonly string[],
): void {
  const flag = known.find(({ name }) => name === given.name);
  if (flag === undefined)
    throw usageError(`Unknown flag ${given.raw}${hintForFlag(given, known, command)}`, command);
  // Detect a missing value: with an unset variable in `--a $X --b`, --a would take --b as its value.
  const next = given.isInline || flag.takesProgram ? undefined : given.value;
  const nextFlag = flagOf(next?.startsWith("--") ? next.split("=", 1)[0] : next, known);
  // `put --value --json` is older than the flag --json, and stores that text.
  const isFlagNext = nextFlag !== undefined && !(flag.name === "value" && next === "--json");
  const lacksValue = flag.value !== undefined && (given.value === undefined || isFlagNext);
  const problem = `${given.raw} needs a value`;
  if (flag.name === "prefix" && lacksValue && command?.takesBytes) {
    // etcdctl's --prefix is a switch, and its prefix is the positional after those that the command always needs.
    const { name, argumentsMin } = command;
    const words = positionals.slice(wordsOf(command, positionals)).slice(0, argumentsMin + 1);
    const meant = words.map((word) => shellWord(word.toWellFormed())).toSpliced(argumentsMin, 0, "--prefix");
    // The empty prefix is never suggested, because it means all keys.
    if (words[argumentsMin])
      throw usageError(`${problem}; did you mean "${name} ${meant.join(" ")}"?`, command);
  }
  if (lacksValue) {
    const hint = isFlagNext
      ? `, and found the flag ${next}; if that is the value, write --${flag.name}=${next}`
      : `: ${given.raw} ${flag.value}`;
    throw usageError(problem + hint, command);
  }
  if (flag.value === undefined && flag.optionalValue === undefined && given.isInline)
    throw usageError(`${given.raw} takes no value, found ${JSON.stringify(given.value)}`, command);
  if (given.value !== undefined && flag.takesBytes !== true) checkText(given.value, command);
}

/** Throws a UsageError if a value of `flag` is empty or would be dropped. It quotes none, as one may hold a password. */
function checkUses(flag: Flag, given: readonly GivenFlag[], command: Syntax | undefined): void {
  const values = new Set(given.filter(({ name }) => name === flag.name).map(({ value }) => value));
  if (values.has("") && !flag.takesBytes && !flag.mayBeEmpty)
    throw usageError(`--${flag.name} is empty; give it a value, or leave it out`, command);
  if (values.size <= 1 || flag.isRepeatable || flag.isOverridable) return;
  const remedy = flag.value?.endsWith(",...")
    ? "give it once, with commas between the values"
    : "give it once";
  throw usageError(`--${flag.name} is given with ${values.size} different values; ${remedy}`, command);
}

/**
 * Throws a UsageError when the argument is not valid UTF-8. The runtime replaces invalid bytes, so a file name with such
 * bytes would refer to the wrong file. Do not call this for keys and values: they may be any bytes.
 */
export function checkText(argument: string, command: Syntax | undefined): void {
  if (argument.isWellFormed()) return;
  const shown = JSON.stringify(argument.toWellFormed());
  throw usageError(
    `Cannot use the argument ${shown}: it is not valid UTF-8 text; only keys and values may hold other bytes`,
    command,
  );
}

function checkCount(command: Syntax, positionals: readonly string[]): void {
  const { argumentsMin: min, argumentsMax: max } = command;
  const count = positionals.length;
  if (count >= min && count <= max) return;
  const range =
    min === max
      ? `${max}`
      : max === Number.POSITIVE_INFINITY
        ? `${min} or more`
        : min === 0
          ? `at most ${max}`
          : `${min} to ${max}`;
  const wanted = max === 0 ? "no arguments" : `${range} ${max === 1 ? "argument" : "arguments"}`;
  const found = positionals.map((text) => JSON.stringify(text)).join(" ");
  let hint = "";
  if (count > max && command.takesBytes) hint = "; write quotes around a text with spaces";
  if (count > max && command.runsProgram) hint = "; write -- before the command";
  const flags = command.name === "put" ? flagsForSetOptions(positionals.slice(max)) : undefined;
  if (flags !== undefined) hint = `; write ${flags}`;
  throw usageError(`${command.name} takes ${wanted}, found ${count === 0 ? "none" : found}${hint}`, command);
}

function settingsOf(values: FlagMap<GlobalFlagName>): Settings {
  const text = (name: GlobalFlagName): string | undefined => values.get(name)?.toString();
  const format = text("output") ?? "plain";
  if (format !== "plain" && format !== "json")
    throw usageError(`--output is ${JSON.stringify(format)}, must be plain or json`, undefined);
  if (values.has("hex") && values.has("base64"))
    throw usageError("--hex and --base64 cannot be used together", undefined);
  const encoding: Encoding = values.has("hex") ? "hex" : values.has("base64") ? "base64" : "bytes";
  return {
    configPath: text("config"),
    endpoints: text("endpoints"),
    user: text("user"),
    timeoutMs: timeoutOf(values),
    ...tlsOfFlags(values),
    format,
    encoding,
  };
}

function timeoutOf(flags: FlagMap<"timeout">): number | undefined {
  const { min, max } = timeoutRangeMs;
  const wanted = `a duration from ${formatDuration(min)} to ${formatDuration(max)} with its unit, like 5s`;
  return parsedFlag({ flags }, "timeout", undefined, wanted, (text) => durationWithUnit(text, { min, max }));
}

/**
 * Parses a duration such as "10s" into ms. Returns undefined if it is malformed or out of range. The unit is required,
 * because a bare 10 is ambiguous: it means 10 ms in kvraft's configuration, but 10 s in other databases.
 */
export function durationWithUnit(text: string, { min = 0, max = Infinity } = {}): number | undefined {
  const ms = parseDurationWithUnit(text);
  return ms !== undefined && ms >= min && ms <= max ? ms : undefined;
}
