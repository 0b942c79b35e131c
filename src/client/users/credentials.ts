import type { Credential, Grant } from "../../kv/users/user-messages.ts";
import type { CallResult } from "../../rpc/pending-calls.ts";
import type { LoginOptions } from "../client-options.ts";
import { credentialOf } from "./given-users.ts";

/**
 * A refused credential is not sent again for this many ms. Otherwise each of many queued calls would count as a wrong
 * password, and the servers would delay the user for a long time.
 */
const refusalMs = 500;

/** The credential of one client and its newest token. All connections of the client share them. */
export class Credentials {
  #given: Credential;
  #token: { readonly credential: Credential; readonly untilMs: number } | undefined;
  #refusal: { readonly result: CallResult; readonly untilMs: number } | undefined;

  private constructor(given: Credential) {
    this.#given = given;
  }

  /** Returns undefined for an anonymous client. Throws TypeError when the options do not fit together. */
  static of(options: LoginOptions): Credentials | undefined {
    const given = credentialOf(options);
    return given && new Credentials(given);
  }

  /** Returns the credential for the next login. A token is preferred, because the check of a password is expensive. */
  next(nowMs: number): Credential {
    return this.#token !== undefined && nowMs < this.#token.untilMs ? this.#token.credential : this.#given;
  }

  recentRefusal(nowMs: number): CallResult | undefined {
    return this.#refusal !== undefined && nowMs < this.#refusal.untilMs ? this.#refusal.result : undefined;
  }

  /** Keeps a new token for the first half of its life, so that no connection begins with a token that soon ends. */
  granted({ token, lifeMs }: Grant, nowMs: number): void {
    if (token !== "") this.#token = { credential: { type: "token", token }, untilMs: nowMs + lifeMs / 2 };
  }

  /** Notes that a server has refused `credential`. Returns whether the client has another one to try. */
  refused(credential: Credential, result: CallResult, nowMs: number): boolean {
    this.dropToken();
    if (credential !== this.#given) return true;
    this.#refusal = { result, untilMs: nowMs + refusalMs };
    return false;
  }

  dropToken(): void {
    this.#token = undefined;
  }

  /** A client that has changed its own password logs in with the new one. */
  passwordChanged(user: string, password: string): void {
    if (this.#given.type !== "password" || this.#given.user !== user) return;
    this.#given = { type: "password", user, password };
    this.#refusal = undefined;
    this.dropToken();
  }
}
