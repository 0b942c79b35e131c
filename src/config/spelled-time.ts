import { KvraftError } from "../lib/error.ts";

export interface TimeOptions {
  readonly timeZone?: string | undefined;
  readonly dateOrder?: "dmy" | "mdy" | undefined;
}

const months = "january february march april may june july august september october november december".split(
  " ",
);
const clock = /(?:t|\b)(\d\d?):(\d\d)(?::(\d\d)(?:[.,](\d{1,9}))?)?(?: ?([ap])\.?m\b\.?)?/;
const zone = /^ ?(?:(?:utc|gmt)? ?([+-]\d\d?)(?::?(\d\d))?(?: [a-z]{3,5}$)?|(?:z|utc|gmt)\b)/;

/** Date.parse would guess the zone and the order of day and month. Returns 0 if the text is no time. */
export function spelledTime(given: string, { timeZone, dateOrder }: TimeOptions, shown: string): number {
  const text = given
    .toLowerCase()
    .replaceAll(/\s+/g, " ")
    .replace(/ ?(\(.*\)|\[.*\])$/, "")
    .replace(/^(\d{4})(\d\d)(\d\d)t(\d\d)(\d\d)(\d\d)/, "$1-$2-$3t$4:$5:$6");
  const time = clock.exec(text);
  const [, hours = "0", minutes = "0", seconds = "0", fraction = "", half] = time ?? [];
  const after = time === null ? "" : text.slice(time.index + time[0].length);
  const offset = zone.exec(after);
  const date = dateOf(`${text.slice(0, time?.index)} ${after.slice(offset?.[0].length)}`, dateOrder, shown);
  if (date === undefined || (half !== undefined && Number(hours) > 12)) return 0;
  if (offset === null && timeZone === undefined)
    throw new KvraftError(
      "INVALID_ARGUMENT",
      `${shown}, which has no time zone; name it, as in --time-zone UTC or --time-zone Europe/Berlin`,
    );
  const [, offsetHours = "+00", offsetMinutes = "00"] = offset ?? [];
  const fields = {
    ...date,
    hour: half === undefined ? Number(hours) : (Number(hours) % 12) + (half === "p" ? 12 : 0),
    minute: Number(minutes),
    second: Number(seconds),
    millisecond: Number(fraction.padEnd(3, "0").slice(0, 3)),
    timeZone:
      offset === null
        ? timeZone!
        : `${offsetHours[0]}${offsetHours.slice(1).padStart(2, "0")}:${offsetMinutes}`,
  };
  try {
    return Temporal.ZonedDateTime.from(fields, { overflow: "reject" }).epochMilliseconds;
  } catch {
    return 0;
  }
}

function dateOf(
  text: string,
  order: TimeOptions["dateOrder"],
  shown: string,
): { year: number; month: number; day: number } | undefined {
  const parts = text
    .replaceAll(/\b(mon|tue|wed|thu|fri|sat|sun)[a-z]*|(?<=\d)(st|nd|rd|th)\b|\bat\b/g, "")
    .split(/[ ,./年月日-]+/)
    .filter((part) => part !== "");
  const yearAt = parts.findIndex((part) => /^\d{4}$/.test(part));
  if (parts.length !== 3 || yearAt === -1) return undefined;
  const [first = "", second = ""] = parts.toSpliced(yearAt, 1);
  const monthOf = (part: string) =>
    1 + months.findIndex((month) => part.length >= 3 && month.startsWith(part));
  const dated = (month: string, day: string) => ({
    year: Number(parts[yearAt]),
    month: monthOf(month) || Number(month),
    day: Number(day),
  });
  if (monthOf(second) > 0) return dated(second, first);
  if (monthOf(first) > 0 || yearAt === 0) return dated(first, second);
  if (order !== undefined) return order === "mdy" ? dated(first, second) : dated(second, first);
  if (Number(first) > 12 || Number(first) === Number(second) || /\d\.\d/.test(text))
    return dated(second, first);
  if (Number(second) > 12) return dated(first, second);
  throw new KvraftError(
    "INVALID_ARGUMENT",
    `${shown}, in which the day or the month may be first; give --date-order dmy or --date-order mdy`,
  );
}
