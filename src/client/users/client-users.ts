import type { CallOptions } from "../call-options.ts";
import type { ClientCore } from "../client-core.ts";
import { checkName } from "./given-users.ts";
import { changeUsers, checkComplete, hashOf, pickFromUsers, readUsers } from "./user-calls.ts";
import type { User } from "./user-list.ts";

/**
 * The users of the cluster. While users are on, the calls need the role `admin`. A change is applied at most once, and
 * rejects as `put` does. It rejects with `ErrUsers` when it does not fit the present users and roles, or would leave no
 * administrator.
 */
export class Users {
  readonly #core: ClientCore;

  constructor(core: ClientCore) {
    this.#core = core;
  }

  /**
   * Adds a user without roles. With the password `null`, the user can log in only with a certificate. A server hashes the
   * password first, and the time limit applies to each of the two requests.
   */
  add(user: string, password: string | null, options: CallOptions = {}): Promise<void> {
    return this.#withHash("add the user", "add-user", user, password, options);
  }

  /**
   * Replaces a password, which ends all logins and tokens of the user. A client that changes its own password goes on
   * with the new one.
   */
  async setPassword(user: string, password: string | null, options: CallOptions = {}): Promise<void> {
    await this.#withHash("change the password", "set-password", user, password, options);
    if (password !== null) this.#core.credentials?.passwordChanged(user, password);
  }

  /** Deletes a user, which ends all logins, tokens and watches of the user. */
  async delete(user: string, options: CallOptions = {}): Promise<void> {
    checkName("user", user);
    await changeUsers(this.#core, "delete the user", { type: "delete-user", user }, options);
  }

  /** Gives a role to a user. */
  grant(user: string, role: string, options: CallOptions = {}): Promise<void> {
    return this.#changeRoles("grant", user, role, options);
  }

  /** Takes a role from a user. When the promise resolves, only stale reads can still use the role. */
  revoke(user: string, role: string, options: CallOptions = {}): Promise<void> {
    return this.#changeRoles("revoke", user, role, options);
  }

  /** Returns all users, sorted by name. */
  async list(options: CallOptions = {}): Promise<readonly User[]> {
    const name = "list the users";
    return checkComplete(await readUsers(this.#core, name, options), name).users;
  }

  /** Returns one user, or undefined when the user does not exist. Every user may ask for their own name. */
  async show(user: string, options: CallOptions = {}): Promise<User | undefined> {
    checkName("user", user);
    return pickFromUsers(
      this.#core,
      "show the user",
      ({ users }) => users.find(({ name }) => name === user),
      options,
    );
  }

  async #withHash(
    name: string,
    type: "add-user" | "set-password",
    user: string,
    password: string | null,
    options: CallOptions,
  ): Promise<void> {
    checkName("user", user);
    const hash = await hashOf(this.#core, name, password, options);
    await changeUsers(this.#core, name, { type, user, hash }, options);
  }

  async #changeRoles(
    verb: "grant" | "revoke",
    user: string,
    role: string,
    options: CallOptions,
  ): Promise<void> {
    const names = { user: checkName("user", user), role: checkName("role", role) };
    await changeUsers(this.#core, `${verb} the role`, { type: `${verb}-role`, ...names }, options);
  }
}
