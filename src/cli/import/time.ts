import { expiresMsMax } from "../../client/arguments/given-lifetime.ts";
import { spelledTime } from "../../config/spelled-time.ts";
import { abridged } from "../../lib/text.ts";
import { damaged, type ReadingOptions } from "./reading.ts";

/** Returns the field `expires` in ms since 1970. The result is the same on every machine, whatever its zone and language. */
export function timeOf(field: unknown, options: ReadingOptions): number | undefined {
  const text =
    typeof field === "object" && field !== null ? JSON.stringify(field) : String(field ?? "").trim();
  if (text === "") return undefined;
  const shown = `"expires" is ${JSON.stringify(abridged(text))}`;
  const timeMs = text.length > 100 ? 0 : (plainTime(text) ?? spelledTime(text, options, shown));
  if (timeMs > 0 && timeMs <= expiresMsMax) return timeMs;
  throw damaged('"expires" is not a time after 1970 such as "2030-12-01T00:00:00.000Z"');
}

function plainTime(text: string): number | undefined {
  if (/^\d{4}-\d\d-\d\dT[\d:.]+(Z|[+-]\d\d:\d\d)$/.test(text)) return Date.parse(text);
  // From 2001 to 2286, seconds since 1970 have 10 digits, and milliseconds 13.
  if (/^\d{10}(\.\d+)?$/.test(text)) return Math.round(1000 * Number(text));
  return /^\d{13}$/.test(text) ? Number(text) : undefined;
}

export function isTimeZone(name: string): boolean {
  try {
    return Temporal.Now.zonedDateTimeISO(name) !== undefined;
  } catch {
    return false;
  }
}
