/** The one reader of moments, for `--to` and `--since` of all commands. */
import { parseRollbackTarget } from "../../client/writes/rollback.ts";
import { orUndefined } from "../../lib/or-undefined.ts";
import { abridged } from "../../lib/text.ts";
import { usageError } from "../args.ts";
import type { Call, Client, Syntax } from "../context.ts";
import { spelledTime } from "./spelled-time.ts";

export type GivenMoment =
  { readonly revision: number } | { readonly ageMs: number } | { readonly timeMs: number };

/** A time may lie this many ms in the future, because the clock of this machine may be behind that of the cluster. */
const aheadMsMax = 60_000;
const example = "2026-11-25T08:00:00Z or 2026-11-25T09:00:00+01:00";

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

/** Returns undefined without the flag. Throws a UsageError. `others` names what the command takes besides moments. */
export function momentFlag<Name extends string>(
  { flags }: Call<Name>,
  name: NoInfer<Name>,
  command: Syntax,
  others = "",
): GivenMoment | undefined {
  const text = flags.get(name)?.toString().trim();
  if (text === undefined) return undefined;
  const refusal = (why: string) =>
    usageError(`--${name} is ${JSON.stringify(abridged(text))}, ${why}`, command);
  const ago = /^(?:an?(?= ))?(.*) ago$/.exec(text)?.[1]?.replace(/^ /, "1");
  const target = parseRollbackTarget(ago ?? text);
  if (target !== undefined && (ago === undefined || "ageMs" in target)) return target;
  const timeMs = text.length > 100 ? undefined : instantOf(text);
  if (timeMs !== undefined && timeMs <= Date.now() + aheadMsMax) return { timeMs };
  if (timeMs !== undefined)
    throw refusal(`which is in the future; check its zone${others && `, or use --${name} ${others}`}`);
  const inUtc = text.replace(/(:\d\d(?: [AP]M)?) (?![AP]M)[A-Z]{3,4}\b/, "$1 UTC");
  if (inUtc !== text && instantOf(inUtc) !== undefined)
    throw refusal(
      "whose zone can mean several offsets; it must be an offset, as from date -R or date -Iseconds",
    );
  if ((instantOf(text.replace(/\d:[\d:.]+( [AP]M)?/, "$& UTC")) ?? instantOf(`${text}T00:00Z`)) !== undefined)
    throw refusal(`which has no time zone; write it as ${example}`);
  throw refusal(
    `must be ${others && `${others}, `}a revision from 1, a duration such as 10m, @SECONDS, or a time such as ${example}`,
  );
}

/** Turns a time into an age. The history has the cluster's times, and the clock of this machine may differ. */
export async function targetAt(
  client: Client,
  moment: GivenMoment,
): Promise<Exclude<GivenMoment, { timeMs: number }>> {
  if (!("timeMs" in moment)) return moment;
  const startMs = Date.now();
  const times = (await client.status()).flatMap(({ wallTimeMs }) => wallTimeMs ?? []);
  const nowMs = Date.now();
  const clusterMs = times.length === 0 ? nowMs : Math.max(...times);
  const aheadMs = clusterMs - Math.min(nowMs, Math.max(startMs, clusterMs));
  return { ageMs: Math.max(0, Math.round(nowMs + aheadMs - moment.timeMs)) };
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
