import { isScalar, isSeq } from "yaml";
import { type Address, canonicalHost, isAnyHost, isHost, isPort, parseAddress } from "../address/address.ts";
import { isMemberName, isServerName } from "../address/server-name.ts";
import { abridged } from "../lib/text.ts";
import { formatDuration, formatSize, parseDuration, parseSize } from "./units.ts";
import type { Located, Mapping } from "./yaml-mapping.ts";

/** A range of whole numbers, both ends included. */
export interface NumberRange {
  readonly min: number;
  readonly max: number;
}

/*
 * Each function here reads the value of one key of the configuration. When the key is absent, it returns the default
 * value `otherwise`. When an absent key has no default, or when the value is wrong, it records a problem and returns
 * undefined.
 */

export function readWhole(from: Mapping, key: string, range: NumberRange): number | undefined {
  const wanted = `a whole number from ${range.min} to ${range.max}`;
  return readScalar(from, key, wanted, undefined, ({ scalar }) => {
    // Flags, variables and templates give numbers as text.
    const isDigits = /^(\d{1,15}|\d{1,3}(_\d{3}){1,4})$/.test(String(scalar));
    const number = isDigits ? Number(String(scalar).replaceAll("_", "")) : scalar;
    return typeof number === "number" && Number.isInteger(number) && isWithin(number, range)
      ? number
      : undefined;
  });
}

/** Reads a duration such as `50ms`, or a number of milliseconds. Returns milliseconds. */
export function readDuration(
  from: Mapping,
  key: string,
  range: NumberRange,
  otherwise: number,
  examples = "50ms or 5s",
): number | undefined {
  const wanted = `a duration from ${formatDuration(range.min)} to ${formatDuration(range.max)}, such as ${examples}`;
  return readScalar(
    from,
    key,
    wanted,
    otherwise,
    ({ scalar }) => quantity(scalar, parseDuration, range),
    formatDuration,
  );
}

/** Reads a size such as `8MiB`, or a number of bytes. Returns bytes. */
export function readSize(
  from: Mapping,
  key: string,
  range: NumberRange,
  otherwise: number,
): number | undefined {
  const wanted = `a size from ${formatSize(range.min)} to ${formatSize(range.max)}, such as 8MB or 8MiB`;
  return readScalar(
    from,
    key,
    wanted,
    otherwise,
    ({ scalar }) => quantity(scalar, parseSize, range),
    formatSize,
  );
}

/** Reads true or false, also as text and as the words yes, no, on and off of YAML 1.1. */
export function readBoolean(from: Mapping, key: string, otherwise: boolean): boolean | undefined {
  return readScalar(from, key, "true or false", otherwise, ({ scalar }) => parseBoolean(scalar));
}

export function parseBoolean(scalar: unknown): boolean | undefined {
  if (/^(true|yes|on)$/i.test(String(scalar))) return true;
  return /^(false|no|off)$/i.test(String(scalar)) ? false : undefined;
}

/** Reads one of `words`, in any letter case. `otherWords` maps other names to them. */
export function readWord<T extends string>(
  from: Mapping,
  key: string,
  words: readonly T[],
  otherwise: T,
  otherWords: Readonly<Record<string, T>> = {},
): T | undefined {
  return readScalar(from, key, `one of ${words.join(", ")}`, otherwise, ({ scalar }) => {
    const given = String(scalar).trim().toLowerCase();
    return words.find((word) => word === given || word === otherWords[given]);
  });
}

/** Reads the id of a cluster, with or without quotes. The setting is optional: returns undefined if absent. */
export function readClusterId(from: Mapping, key: string): string | undefined {
  const located = from.get(key);
  if (located === undefined) return undefined;
  // YAML parses an id that has only digits as a number, and a large number may lose digits. So the id is taken from the
  // text of the file.
  const { node, scalar } = located;
  const text = isScalar(node) && typeof scalar === "number" ? (node.source ?? "") : scalar;
  return readScalar(from, key, "16 hexadecimal digits", undefined, () =>
    typeof text === "string" && /^[0-9a-f]{16}$/i.test(text) ? text.toLowerCase() : undefined,
  );
}

const variablePattern = /\$\{[^}]*\}|\$\(\w+\)|\$[A-Za-z_]\w*|%[A-Za-z_]\w+%/;

/** Such a path is relative, so the data would lie in the working directory instead of on the intended volume. */
export function beginsWithVariable(path: string): boolean {
  return variablePattern.exec(path)?.index === 0;
}

export function readPath(from: Mapping, key: string, otherwise: string): string | undefined {
  const text = String(from.get(key)?.scalar);
  const wanted = text.startsWith("~")
    ? "a full path, because ~ stands only for the home directory of this process, as in ~/data (./~ is a directory " +
      "of that name)"
    : beginsWithVariable(text)
      ? "a full path, because kvraft expands no variables (with ./ in front, it names a directory that is really " +
        "called so, which an earlier start may have created)"
      : "a path as text";
  return readScalar(from, key, wanted, otherwise, (located) => pathIn(from, located));
}

/** Returns the path that a value names, with the home directory for a leading `~/`. Undefined if it is no path. */
export function pathIn(from: Mapping, { scalar, shown, line, key }: Located): string | undefined {
  if (typeof scalar !== "string" || scalar.trim() === "" || scalar.includes("\0")) return undefined;
  if (beginsWithVariable(scalar)) return undefined;
  const variable = variablePattern.exec(scalar);
  if (variable !== null)
    from.problems.warn(
      line,
      `${key}: ${shown} is used as it is written, because kvraft expands no variables such as ${abridged(variable[0])}; ` +
        "write the full path, or ~/ for the home directory, and move what is there already",
    );
  if (!scalar.startsWith("~")) return scalar;
  return /^~(\/|$)/.test(scalar) && from.homeDir !== "" ? from.homeDir + scalar.slice(1) : undefined;
}

/**
 * Reads the host name or IP address at which clients and other servers find a server. Refuses 0.0.0.0 and ::, because
 * nobody can connect to them.
 */
export function readHost(from: Mapping, key: string): string | undefined {
  const scalar = from.get(key)?.scalar;
  const isAny = typeof scalar === "string" && isHost(scalar) && isAnyHost(scalar);
  const wanted = isAny
    ? "an address at which others find this server; to listen on all addresses, set the key listen"
    : "an IP address or a host name";
  return readScalar(from, key, wanted, undefined, () =>
    typeof scalar === "string" && isHost(scalar) && !isAny ? canonicalHost(scalar) : undefined,
  );
}

/** Reads an address to listen on. `:8001` is `0.0.0.0:8001`. The setting is optional: returns undefined if absent. */
export function readListen(
  from: Mapping,
  key: string,
  example = '0.0.0.0:5001 or "[::]:5001"',
): Address | undefined {
  if (from.get(key) === undefined) return undefined;
  return readScalar(from, key, `HOST:PORT, such as ${example}`, undefined, ({ scalar }) =>
    typeof scalar === "string" ? parseListenAddress(scalar) : undefined,
  );
}

export function parseListenAddress(text: string): Address | undefined {
  return parseAddress(text.replace(/^:(?=\d+$)/, "0.0.0.0:"));
}

/** Reads a list that is not empty, or its items in one text with commas. Returns undefined if it is absent or wrong. */
export function readItems<T>(
  from: Mapping,
  key: string,
  wanted: string,
  parse: (text: string) => T | undefined,
): T[] | undefined {
  const whole = from.get(key);
  if (whole === undefined) return undefined;
  const items =
    isSeq(whole.node) || /^\[.*\]$/s.test(String(whole.scalar))
      ? from.list(key, wanted)
      : String(whole.scalar ?? "")
          .split(",")
          .map((scalar) => ({ ...whole, scalar }));
  if (items === undefined) return undefined;
  const values = items.map(({ scalar }) => parse(String(scalar ?? "").trim()));
  if (values.length > 0 && values.every((value) => value !== undefined)) return values;
  const wrong = items[values.indexOf(undefined)] ?? whole;
  from.problems.add(wrong.line, wrong.key, wrong.shown, wanted);
  return undefined;
}

/** Like `readName`, but takes the name as it is written. */
export function readMemberName(from: Mapping, key: string): string | undefined {
  if (from.get(key) === undefined) return undefined;
  return readScalar(
    from,
    key,
    "a text of at most 253 bytes, without control characters",
    undefined,
    ({ scalar }) => (typeof scalar === "string" && isMemberName(scalar) ? scalar : undefined),
  );
}

/** Reads a few punctuation marks of ASCII. A backslash is none, because it begins the escapes in printed keys. */
export function readPunctuation(from: Mapping, key: string): string | undefined {
  if (from.get(key) === undefined) return undefined;
  return readScalar(
    from,
    key,
    'up to 8 punctuation marks other than \\, such as "/:"',
    undefined,
    ({ scalar }) =>
      typeof scalar === "string" && /^[!-/:-@[\]-`{-~]{1,8}$/.test(scalar) ? scalar : undefined,
  );
}

/** Reads the name of a server, and returns it in lower case. The setting is optional: returns undefined if absent. */
export function readName(from: Mapping, key: string): string | undefined {
  if (from.get(key) === undefined) return undefined;
  const wanted =
    "a name of at most 63 letters, digits, -, _ and . that begins with a letter and is no node id, such as alpha";
  return readScalar(from, key, wanted, undefined, ({ scalar }) =>
    typeof scalar === "string" && isServerName(scalar.toLowerCase()) ? scalar.toLowerCase() : undefined,
  );
}

/** Reads a port, which may be a number or text. */
export function readPort(from: Mapping, key: string, otherwise?: number): number | undefined {
  return readScalar(from, key, "a port from 1 to 65535", otherwise, ({ scalar }) => {
    const isDigits = typeof scalar === "string" && /^\d{1,5}$/.test(scalar);
    const port = isDigits ? Number(scalar) : scalar;
    return typeof port === "number" && isPort(port) ? port : undefined;
  });
}

export function readScalar<T>(
  from: Mapping,
  key: string,
  wanted: string,
  otherwise: T | undefined,
  accept: (located: Located) => T | undefined,
  format: (value: T) => string = String,
): T | undefined {
  const located = from.get(key);
  if (located === undefined && otherwise !== undefined) {
    from.recordDefault(key, format(otherwise));
    return otherwise;
  }
  const value = located === undefined ? undefined : accept(located);
  if (value === undefined)
    from.problems.add(
      located?.line ?? from.lineOf(key),
      from.pathOf(key),
      located?.shown ?? "nothing",
      wanted,
    );
  return value;
}

function quantity(
  scalar: unknown,
  parse: (text: string) => number | undefined,
  range: NumberRange,
): number | undefined {
  const value = typeof scalar === "string" ? parse(scalar) : scalar;
  return typeof value === "number" && Number.isInteger(value) && isWithin(value, range) ? value : undefined;
}

function isWithin(value: number, range: NumberRange): boolean {
  return value >= range.min && value <= range.max;
}
