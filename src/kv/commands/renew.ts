import { ByteReader, ByteWriter } from "../../lib/codec.ts";
import type { Renewal, RenewCommand } from "../../wire/commands/renew.ts";
import type { Execution, Steps } from "../execution.ts";
import { Overdue } from "../expiry/overdue.ts";
import type { Result } from "../result.ts";
import type { State } from "../state.ts";
import { isPermitted, type Rights } from "../users/permissions.ts";
import type { ReadonlyUserTable } from "../users/user-table.ts";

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
