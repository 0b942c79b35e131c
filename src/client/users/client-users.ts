import { adminCalls } from "../../api/admin-calls.ts";
import { type CallOptions, timeoutOf } from "../call-options.ts";
import type { ClientCore } from "../client-core.ts";
import { passwordAttemptMsOf } from "../client-limits.ts";
import { KVError } from "../kv-error.ts";
import { checkName, checkPassword } from "./given-users.ts";
import { askOlderPassword, type OlderPassword } from "./older-password.ts";
import { checkComplete, hashOf, pickFromUsers, readUsers, sendUserChange } from "./user-calls.ts";
import type { User } from "./user-list.ts";

/**
 * Implements `client.users`, which manages the cluster's users. While authentication is enabled, the caller needs the role
 * `admin`. A change is applied at most once, and can fail in the same ways as `put`. For example, after a timeout the
 * error's `outcome` may be `unknown`. An invalid change, such as adding an existing user or removing the last administrator,
 * rejects with `ErrUsers`.
 */
export class Users {
  readonly #core: ClientCore;

  /** @internal */
  constructor(core: ClientCore) {
    this.#core = core;
  }

  /**
   * Adds a user without roles. If `password` is null, the user can log in only with a certificate. Otherwise the call makes
   * two requests, each with the full timeout: one to hash the password, and one to add the user.
   */
  add(user: string, password: string | null, options: CallOptions = {}): Promise<void> {
    return this.#withHash("add the user", "add-user", user, password, options);
  }

  /**
   * Changes a user's password, which invalidates all their logins and tokens. If this client logs in with that user's
   * password, it switches to the new one automatically.
   */
  async setPassword(user: string, password: string | null, options: CallOptions = {}): Promise<void> {
    await this.#withHash("change the password", "set-password", user, password, options);
    if (password !== null) this.#core.credentials?.passwordChanged(user, password);
  }

  /**
   * Gives a user a second password. Both work until `finishRotation`, so no login ends. During a rotation, the call rejects
   * with `ErrUsers`, unless `replace` is set, which ends the newer password and keeps the older one. From feature level
   * 10 on, it also rejects with `ErrUsers` if another client changes or rotates the password during the call.
   */
  async rotatePassword(
    user: string,
    password: string,
    { replace, ...options }: CallOptions & { readonly replace?: boolean } = {},
  ): Promise<void> {
    const name = "rotate the password";
    checkPassword(password);
    checkName("user", user);
    const { users, generations } = checkComplete(await readUsers(this.#core, name, options), name);
    if (replace !== true && users.find((each) => each.name === user)?.isRotating)
      throw new KVError(
        "done",
        "ErrUsers",
        `Cannot ${name}: the user ${JSON.stringify(user)} has two passwords already; ` +
          "finish that rotation (--finish), or replace its newer password (--replace)",
      );
    const hash = await hashOf(this.#core, name, password, options);
    const generation = generations.get(user);
    const check = generation === undefined ? {} : { generation };
    await sendUserChange(this.#core, name, { type: "rotate-password", user, hash, ...check }, options);
    this.#core.credentials?.passwordChanged(user, password);
  }

  /** Ends the older password of a rotation, and all logins and tokens that it has given. */
  async finishRotation(user: string, options: CallOptions = {}): Promise<void> {
    checkName("user", user);
    await sendUserChange(this.#core, "finish the rotation", { type: "finish-rotation", user }, options);
  }

  /**
   * Changes the caller's own password, which needs no role. All logins and tokens of the user end, and this client switches
   * to the new password. A wrong `present` rejects with `ErrPermission`.
   */
  async changeOwnPassword(present: string, password: string, options: CallOptions = {}): Promise<void> {
    const name = "change the password";
    const request = { present: checkPassword(present), next: checkPassword(password) };
    const { user } = await readUsers(this.#core, name, options);
    await this.#core.calls.ask(name, adminCalls.changeOwnPassword, request, options, {
      attemptMs: passwordAttemptMsOf(timeoutOf(options, this.#core.timeoutMs)),
    });
    this.#core.credentials?.passwordChanged(user!, password);
  }

  /** Deletes a user, which ends all logins, tokens and watches of the user. */
  async delete(user: string, options: CallOptions = {}): Promise<void> {
    checkName("user", user);
    await sendUserChange(this.#core, "delete the user", { type: "delete-user", user }, options);
  }

  /** Gives a role to a user. */
  grant(user: string, role: string, options: CallOptions = {}): Promise<void> {
    return this.#changeRoles("grant", user, role, options);
  }

  /** Revokes a user's role. Takes effect before the promise resolves, except for stale reads from a lagging server. */
  revoke(user: string, role: string, options: CallOptions = {}): Promise<void> {
    return this.#changeRoles("revoke", user, role, options);
  }

  /** Returns all users, sorted by name. */
  async list(options: CallOptions = {}): Promise<readonly User[]> {
    const name = "list the users";
    return checkComplete(await readUsers(this.#core, name, options), name).users;
  }

  /** Returns one user, or undefined if the user does not exist. Non-administrators may look up only themselves. */
  async show(user: string, options: CallOptions = {}): Promise<User | undefined> {
    checkName("user", user);
    return pickFromUsers(
      this.#core,
      "show the user",
      ({ users }) => users.find(({ name }) => name === user),
      options,
    );
  }

  /**
   * Returns who has used a user's older password. Undefined without a rotation, or if the caller is no administrator.
   *
   * @internal
   */
  async olderPassword(user: string): Promise<OlderPassword | undefined> {
    const { isComplete, users } = await readUsers(this.#core, "show the user", {});
    const isRotating = isComplete && users.some(({ name, isRotating }) => name === user && isRotating);
    return isRotating ? askOlderPassword(this.#core, user) : undefined;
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
    await sendUserChange(this.#core, name, { type, user, hash }, options);
  }

  async #changeRoles(
    verb: "grant" | "revoke",
    user: string,
    role: string,
    options: CallOptions,
  ): Promise<void> {
    const names = { user: checkName("user", user), role: checkName("role", role) };
    await sendUserChange(this.#core, `${verb} the role`, { type: `${verb}-role`, ...names }, options);
  }
}
