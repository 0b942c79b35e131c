import type { Flag } from "./context.ts";

export interface GivenFlag {
  readonly name: string;
  /** The flag as the user wrote it: `--raw`, `-o`. */
  readonly raw: string;
  readonly value: string | undefined;
  readonly isInline: boolean;
}

/** `index` is the position of the argument in which the token begins. */
type Token =
  | { readonly kind: "positional" | "dashes"; readonly index: number }
  | ({ readonly kind: "flag"; readonly index: number } & GivenFlag);

/** A longer group of short flags is a mistake, which its first letters show. */
const groupLettersMax = 7;

/**
 * Splits arguments as `parseArgs` of node:util does, except that a negative number is a positional, unless it is
 * one of `flags`. Loading that module
 * would slow down each short command with a flag. Of two flags with the same name, the later one counts.
 */
export function tokensOf(args: readonly string[], flags: readonly Flag[]): Token[] {
  const byName = new Map(flags.map((flag) => [flag.name, flag]));
  const takesValue = (name: string): boolean => byName.get(name)?.value !== undefined;
  const tokens: Token[] = [];
  let isAfterDashes = false;
  for (let next = 0; next < args.length;) {
    const index = next++;
    const text = args[index]!;
    const add = (name: string, raw: string, inline?: string): void => {
      const value = inline ?? (takesValue(name) ? args[next++] : undefined);
      tokens.push({ kind: "flag", index, name, raw, value, isInline: inline !== undefined });
    };
    const isNumber = /^-\.?\d/.test(text) && flagOf(text, flags) === undefined;
    if (isAfterDashes || !text.startsWith("-") || text === "-" || isNumber)
      tokens.push({ kind: "positional", index });
    else if (text === "--") {
      isAfterDashes = true;
      tokens.push({ kind: "dashes", index });
    } else if (text.startsWith("--")) {
      const end = text.indexOf("=") > 2 ? text.indexOf("=") : undefined;
      add(text.slice(2, end), text.slice(0, end), end === undefined ? undefined : text.slice(end + 1));
    } else
      for (let at = 1; at < text.length && at <= groupLettersMax; at++) {
        const name = [...byName.values()].find(({ short }) => short === text[at])?.name ?? text[at]!;
        add(name, `-${text[at]}`, (takesValue(name) && text.slice(at + 1)) || undefined);
        if (takesValue(name)) break;
      }
  }
  return tokens;
}

/** Returns the flag that `word` spells, such as `--output` or `-o`. */
export function flagOf(word: string | undefined, flags: readonly Flag[]): Flag | undefined {
  return flags.find(
    ({ name, short }) => word === `--${name}` || (short !== undefined && word === `-${short}`),
  );
}
