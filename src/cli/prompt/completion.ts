import { type Bytes, emptyBytes, fromUtf8, fromUtf8Strict, toUtf8 } from "../../lib/bytes.ts";
import type { Client, Command } from "../context.ts";
import { quoteWord, splitWords } from "./quoting.ts";

/** The result of a Tab completion for readline: the candidates, and the typed text that a candidate would replace. */
export type Completion = [candidates: string[], replaced: string];

/** Tab completion lists at most this many keys. */
const keysMax = 40;
/** The timeout, in ms, of each request that fetches keys for Tab completion. */
const patienceMs = 1000;

/**
 * Captures the last word of a line, which is the one that Tab completes. Spaces inside quotes do not separate words, and
 * the last word may lack its closing quote.
 */
const lastWord = /^(?:(?:"(?:\\.|[^"\\])*"|'(?:\\'|[^'])*'|[^\s"'])*\s+)*(.*)$/s;

/** Completes the name of a command, a flag, or a key. Returns no candidates when the servers do not answer in time. */
export async function complete(
  line: string,
  client: Pick<Client, "scan">,
  commands: readonly Command[],
): Promise<Completion> {
  const names = completeName(line, commands);
  if (names[0].length > 0) return names;
  const word = lastWord.exec(line)?.[1] ?? "";
  const before = splitWords(toUtf8(line.slice(0, line.length - word.length)));
  const words = before.ok ? before.words.map((bytes) => fromUtf8(bytes)) : [];
  const command = commands.find(({ name, aliases = [] }) =>
    [name, ...aliases].some((each) => isStartOf(each.split(" "), words)),
  );
  if (command === undefined) return [[], word];
  if (word.startsWith("--")) {
    const flags = command.flags.map(({ name }) => `--${name} `);
    return [flags.filter((flag) => flag.startsWith(word)), word];
  }
  const keyCount = words.filter((each) => !each.startsWith("--")).length - command.name.split(" ").length;
  const typed = bytesOf(word);
  if (typed === undefined || keyCount >= (command.keyArguments ?? 0)) return [[], word];
  return [await keysFrom(client, typed).catch(() => []), word];
}

/** Completes the name of a command at the start of a line or after `help`. */
function completeName(line: string, commands: readonly Command[]): Completion {
  const [, start = "", typed = ""] = /^(\s*help\s+|\s*)(.*)$/.exec(line) ?? [];
  const names = commands.map(({ name }) => name).filter((name) => name.startsWith(typed));
  return [names.map((name) => `${start}${name} `), line];
}

function isStartOf(start: readonly string[], words: readonly string[]): boolean {
  return start.every((word, at) => word === words[at]);
}

/** Unquotes a partly typed word, whose closing quote may be missing. Returns undefined when it cannot be parsed. */
function bytesOf(word: string): Bytes | undefined {
  for (const end of ["", '"', "'"]) {
    const split = splitWords(toUtf8(word + end));
    if (split.ok && split.words.length < 2) return split.words[0] ?? emptyBytes;
  }
  return undefined;
}

/**
 * Returns the Tab completions for a partly typed key: up to `keysMax` keys that begin with `typed`. If all matching keys
 * share a longer prefix, returns only that prefix: with the keys `user1` and `user2`, `u` completes to `user`.
 */
async function keysFrom(client: Pick<Client, "scan">, typed: Bytes): Promise<string[]> {
  const range = { prefix: typed, keysOnly: true, timeoutMs: patienceMs };
  const keys: Bytes[] = [];
  for await (const { key } of client.scan({ ...range, limit: keysMax })) keys.push(key);
  if (keys.length < 2) return keys.map((key) => `${quoteWord(key)} `);
  for await (const { key } of client.scan({ ...range, limit: 1, reverse: true })) {
    const common = commonStart(keys[0]!, key);
    if (common.length > typed.length) return [openWord(common)];
  }
  return keys.map(quoteWord);
}

/** Returns the longest common prefix of two keys. If `first` is valid UTF-8, the prefix does not end inside a character. */
function commonStart(first: Bytes, last: Bytes): Bytes {
  let length = 0;
  while (length < first.length && first[length] === last[length]) length++;
  const isText = fromUtf8Strict(first) !== undefined;
  while (isText && fromUtf8Strict(first.subarray(0, length)) === undefined) length--;
  return first.subarray(0, length);
}

/** Quotes a key prefix if necessary, but omits the closing quote so that the user can continue typing. */
function openWord(start: Bytes): string {
  const word = quoteWord(start);
  return word.startsWith('"') ? word.slice(0, -1) : word;
}
