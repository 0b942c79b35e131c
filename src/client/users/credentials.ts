import type { Credential, Grant } from "../../kv/users/user-messages.ts";
import type { CallResult } from "../../rpc/pending-calls.ts";
import type { LoginOptions } from "../client-options.ts";
import { credentialOf } from "./given-users.ts";

/**
 * After a refused login, further logins fail locally for this many ms. Otherwise every queued call would send the wrong
 * password again, and the servers would throttle the user for a long time.
 */
const refusalMs = 500;

/** Holds a client's configured credential and caches its latest login token. Shared by all connections of the client. */
export class Credentials {
  #given: Credential;
  #token: { readonly credential: Credential; readonly untilMs: number } | undefined;
  #refusal: { readonly result: CallResult; readonly untilMs: number } | undefined;

  private constructor(given: Credential) {
    this.#given = given;
  }

  /**
   * Creates the credentials from the client's options, or returns undefined if they ask for no login. Throws TypeError for
   * invalid options, such as both a token and a password.
   */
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

  /** Caches the token from a successful login. As a safety margin, the client uses it for only half of its lifetime. */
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

  /** The password with which the client logs in now. Undefined for a token or a certificate. */
  get password(): string | undefined {
    return this.#given.type === "password" ? this.#given.password : undefined;
  }

  dropToken(): void {
    this.#token = undefined;
  }

  /** Call after changing the password of `user`. If this client logs in as `user` by password, it adopts the new one. */
  passwordChanged(user: string, password: string): void {
    if (this.#given.type !== "password" || this.#given.user !== user) return;
    this.#given = { type: "password", user, password };
    this.#refusal = undefined;
    this.dropToken();
  }
}
