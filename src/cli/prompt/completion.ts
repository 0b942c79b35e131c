import { PrefixScan } from "../../client/reads/prefix-scan.ts";
import { type Bytes, emptyBytes, fromUtf8, fromUtf8Strict, toUtf8 } from "../../lib/bytes.ts";
import { defaultKeySeparators, nextPrefixOf } from "../../lib/key-separators.ts";
import type { Client, Command } from "../context.ts";
import { quoteWord, splitWords } from "../output/quoting.ts";

/** The result of a Tab completion for readline: the candidates, and the typed text that a candidate would replace. */
export type Completion = [candidates: string[], replaced: string];

/** A key or a prefix, and how it is typed. */
interface Choice {
  readonly name: Bytes;
  readonly word: string;
  readonly isPrefix?: boolean;
}

/** Tab completion lists at most this many keys and prefixes. */
const choicesMax = 40;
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
  keySeparators = defaultKeySeparators,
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
  return [await keysFrom(client, typed, word, toUtf8(keySeparators)).catch(() => []), word];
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
 * Returns the Tab completions for a partly typed key. If all matching keys share more than `typed`, that is the only one, up
 * to the end of the level: with the keys `user/1` and `user/2`, `u` completes to `user/`. Otherwise they are the keys and
 * prefixes of this level.
 */
async function keysFrom(
  client: Pick<Client, "scan">,
  typed: Bytes,
  typedWord: string,
  separators: Bytes,
): Promise<string[]> {
  const range = { prefix: typed, keysOnly: true, timeoutMs: patienceMs };
  const read = (limit: number, reverse: boolean): Promise<Choice[]> =>
    Array.fromAsync(
      new PrefixScan(client, { ...range, limit, reverse }, (key) =>
        nextPrefixOf(key, typed.length, separators),
      ),
      ({ record, prefix }) =>
        prefix === undefined
          ? { name: record.key, word: quoteWord(record.key) }
          : { name: prefix, word: openWord(prefix), isPrefix: true },
    );
  const [[first], [last]] = await Promise.all([read(1, false), read(1, true)]);
  if (first === undefined || last === undefined) return [];
  if (first.word === last.word) return [first.isPrefix ? first.word : `${first.word} `];
  const common = commonStart(first.name, last.name);
  if (common.length > typed.length) return [openWord(common)];
  // readline inserts the common prefix of all candidates. To keep that prefix right, include the last match, and also the
  // typed word if the candidates share half an escape or half a character.
  const words = [...(await read(choicesMax - 1, false)), last].map(({ word }) => word);
  const sharesMore = last.word.startsWith(first.word.slice(0, typedWord.length + 1));
  return [...new Set(sharesMore ? [typedWord, ...words] : words)];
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
