import { checkTtl, type GivenLifetime, lifetimeOf, type PutLifetime } from "./given-lifetime.ts";

/**
 * The lifetime in `modify` and `update`. Without these options, the key keeps its TTL and its lease. `ttlMs` and `expires`
 * are refused for a key that has a TTL, because they could mean either of the two options below. `lease` is refused
 * for a key with another lease, and for a key with a TTL unless an option says what becomes of that TTL.
 */
export interface ModifiedLifetime extends GivenLifetime {
  /** The TTL of the key if this call creates it, in ms. */
  readonly ttlMsIfNew?: number | undefined;
  /** The TTL of the key after this call, in ms, whatever it was before. */
  readonly renewTtlMs?: number | undefined;
}

/** Gets the present lifetime of a key, or undefined for a missing key, and returns that for the put. */
export type NextLifetime = (present: PutLifetime | undefined) => PutLifetime;

/** Throws TypeError for an invalid option, and so does the result for an ambiguous one. `action` follows "Cannot". */
export function nextLifetimeOf(action: string, given: ModifiedLifetime): NextLifetime {
  const names = (["ttlMs", "expires", "ttlMsIfNew", "renewTtlMs"] as const).filter(
    (name) => given[name] !== undefined,
  );
  if (names.length > 1)
    throw new TypeError(`Cannot use ${names.join(" and ")} together: give only one of them`);
  const asked = lifetimeOf(given);
  const { ttlMs, expires, ttlMsIfNew, renewTtlMs } = given;
  if (ttlMsIfNew !== undefined) checkTtl(ttlMsIfNew, "ttlMsIfNew");
  if (renewTtlMs !== undefined) checkTtl(renewTtlMs, "renewTtlMs");

  const expiryOf = (present: PutLifetime | undefined): PutLifetime["expiry"] => {
    const own = present?.expiry;
    if (renewTtlMs !== undefined) return { ttlMs: renewTtlMs };
    if (ttlMsIfNew !== undefined && present === undefined) return { ttlMs: ttlMsIfNew };
    if (ttlMs === "none") return undefined;
    if (typeof asked.expiry !== "object") return own;
    if (own === undefined || (typeof own === "object" && "atMs" in own && own.atMs === expires))
      return asked.expiry;
    const toKeep = action === "rename" ? `leave out ${names[0]}` : "use ttlMsIfNew";
    throw new TypeError(
      `Cannot ${action} with ${names[0]}: the key has a TTL already; ` +
        `${toKeep} to keep that TTL, or use renewTtlMs to replace it`,
    );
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
