import { type GivenLifetime, isLeaseId } from "../../client/arguments/given-lifetime.ts";
import { parseTtlMs, wantedTtl } from "../../protocols/json/ttl.ts";
import { durationWithUnit, parsedFlag, usageError } from "../args.ts";
import type { Call, Flag, Syntax } from "../context.ts";

/** The flags that say how long a stored key lives. */
export const lifetimeFlags = [
  {
    name: "ttl",
    value: "DURATION",
    summary: "delete the key after this time, like 10s or 7d; keep: as before",
  },
  { name: "lease", value: "ID", summary: "delete the key when this lease ends; keep: as before" },
] as const satisfies readonly Flag[];

/** Returns the values of --ttl and --lease. Throws a UsageError when one is not valid. */
export function lifetimeIn({ flags }: Call<"ttl" | "lease">, command: Syntax): GivenLifetime {
  const [ttl, lease] = [flags.get("ttl"), flags.get("lease")];
  return {
    ...(typeof ttl === "string" && { ttlMs: ttl === "keep" ? ttl : parseTtl(ttl, command) }),
    ...(typeof lease === "string" && { lease: lease === "keep" ? lease : parseLeaseId(lease, command) }),
  };
}

/** Parses a time to live such as "10s" into ms. Throws a UsageError when it is malformed or out of range. */
export function parseTtl(text: string, command: Syntax): number {
  const ttlMs = parseTtlMs(text);
  if (ttlMs !== undefined) return ttlMs;
  throw usageError(`The TTL is ${JSON.stringify(text)}, must be ${wantedTtl}`, command);
}

/** Returns the value of --wait in ms, or undefined without that flag. */
export function waitMsOf(
  call: Call<"wait">,
  command: Syntax,
  wanted = "a duration with its unit, like 30s",
): number | undefined {
  return parsedFlag(call, "wait", command, wanted, (text) => (text === "0" ? 0 : durationWithUnit(text)));
}

export function parseLeaseId(text: string, command: Syntax): string {
  if (isLeaseId(text)) return text.toLowerCase();
  const wanted = "16 hexadecimal digits that are not all 0, as lease grant prints them";
  throw usageError(`The id of the lease is ${JSON.stringify(text)}, must be ${wanted}`, command);
}

/** Returns a remaining time in seconds, such as 9.98s. `parseDuration` reads this form. */
export function formatRemaining(ms: number): string {
  return `${ms / 1000}s`;
}
