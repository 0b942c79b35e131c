import { parseDurationWithUnit } from "../../config/units.ts";
import { ttlMsMax, ttlMsMin } from "../../wire/state-limits.ts";

export const wantedTtl = "a duration from 10ms to 10 years with its unit (ms, s, m, h, d), like 10s";

/** Parses a TTL, on the command line as in JSON and in a URL. Returns undefined unless it is `wantedTtl`. */
export function parseTtlMs(text: string): number | undefined {
  const ms = parseDurationWithUnit(text) ?? 0;
  return ms >= ttlMsMin && ms <= ttlMsMax ? ms : undefined;
}
