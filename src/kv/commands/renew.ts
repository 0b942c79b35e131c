/**
 * The encoded body of a `renew` command, which keeps leases alive, and the payload of its result:
 *
 *     renew   := count varint, renewal*
 *     renewal := principal varint, ids bytes       a user's id, and lease ids of 8 bytes each
 *     payload := (ttlMs varint)*                   one for each lease id, in order; 0 if the lease has ended,
 *                                                  or has a key that the user may not write
 *
 * A client sends a single `renewal`, with `principal` 0. The leader replaces the 0 with the id of the logged-in user, if
 * any. It merges all renewals that arrive in one iteration of the event loop into one command. The client needs no session,
 * because renewing twice does no harm.
 *
 * A client that sends `acceptsUndecided` in place of the 0 may get `undecidedTtlMs` for a lease whose fate depends on a
 * command that is not applied yet. So that lease does not delay the answer for the others. Older leaders ignore the number.
 *
 * Example, the renewal of one lease: 01 00 08 0123456789ABCDEF.
 */

import type { Bytes } from "../../lib/bytes.ts";
import { ByteReader, ByteWriter, DecodeError } from "../../lib/codec.ts";
import { CommandHead } from "../command-head.ts";
import type { Execution, Steps } from "../execution.ts";
import { Overdue } from "../expiry/overdue.ts";
import { leaseIdBytes } from "../lease/lease-rows.ts";
import type { Result } from "../result.ts";
import type { State } from "../state.ts";
import { renewalsMax } from "../state-limits.ts";
import { isPermitted, type Rights } from "../users/permissions.ts";
import type { ReadonlyUserTable } from "../users/user-table.ts";

export const acceptsUndecided = 1;
/** No lease has this time to live. The client asks again without `acceptsUndecided`, and that answer waits. */
export const undecidedTtlMs = 1;

/** The leases that one request renews. */
export interface Renewal {
  readonly principal: number;
  readonly ids: Bytes;
}

/** Resets the deadline of each lease to the command's time plus the lease's time to live. The revision stays the same. */
export class RenewCommand extends CommandHead {
  readonly type = "renew";
  readonly renewals: readonly Renewal[];

  constructor(reader: ByteReader) {
    super(reader);
    this.renewals = decodeRenewals(reader);
  }
}

export function encodeRenew(writer: ByteWriter, { renewals }: RenewCommand): void {
  writer.varint(renewals.length);
  for (const { principal, ids } of renewals) {
    writer.varint(principal);
    writer.bytes(ids);
  }
}

/** Decodes the body of a `renew` command. Throws DecodeError if it is malformed or has more than `renewalsMax` leases. */
export function decodeRenewals(reader: ByteReader): Renewal[] {
  const renewals: Renewal[] = [];
  let leases = 0;
  for (let count = reader.varint(); count > 0; count--) {
    const [principal, ids] = [reader.varint(), reader.bytes()];
    if (ids.length === 0 || ids.length % leaseIdBytes !== 0)
      throw new DecodeError(
        `a renewal has ${ids.length} bytes of ids, wanted ${leaseIdBytes} for each of its leases`,
      );
    leases += ids.length / leaseIdBytes;
    if (leases > renewalsMax) throw new DecodeError(`a command renews more than ${renewalsMax} leases`);
    renewals.push({ principal, ids });
  }
  return renewals;
}

/** The command carries no password version, so the user's present one counts. The leader has checked the login. */
export function renewerRights(users: ReadonlyUserTable, principal: number): Rights {
  return users.rightsOf({ principal, userGeneration: users.withPrincipal(principal)?.generation ?? 0 });
}

/**
 * Applies a `renew` command. All leases are renewed in `finish`; `step` does nothing. `finishSteps` counts the leases, so
 * that the state machine knows how much work was done and when to yield to the event loop.
 */
export class RenewExecution implements Execution {
  readonly readBytes = 0;
  readonly isLarge = false;
  finishSteps = 0;
  readonly #state: State;
  readonly #renewals: readonly Renewal[];

  constructor(state: State, { renewals }: RenewCommand) {
    this.#state = state;
    this.#renewals = renewals;
  }

  step(): boolean {
    return true;
  }

  *finish(): Steps<Result> {
    const { leases, users, usersListener, clockMs, revision } = this.#state;
    const payload = new ByteWriter();
    const overdue = Overdue.at(this.#state, clockMs);
    // Cache the permission checks. Each may scan all keys of a lease, and the lease itself caches only a few users.
    const verdicts = new Map<string, boolean>();
    const isAllowed = (principal: number, lease: string, rights: Rights): boolean => {
      const name = `${principal} ${lease}`;
      if (!verdicts.has(name)) verdicts.set(name, isPermitted({ type: "renew-lease", lease }, rights));
      return verdicts.get(name)!;
    };
    for (const { principal, ids } of this.#renewals) {
      const rights = renewerRights(users, principal);
      for (const reader = new ByteReader(ids); reader.remaining > 0; this.finishSteps++) {
        const lease = reader.id();
        const mayRenew = !users.meta.isEnabled || isAllowed(principal, lease, rights);
        payload.varint(
          mayRenew && overdue?.hasLease(lease) !== true ? leases.renew(lease, clockMs, revision) : 0,
        );
        if (!mayRenew) usersListener?.denied("renew-lease", principal);
      }
    }
    return { status: "OK", revision, payload: payload.copy() };
  }

  abandon(): void {}
}
