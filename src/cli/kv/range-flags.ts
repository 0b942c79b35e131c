import { type Bytes, compareBytes, emptyBytes } from "../../lib/bytes.ts";
import { type KeyRange, rangeWithin } from "../../wire/key-range.ts";
import { parsedFlag, type UsageError, usageError } from "../args.ts";
import type { Call, Flag, Syntax } from "../context.ts";
import { decodeArgument } from "../output/output.ts";

export const prefixFlag = {
  name: "prefix",
  value: "P",
  summary: "all keys that begin with P",
  takesBytes: true,
} as const satisfies Flag;
export const allFlag = { name: "all", summary: "all keys" } as const satisfies Flag;
/** The flags that choose a range of keys. */
export const rangeFlags = [
  prefixFlag,
  { name: "start", value: "KEY", summary: "only this key and the keys after it", takesBytes: true },
  { name: "end", value: "KEY", summary: "only the keys before this one", takesBytes: true },
] as const satisfies readonly Flag[];
export type RangeFlagName = (typeof rangeFlags)[number]["name"];
export const limitFlag = { name: "limit", value: "N", summary: "print at most N lines" } as const;
export const revisionFlag = {
  name: "revision",
  value: "N",
  summary: "read the data as it was at revision N",
} as const satisfies Flag;

/** Returns the value of the flag `name` as bytes, decoding --hex or --base64. Undefined when the flag was not given. */
export function bytesFlag<Name extends string>(call: Call<Name>, name: NoInfer<Name>): Bytes | undefined {
  const text = call.flags.get(name);
  return typeof text === "string" ? decodeArgument(text, call.settings.encoding, name) : undefined;
}

/**
 * Returns the prefix of the keys that a command changes or grants. It is empty for --all, and undefined without either
 * flag. Throws a UsageError for an empty --prefix.
 */
export function prefixOrAll(call: Call<"prefix" | "all">, command: Syntax): Bytes | undefined {
  const prefix = bytesFlag(call, "prefix");
  if (prefix?.length === 0) throw emptyBoundError("prefix", command);
  if (!call.flags.has("all")) return prefix;
  if (prefix === undefined) return emptyBytes;
  throw usageError(`${command.name} found --all and --prefix; give only one of them`, command);
}

/** An empty prefix or start covers all keys, but is most often a variable that was not set. */
export function emptyBoundError(name: "prefix" | "start", command: Syntax): UsageError {
  return usageError(`--${name} is empty, which would mean all keys; if you mean that, write --all`, command);
}

/**
 * Returns the range of keys that begin with `prefix` (default: --prefix) and lie between --start and --end. Throws a
 * UsageError when --end is empty or before --start.
 */
export function rangeOfFlags(
  call: Call<RangeFlagName>,
  command: Syntax,
  prefix = bytesFlag(call, "prefix"),
): KeyRange {
  const [start, end] = [bytesFlag(call, "start"), bytesFlag(call, "end")];
  // An empty --end would match no key. Refuse it, because it usually comes from an unset shell variable.
  if (end?.length === 0) throw usageError("--end is empty; leave it out to read up to the last key", command);
  if (start !== undefined && end !== undefined && compareBytes(start, end) > 0)
    throw usageError(
      `--start is ${JSON.stringify(call.flags.get("start"))}, and --end is ${JSON.stringify(call.flags.get("end"))}, ` +
        "which is before it; wanted the lower key as --start",
      command,
    );
  return rangeWithin(prefix, start, end);
}

/** Converts a range to options for the client library, omitting `end` when it is undefined. */
export function rangeOptions({ start, end }: KeyRange): { start: Bytes; end?: Bytes } {
  return end === undefined ? { start } : { start, end };
}

/** Parses the flag `name` as an integer of at least `min`, or throws a UsageError. Undefined when it was not given. */
export function numberFlag<Name extends string>(
  call: Call<Name>,
  name: NoInfer<Name>,
  command: Syntax,
  min = 1,
): number | undefined {
  return parsedFlag(call, name, command, `a whole number from ${min} to ${Number.MAX_SAFE_INTEGER}`, (text) =>
    wholeNumber(text, min),
  );
}

/** Parses a decimal integer from `min` to `max`. Returns undefined for any other text. */
export function wholeNumber(text: string, min = 0, max = Number.MAX_SAFE_INTEGER): number | undefined {
  const number = /^\d{1,16}$/.test(text) ? Number(text) : Number.NaN;
  return number >= min && number <= max ? number : undefined;
}
