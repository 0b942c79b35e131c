import type { Bytes } from "../../lib/bytes.ts";
import type { KeyRange } from "../../wire/key-range.ts";
import type { Rank } from "../../wire/users/rank.ts";
import type { Permission } from "../../wire/users/user-change.ts";
import type { LeaseTable } from "../lease/lease-table.ts";
import { KeySet } from "./key-set.ts";
import type { Rights, Use } from "./permissions.ts";

/** The rights of a client without a valid login while authentication is enabled. */
export const noRights: Rights = { is: () => false, mayUse: () => false, mayUseLease: () => false };
export const serverRights: Rights = {
  mayWriteAny: true,
  is: () => true,
  mayUse: () => true,
  mayUseLease: () => true,
};
/** The rights of an administrator, and of every client while authentication is disabled. */
export const adminRights: Rights = { ...serverRights, is: (rank) => rank !== "server" };

/** The rights of a non-admin user: everything that at least one of the user's roles permits. */
export class GrantedRights implements Rights {
  readonly mayWriteAny: boolean;
  readonly #readable: KeySet;
  readonly #writable: KeySet;
  readonly #leases: LeaseTable;

  constructor(permissions: readonly Permission[], leases: LeaseTable) {
    const without = (other: Use) =>
      permissions.filter(({ access }) => access !== other).map(({ range }) => range);
    this.#readable = new KeySet(without("write"));
    this.#writable = new KeySet(without("read"));
    this.mayWriteAny = without("read").length > 0;
    this.#leases = leases;
  }

  is(rank: Rank): boolean {
    return rank === "user";
  }

  mayUse(use: Use, keys: Bytes | KeyRange): boolean {
    const set = use === "read" ? this.#readable : this.#writable;
    return keys instanceof Uint8Array ? set.has(keys) : set.covers(keys);
  }

  /** Returns the first readable range that ends after `key`. */
  readableFrom(key: Bytes): KeyRange | undefined {
    return this.#readable.rangeFrom(key);
  }

  mayUseLease(use: Use, lease: string): boolean {
    return this.#leases.hasOnlyKeysIn(lease, use === "read" ? this.#readable : this.#writable);
  }
}
