import { decodeGrant, encodeCredential } from "../../kv/users/user-messages.ts";
import { method } from "../../rpc/method.ts";
import type { CallOptions } from "../call-options.ts";
import type { ClientCore } from "../client-core.ts";
import { passwordAttemptMs } from "../client-limits.ts";
import { KVError } from "../kv-error.ts";
import { passwordCredential } from "./given-users.ts";
import { askAboutUsers, changeUsers, readUsers } from "./user-calls.ts";
import type { AuthStatus } from "./user-list.ts";

export interface Token {
  /** A secret for the client option `token`, and for HTTP. */
  readonly token: string;
  /** How long the token is valid, in ms. A new password or the deletion of the user ends it earlier. */
  readonly lifeMs: number;
}

/** Turns users on and off, and makes tokens. */
export class Auth {
  readonly #core: ClientCore;

  constructor(core: ClientCore) {
    this.#core = core;
  }

  /** Makes the servers demand a login and check permissions. Rejects with `ErrUsers` when no user has the role `admin`. */
  enable(options: CallOptions = {}): Promise<void> {
    return changeUsers(this.#core, "turn users on", { type: "enable" }, options);
  }

  /** Lets everybody do everything again. The users and roles are kept. */
  disable(options: CallOptions = {}): Promise<void> {
    return changeUsers(this.#core, "turn users off", { type: "disable" }, options);
  }

  /** Tells whether users are on, and the user of this client. Needs no login. */
  async status(options: CallOptions = {}): Promise<AuthStatus> {
    const { isEnabled, user, checksPeers } = await readUsers(this.#core, "ask whether users are on", options);
    return { isEnabled, user, checksPeers };
  }

  /**
   * Returns a token for another program. The user of this client stays the same. Rejects with `ErrUnauthenticated` when
   * the name or the password is wrong.
   */
  async login(user: string, password: string, options: CallOptions = {}): Promise<Token> {
    const credential = passwordCredential(user, password);
    const request = { name: "log in", method: method.login, read: decodeGrant, attemptMs: passwordAttemptMs };
    const { timeoutMs } = this.#core;
    this.#core.checkOpen(request.name);
    // A login changes the user of its connection, so no other call may use that connection.
    const { token, lifeMs } = await this.#core.onOwnConnections((calls) =>
      askAboutUsers(
        { calls, timeoutMs },
        { ...request, write: (body) => encodeCredential(body, credential) },
        options,
      ),
    );
    if (token !== "") return { token, lifeMs };
    throw new KVError(
      "refused",
      "ErrUnauthenticated",
      "Cannot log in: the server gives no token; check that users are on",
    );
  }
}
