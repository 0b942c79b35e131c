import { adminCalls } from "../../api/admin-calls.ts";
import { checkOptions, optionsOf } from "../arguments/unknown-options.ts";
import { type CallOptions, timeoutOf } from "../call-options.ts";
import type { ClientCore } from "../client-core.ts";
import { passwordAttemptMsOf } from "../client-limits.ts";
import { KVError } from "../kv-error.ts";
import { passwordCredential } from "./given-users.ts";
import { readUsers, sendUserChange } from "./user-calls.ts";
import type { AuthStatus } from "./user-list.ts";

export interface Token {
  /** The secret token. Pass it as the client option `token`, or use it to authenticate to the HTTP API. */
  readonly token: string;
  /** How long the token is valid, in ms. Changing the user's password or deleting the user invalidates it early. */
  readonly lifeMs: number;
}

/** Implements `client.auth`: enables and disables authentication, and requests login tokens. */
export class Auth {
  readonly #core: ClientCore;

  /** @internal */
  constructor(core: ClientCore) {
    this.#core = core;
  }

  /** Makes the servers demand a login and check permissions. Rejects with `ErrUsers` when no user has the role `admin`. */
  enable(options: CallOptions = {}): Promise<void> {
    return sendUserChange(this.#core, "enable authentication", { type: "enable" }, options);
  }

  /** Disables authentication, which gives every client full access. The stored users and roles are kept. */
  disable(options: CallOptions = {}): Promise<void> {
    return sendUserChange(this.#core, "disable authentication", { type: "disable" }, options);
  }

  /**
   * Revokes all tokens of a secure cluster, and replaces the keys that sign them. Passwords stay valid, but any client may
   * have to log in again. Rejects with `ErrPermission` if the cluster is not secure.
   */
  async revokeTokens(options: CallOptions = {}): Promise<void> {
    const name = "revoke the tokens";
    checkOptions(name, options, optionsOf.call);
    await this.#core.calls.ask(name, adminCalls.revokeTokens, undefined, options);
  }

  /** Returns whether authentication is enabled, and which user this client is logged in as. Works without a login. */
  async status(options: CallOptions = {}): Promise<AuthStatus> {
    const { isEnabled, user, checksPeers } = await readUsers(
      this.#core,
      "ask whether authentication is enabled",
      options,
    );
    return { isEnabled, user, checksPeers };
  }

  /**
   * Exchanges a user name and password for a token, for example to give to another client. Does not change this client's
   * own login. Rejects with `ErrUnauthenticated` if the name or the password is wrong.
   */
  async login(user: string, password: string, options: CallOptions = {}): Promise<Token> {
    const credential = passwordCredential(user, password);
    this.#core.checkOpen("log in");
    checkOptions("log in", options, optionsOf.call);
    // Use temporary connections: logging in on a shared one would make this client's other calls run as `user`.
    const ask = () =>
      this.#core.onOwnConnections((calls) =>
        calls.ask("log in", adminCalls.login, credential, options, {
          attemptMs: passwordAttemptMsOf(timeoutOf(options, this.#core.timeoutMs)),
        }),
      );
    let { token, lifeMs } = await ask();
    // A member that has not applied the users yet gives no token. The status comes only from a member that is up to date.
    if (token === "" && (await this.status(options)).isEnabled) ({ token, lifeMs } = await ask());
    if (token !== "") return { token, lifeMs };
    throw new KVError(
      "refused",
      "ErrUnauthenticated",
      "Cannot log in: the server gives no token; check that authentication is enabled",
    );
  }
}
