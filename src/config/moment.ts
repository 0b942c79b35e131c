/** The one reader of moments, for `--to` and `--since` of all commands, and for a rollback over HTTP. */
import { orUndefined } from "../lib/or-undefined.ts";
import { spelledTime } from "./spelled-time.ts";
import { parseDurationWithUnit } from "./units.ts";

export type GivenMoment =
  { readonly revision: number } | { readonly ageMs: number } | { readonly timeMs: number };

/** A time may lie this many ms in the future, because the clock of this machine may be behind that of the cluster. */
const aheadMsMax = 60_000;
const example = "2026-11-25T08:00:00Z or 2026-11-25T09:00:00+01:00";
const forms = `a revision from 1, a duration such as 10m, @SECONDS, or a time such as ${example}`;

/** Maps time zone abbreviations to UTC offsets. BST, CDT, CST, IST and PST are left out, because they are ambiguous. */
const offsets: ReadonlyMap<string, string> = new Map(
  Object.entries({
    "-10:00": "HST",
    "-09:00": "AKST",
    "-08:00": "AKDT",
    "-07:00": "MST PDT",
    "-06:00": "MDT",
    "-05:00": "EST",
    "-04:00": "EDT",
    "+00:00": "WET",
    "+01:00": "CET WEST WAT",
    "+02:00": "CEST EET CAT SAST",
    "+03:00": "EEST EAT MSK",
    "+05:00": "PKT",
    "+07:00": "WIB",
    "+08:00": "HKT AWST",
    "+09:00": "JST KST",
    "+09:30": "ACST",
    "+10:00": "AEST",
    "+10:30": "ACDT",
    "+11:00": "AEDT",
    "+12:00": "NZST",
    "+13:00": "NZDT",
  }).flatMap(([offset, names]) => names.split(" ").map((name) => [name, offset] as const)),
);

/**
 * Returns the moment, or why the text is none, as the end of a sentence that begins with the text. `other` is a word
 * that the caller takes besides moments.
 */
export function parseMoment(text: string, nowMs: number, other = ""): GivenMoment | string {
  if (/^[1-9]\d{0,15}$/.test(text) && Number.isSafeInteger(Number(text))) return { revision: Number(text) };
  const ago = /^(?:an?(?= ))?(.*) ago$/.exec(text)?.[1]?.replace(/^ /, "1");
  const ageMs = parseDurationWithUnit(ago ?? text);
  if (ageMs !== undefined && ageMs > 0) return { ageMs };
  const wanted = `must be ${other && `${other}, `}${forms}`;
  if (text.length > 100) return wanted;
  const timeMs = instantOf(text);
  if (timeMs !== undefined && timeMs <= nowMs + aheadMsMax) return { timeMs };
  if (timeMs !== undefined) return `which is in the future; check its zone${other && `, or use ${other}`}`;
  const inUtc = text.replace(/(:\d\d(?: [AP]M)?) (?![AP]M)[A-Z]{3,4}\b/, "$1 UTC");
  if (inUtc !== text && instantOf(inUtc) !== undefined)
    return "whose zone can mean several offsets; it must be an offset, as from date -R or date -Iseconds";
  if ((instantOf(text.replace(/\d:[\d:.]+( [AP]M)?/, "$& UTC")) ?? instantOf(`${text}T00:00Z`)) !== undefined)
    return `which has no time zone; write it as ${example}`;
  return wanted;
}

function instantOf(text: string): number | undefined {
  if (/^@\d+(\.\d+)?$/.test(text)) return Math.floor(1000 * Number(text.slice(1)));
  // Go, git and systemd print ISO 8601 with ` +0100 CET`, ` +0100` or ` UTC`.
  const iso = text.replace(/ ([+-][\d:]+)( [A-Z]+)?$/, "$1").replace(/ ?(UTC|GMT)$/, "Z");
  const spelled = text
    .replace(/(?<=:\d\d(?:\.\d+)?(?: [AP]M)? )[A-Z]{3,4}\b/, (name) => offsets.get(name) ?? name)
    // git log prints the year between the time and the zone.
    .replace(/ (\d{4}) ([+-]\d{4})$/, " $2 $1");
  return (
    orUndefined(() => Temporal.Instant.from(iso).epochMilliseconds) ??
    (orUndefined(() => spelledTime(spelled, {}, "")) || undefined)
  );
}
