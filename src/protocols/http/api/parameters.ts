/** The API's path and query parameters. One table drives both their validation and their OpenAPI description. */

import { isLeaseId } from "../../../client/arguments/given-lifetime.ts";
import { suggest } from "../../../config/suggest.ts";
import { durationPattern, parseDurationWithUnit } from "../../../config/units.ts";
import { type Bytes, fromHex, fromUtf8, fromUtf8Strict } from "../../../lib/bytes.ts";
import { usageDepthMax } from "../../../wire/reports/usage-page.ts";
import { badRequest, quoted } from "../../http1/http-error.ts";
import { parseTtlMs } from "../../json/ttl.ts";
import { listRowsDefault, listRowsMax, lockWaitMsMax } from "../api-limits.ts";

interface Parameter<Value> {
  readonly description: string;
  readonly schema: object;
  /** A description of the valid values, for error messages. */
  readonly wanted: string;
  /** Parses the parameter's value. Returns undefined if it is not valid. `text` holds raw bytes, as a Latin-1 string. */
  readonly parse: (text: string, isHex: boolean) => Value | undefined;
}

function bytes(description: string): Parameter<Bytes> {
  return {
    description,
    schema: { type: "string", examples: ["a"] },
    wanted: "two hexadecimal digits for each byte",
    parse: (text, isHex) => (isHex ? fromHex(text) : new Uint8Array(Buffer.from(text, "latin1"))),
  };
}

function whole(description: string, maximum = 10 ** 15): Parameter<number> {
  return {
    description,
    schema: { type: "integer", minimum: 1, maximum },
    wanted: `a whole number from 1 to ${maximum}`,
    parse: (text) => (/^[1-9]\d{0,15}$/.test(text) && Number(text) <= maximum ? Number(text) : undefined),
  };
}

function flag(description: string): Parameter<boolean> {
  return {
    description,
    schema: { type: "boolean" },
    wanted: "1, 0, true or false",
    parse: (text) => (/^(|1|true)$/.test(text) ? true : /^(0|false)$/.test(text) ? false : undefined),
  };
}

function name(description: string, example: string): Parameter<string> {
  return {
    description,
    schema: { type: "string", minLength: 1, examples: [example] },
    wanted: "UTF-8 text",
    parse: (text) => fromUtf8Strict(Buffer.from(text, "latin1")),
  };
}

/** The parameter `ttl` where `keep` has no meaning. */
export const leaseTtl = {
  description: "The TTL, such as 10s.",
  schema: { type: "string", pattern: `^${durationPattern}$`, examples: ["10s"] },
};

/** The parameter `lease` of a lock. */
export const lockLease = {
  description: "The id of the lease that holds the lock. Each contender needs its own.",
  schema: { type: "string", pattern: "^[0-9a-f]{16}$" },
};

export const parameters = {
  key: bytes("The key."),
  name: bytes("The name of the lock."),
  prefix: bytes("Only keys that begin with these bytes."),
  start: bytes("Only this key and higher keys."),
  end: bytes("Only keys below this key."),
  after: bytes("Only keys above this key."),
  separator: bytes(
    "Keys that have these bytes after the prefix are grouped into prefixes, in the field `folders`.",
  ),
  separators: bytes(
    "Like separator, but each byte is one. A key is divided at the first of them that it contains.",
  ),
  revision: whole("Reads the database as it was at this revision."),
  from: whole("The first revision whose changes are wanted. Default: the next revision."),
  since: whole("Only the changes after this revision."),
  to: name("A revision, how long ago, or a time with its zone, as the command rollback takes them.", "10m"),
  listed: whole("How many keys of each kind a dry run lists. Default: 20.", listRowsMax),
  previewed: whole("The revision of a dry run. A key that has changed since then is a conflict."),
  dryRun: flag("Only shows what would change."),
  partial: flag("Takes back all keys that others have not written last, even if that divides a transaction."),
  limit: whole(`The maximum number of rows. Default: ${listRowsDefault}.`, listRowsMax),
  depth: whole("How many levels of prefixes are listed. Default: 1.", usageDepthMax),
  keys: flag("Lists only the keys."),
  count: flag("Counts the keys of the range instead of listing them."),
  reverse: flag("Lists the highest key first. It excludes `after`: limit the range with `start` and `end`."),
  stale: flag("Reads the data of this member, even without a majority. The newest writes may be missing."),
  all: flag("Allows an empty prefix, which means all keys."),
  previous: flag("Adds the record that the key had before the change."),
  authors: flag("Adds the time and the user of each change."),
  verbose: flag("Lists the checks that pass, too."),
  check: name("The name of one check.", "leader"),
  exclude: name("The names of checks to leave out, separated by commas.", "role"),
  holder: name("Tells others who holds the lock. It becomes the value of the lock's key.", "worker-1"),
  user: name("The name of the user.", "alice"),
  author: name("Only the changes of this user.", "deploy"),
  role: name("The name of the role.", "readers"),
  cluster: {
    description:
      "The id of the cluster for which the request is meant. A member of another cluster answers 421.",
    schema: { type: "string", pattern: "^[0-9a-f]{16}$" },
    wanted: "the 16 hexadecimal digits of a cluster's id",
    parse: (text) => (/^[\da-f]{16}$/i.test(text) ? text.toLowerCase() : undefined),
  },
  encoding: {
    description: "With hex, all keys in the path and in the query are hexadecimal digits.",
    schema: { type: "string", enum: ["hex"] },
    wanted: "hex",
    parse: (text) => (text === "hex" ? text : undefined),
  },
  ttl: {
    description: "The TTL, such as 10s. A put with keep does not change the TTL of the key.",
    schema: { type: "string", pattern: `^(keep|${durationPattern})$`, examples: ["10s"] },
    wanted: "a duration with a unit, from 10ms to 10 years, such as 30s",
    parse: (text): number | "keep" | undefined => (text === "keep" ? text : parseTtlMs(text)),
  },
  wait: {
    description: "How long to wait for the lock, such as 10s. Default: not at all.",
    schema: { type: "string", pattern: `^${durationPattern}$`, examples: ["1s"] },
    wanted: "a duration with a unit, up to 24h, such as 10s",
    parse: (text) => {
      const ms = text === "0" ? 0 : parseDurationWithUnit(text);
      return ms !== undefined && ms <= lockWaitMsMax ? ms : undefined;
    },
  },
  lease: {
    description: "The id of the lease with which the key expires. With keep, the key keeps its lease.",
    schema: { type: "string", pattern: "^(keep|[0-9a-f]{16})$" },
    wanted: "keep, or the 16 hexadecimal digits of a lease",
    parse: (text) => (text === "keep" || isLeaseId(text) ? text : undefined),
  },
  id: {
    description: "The id of the lease.",
    schema: { type: "string", pattern: "^[0-9a-f]{16}$" },
    wanted: "the 16 hexadecimal digits of a lease",
    parse: (text) => (isLeaseId(text) ? text.toLowerCase() : undefined),
  },
} satisfies Record<string, Parameter<unknown>>;

export type ParameterName = keyof typeof parameters;

/** The checked parameters of one request. */
export type GivenParameters = {
  readonly [Name in ParameterName]?: NonNullable<ReturnType<(typeof parameters)[Name]["parse"]>>;
};

/**
 * Checks the parameters of a request. Throws an HttpError. An unknown parameter is an error, because a mistyped `ttl` or
 * `prefix` would change what the request does. Each route knows `cluster`.
 */
export function parseParameters(
  ofPath: Readonly<Record<string, string>>,
  query: string,
  known: readonly ParameterName[],
): GivenParameters {
  const texts = new Map<ParameterName, string>();
  for (const key in ofPath) texts.set(key as ParameterName, withoutEscapes(ofPath[key]!));
  // `matchAll` copies its pattern, which is too costly for the many requests without a query.
  for (const [pair] of query === "" ? [] : query.matchAll(/[^&]+/g)) {
    const [word = ""] = pair.split("=", 1);
    const key = word === "cluster" ? word : known.find((each) => each === word);
    if (key === undefined) throw badRequest(`unknown parameter ${quoted(word)}; ${hintFor(word, known)}`);
    if (texts.has(key)) throw badRequest(`the parameter ${key} is there twice`);
    texts.set(key, withoutEscapes(pair.slice(word.length + 1).replaceAll("+", " ")));
  }
  const given: Record<string, unknown> = {};
  for (const [key, text] of texts) {
    given[key] = parameters[key].parse(text, texts.get("encoding") === "hex");
    if (given[key] === undefined)
      throw badRequest(`${key} is ${quoted(text)}, must be ${parameters[key].wanted}`);
  }
  return given;
}

/**
 * Throws an HttpError if the body of a route that reads none names a parameter which the query lacks, as a form or as JSON.
 * Otherwise `-d dryRun=1` would change keys. Other bodies pass, because some clients always send one.
 */
export function checkUnusedBody(body: Bytes, given: GivenParameters, known: readonly ParameterName[]): void {
  const text = fromUtf8(body.subarray(0, 4096));
  const name = known.find((each) => !(each in given) && new RegExp(`(^|&)${each}=|"${each}"`).test(text));
  if (name !== undefined) throw badRequest(`the parameter ${name} is in the body; move it into the query`);
}

function hintFor(word: string, known: readonly string[]): string {
  const near = suggest(word.slice(0, 32), [...known, "cluster"]);
  if (near !== undefined) return `did you mean ${near}?`;
  return known.length === 0 ? "this request has no parameters" : `wanted one of ${known.join(", ")}`;
}

/** Replaces each %XX by its byte. `decodeURIComponent` would refuse the bytes that are not UTF-8. */
function withoutEscapes(text: string): string {
  if (!text.includes("%")) return text;
  if (/%(?![\da-f]{2})/i.test(text))
    throw badRequest(`${quoted(text)} has a % without two hexadecimal digits; write a percent sign as %25`);
  return unescape(text);
}
