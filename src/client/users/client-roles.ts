import { type KeyRange, rangeOfKey } from "../../wire/key-range.ts";
import { type Access, accesses } from "../../wire/users/user-change.ts";
import type { GivenBytes } from "../arguments/given-bytes.ts";
import { shown } from "../arguments/given-options.ts";
import { type GivenRange, isRange, keyOf, rangeOf } from "../arguments/given-range.ts";
import type { CallOptions } from "../call-options.ts";
import type { ClientCore } from "../client-core.ts";
import { checkName } from "./given-users.ts";
import { checkComplete, pickFromUsers, readUsers, sendUserChange } from "./user-calls.ts";
import type { Role } from "./user-list.ts";

/**
 * The keys that a permission covers: one key or a range. `{prefix: ""}` means all keys. A permission returned by
 * `roles.show` is also a valid value.
 */
export type PermittedKeys = GivenBytes | GivenRange | { readonly key: GivenBytes };

/** Implements `client.roles`, which manages the cluster's roles. See `Users` for the required rights and the errors. */
export class Roles {
  readonly #core: ClientCore;

  /** @internal */
  constructor(core: ClientCore) {
    this.#core = core;
  }

  /** Adds a role without permissions. */
  async add(role: string, options: CallOptions = {}): Promise<void> {
    await sendUserChange(
      this.#core,
      "add the role",
      { type: "add-role", role: checkName("role", role) },
      options,
    );
  }

  /** Deletes a role, and revokes it from every user who has it. */
  async delete(role: string, options: CallOptions = {}): Promise<void> {
    checkName("role", role);
    await sendUserChange(this.#core, "delete the role", { type: "delete-role", role }, options);
  }

  /**
   * Lets the users of a role read or write keys. An empty or inverted range rejects with `ErrUsers`.
   *
   * @example
   * await client.roles.grant("shop", "readwrite", { prefix: "shop/" });
   */
  grant(role: string, access: Access, keys: PermittedKeys, options: CallOptions = {}): Promise<void> {
    return this.#change("grant", role, access, keys, options);
  }

  /**
   * Revokes the permission that was granted for exactly these keys. Other permissions stay, even if they overlap it.
   * The change is in effect when the promise resolves. But a server that lags behind may still allow stale reads.
   */
  revoke(role: string, access: Access, keys: PermittedKeys, options: CallOptions = {}): Promise<void> {
    return this.#change("revoke", role, access, keys, options);
  }

  /** Returns all roles, sorted by name. */
  async list(options: CallOptions = {}): Promise<readonly Role[]> {
    const name = "list the roles";
    return checkComplete(await readUsers(this.#core, name, options), name).roles;
  }

  /** Returns one role, or undefined if it does not exist. Non-administrators may look up only their own roles. */
  async show(role: string, options: CallOptions = {}): Promise<Role | undefined> {
    checkName("role", role);
    return pickFromUsers(
      this.#core,
      "show the role",
      ({ roles }) => roles.find(({ name }) => name === role),
      options,
    );
  }

  async #change(
    verb: "grant" | "revoke",
    role: string,
    access: Access,
    keys: PermittedKeys,
    options: CallOptions,
  ): Promise<void> {
    if (accesses.indexOf(access) < 1)
      throw new TypeError(`Cannot use ${shown(access)} as a kind of access: wanted read, write or readwrite`);
    const permission = { role: checkName("role", role), access, range: permittedRange(keys) };
    await sendUserChange(
      this.#core,
      `${verb} the permission`,
      { type: `${verb}-permission`, ...permission },
      options,
    );
  }
}

/**
 * Converts `keys` to a key range. Throws TypeError for an unknown or undefined field, so that a typo cannot grant access to
 * more keys than intended.
 */
function permittedRange(keys: PermittedKeys): KeyRange {
  if (!isRange(keys)) return rangeOfKey(keyOf(keys as GivenBytes));
  const names = Object.keys(keys)
    .filter((name) => name !== "access")
    .sort()
    .join();
  if (names === "key" && "key" in keys) return rangeOfKey(keyOf(keys.key as GivenBytes));
  if (["prefix", "start", "end", "end,start"].includes(names) && !Object.values(keys).includes(undefined))
    return rangeOf(keys);
  throw new TypeError(
    'Cannot use these keys for a permission: wanted a key, {prefix}, {start} or {start, end}; {prefix: ""} is all keys',
  );
}
