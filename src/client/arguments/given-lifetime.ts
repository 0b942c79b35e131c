import { ttlMsMax, ttlMsMin } from "../../wire/state-limits.ts";
import type { PutOperation } from "../../wire/transaction/transaction.ts";
import { shown } from "./given-options.ts";

/** A lease, or its id: 16 hexadecimal digits. */
export type GivenLease = string | { readonly id: string };

/**
 * Options of a put that make its key expire. By default, a put clears the key's previous TTL and lease;
 * `ttlMs: "keep"` and `lease: "keep"` preserve them, and `"none"` clears them explicitly.
 * A key with both is deleted as soon as either expires.
 */
export interface GivenLifetime {
  /** The servers delete the key after this time, in ms: from 10 ms to 10 years. */
  readonly ttlMs?: number | "keep" | "none" | undefined;
  /**
   * The servers delete the key at this time, in ms since 1970. A time in the past deletes the key at once. Cannot be
   * combined with `ttlMs`.
   */
  readonly expires?: number | undefined;
  /** The servers delete the key when this lease ends. If it has ended already, the write fails with `ErrNoLease`. */
  readonly lease?: GivenLease | undefined;
}

/** The fields of a put that say how long its key lives. */
export type PutLifetime = Pick<PutOperation, "lease" | "expiry">;

/** The largest allowed `expires`: the end of the year 9999, because dates in JSON output have four-digit years. */
export const expiresMsMax = Date.UTC(10_000) - 1;

export function givesLifetime({ ttlMs, expires, lease }: GivenLifetime): boolean {
  return ttlMs !== undefined || expires !== undefined || lease !== undefined;
}

/**
 * Converts the caller's expiry options into the fields of a put operation. "none" gives a field that is undefined. Throws
 * TypeError for an invalid option.
 */
export function lifetimeOf({ ttlMs, expires, lease }: GivenLifetime): PutLifetime {
  if (ttlMs !== undefined && expires !== undefined)
    throw new TypeError("Cannot use ttlMs and expires together: give only one of them");
  return {
    ...(lease !== undefined && {
      lease: lease === "keep" ? lease : lease === "none" ? undefined : leaseIdOf(lease),
    }),
    ...(ttlMs !== undefined && {
      expiry: ttlMs === "keep" ? ttlMs : ttlMs === "none" ? undefined : { ttlMs: checkTtl(ttlMs) },
    }),
    ...(expires !== undefined && { expiry: { atMs: checkExpires(expires) } }),
  };
}

/** Returns the lifetime of a key's record if it has one, and otherwise `fallback`. */
export function lifetimeOr(own: GivenLifetime | undefined, fallback: PutLifetime): PutLifetime {
  return own !== undefined && givesLifetime(own) ? lifetimeOf(own) : fallback;
}

export function checkTtl(given: number, name = "ttlMs"): number {
  if (Number.isInteger(given) && given >= ttlMsMin && given <= ttlMsMax) return given;
  throw new TypeError(
    `Cannot use ${shown(given)} as ${name}: wanted a whole number from ${ttlMsMin} to ${ttlMsMax} (10 years)`,
  );
}

function checkExpires(given: number): number {
  if (Number.isInteger(given) && given > 0 && given <= expiresMsMax) return given;
  throw new TypeError(`Cannot use ${shown(given)} as expires: wanted whole milliseconds since 1970`);
}

/** Whether `text` is a lease id: 16 hexadecimal digits, not all 0. All zeros means "no lease". */
export function isLeaseId(text: string): boolean {
  return /^(?!0{16})[0-9a-f]{16}$/i.test(text);
}

/** Returns the id of a lease. Throws TypeError when `given` is neither a lease nor an id. */
export function leaseIdOf(given: GivenLease): string {
  const id = typeof given === "string" ? given : given?.id;
  if (typeof id === "string" && isLeaseId(id)) return id.toLowerCase();
  throw new TypeError(
    `Cannot use ${shown(given)} as a lease: wanted a lease, or its id of 16 hexadecimal digits that are not all 0`,
  );
}
