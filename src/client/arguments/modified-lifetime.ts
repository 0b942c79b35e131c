import { checkTtl, type GivenLifetime, lifetimeOf, type PutLifetime } from "./given-lifetime.ts";

/**
 * The lifetime in `modify` and `update`. Without these options, the key keeps its TTL and its lease. `lease` is refused
 * for a key with another lease, and for a key with a TTL unless an option says what becomes of that TTL.
 */
export interface ModifiedLifetime extends Omit<GivenLifetime, "ttlMs"> {
  /** A number is refused, because it could mean either `ttlMsIfNew` or `renewTtlMs`. */
  readonly ttlMs?: "keep" | "none" | undefined;
  /** The TTL of the key if this call creates it, in ms. */
  readonly ttlMsIfNew?: number | undefined;
  /** The TTL of the key after this call, in ms, whatever it was before. */
  readonly renewTtlMs?: number | undefined;
}

/** Gets the present lifetime of a key, or undefined for a missing key, and returns that for the put. */
export type NextLifetime = (present: PutLifetime | undefined) => PutLifetime;

/** Throws TypeError for an invalid option, and so does the result for an ambiguous lease. `action` follows "Cannot". */
export function nextLifetimeOf(action: string, given: ModifiedLifetime): NextLifetime {
  const names = (["ttlMs", "expires", "ttlMsIfNew", "renewTtlMs"] as const).filter(
    (name) => given[name] !== undefined,
  );
  if (names.length > 1)
    throw new TypeError(`Cannot use ${names.join(" and ")} together: give only one of them`);
  const asked = lifetimeOf(given);
  const { ttlMs, expires, ttlMsIfNew, renewTtlMs } = given;
  if (typeof ttlMs === "number") {
    const toKeep =
      action === "rename" ? "leave it out to keep the TTL" : "use ttlMsIfNew to set it only for a new key";
    throw new TypeError(
      `Cannot ${action} with a number in ttlMs, because the key may have a TTL already: ` +
        `use renewTtlMs to set the TTL each time, or ${toKeep}`,
    );
  }
  if (ttlMsIfNew !== undefined) checkTtl(ttlMsIfNew, "ttlMsIfNew");
  if (renewTtlMs !== undefined) checkTtl(renewTtlMs, "renewTtlMs");

  const expiryOf = (present: PutLifetime | undefined): PutLifetime["expiry"] => {
    if (renewTtlMs !== undefined) return { ttlMs: renewTtlMs };
    if (ttlMsIfNew !== undefined && present === undefined) return { ttlMs: ttlMsIfNew };
    return ttlMs === "none" || expires !== undefined ? asked.expiry : present?.expiry;
  };
  const leaseOf = (present: PutLifetime | undefined): PutLifetime["lease"] => {
    const own = present?.lease;
    if (given.lease === undefined || asked.lease === "keep" || asked.lease === own) return own;
    if (given.lease === "none") return undefined;
    if (own !== undefined)
      throw new TypeError(
        `Cannot ${action} with lease: the key has another lease; leave out lease to keep that one, or get the key and ` +
          "put it with the new lease in transact",
      );
    if (present?.expiry !== undefined && names.length === 0)
      throw new TypeError(
        `Cannot ${action} with lease: the key has a TTL; leave out lease to keep only the TTL, or add ` +
          'ttlMs: "none" to replace the TTL, or ttlMs: "keep" to have both',
      );
    return asked.lease;
  };
  return (present) => ({ lease: leaseOf(present), expiry: expiryOf(present) });
}

/** Throws TypeError if a put of a key that was read would drop its TTL or its lease without saying so. */
export function checkStatesLifetime(
  key: () => string,
  present: PutLifetime | undefined,
  given: GivenLifetime,
): void {
  const dropsTtl = present?.expiry !== undefined && given.ttlMs === undefined && given.expires === undefined;
  const dropsLease = present?.lease !== undefined && given.lease === undefined;
  if (!dropsTtl && !dropsLease) return;
  const options = (value: string): string =>
    [dropsTtl && `ttlMs: "${value}"`, dropsLease && `lease: "${value}"`].filter(Boolean).join(", ");
  const what = [dropsTtl && "TTL", dropsLease && "lease"].filter(Boolean).join(" and ");
  throw new TypeError(
    `Cannot put ${key()}: the put would remove the key's ${what}; use modify, or give {${options("keep")}} to keep ` +
      `the ${what}, or {${options("none")}} to remove the ${what}`,
  );
}
