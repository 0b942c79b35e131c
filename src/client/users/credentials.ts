import type { Credential, Grant } from "../../api/calls/users.ts";
import type { Clock } from "../../env/clock.ts";
import { withTimeout } from "../../env/tasks/waits.ts";
import { ByteWriter } from "../../lib/codec.ts";
import { messageOf } from "../../lib/error.ts";
import type { CallResult } from "../../rpc/pending-calls.ts";
import { encodeRefusal } from "../../rpc/reply.ts";
import { statusNumber } from "../../wire/result-status.ts";
import { passwordAttemptMs } from "../client-limits.ts";
import type { LoginOptions } from "../client-options.ts";
import { type CredentialSource, credentialOf } from "./given-users.ts";

/**
 * After a refused login, further logins fail locally for this many ms. Otherwise every queued call would send the wrong
 * password again, and the servers would throttle the user for a long time.
 */
const refusalMs = 500;
/**
 * When a secret from a function stops working, watches wait this many ms for a new one before they end. Nobody can change a
 * password in the cluster and in its file at the same moment.
 */
const newSecretMs = 5_000;

/** Holds a client's configured credential and caches its latest login token. Shared by all connections of the client. */
export class Credentials {
  readonly #clock: Clock;
  readonly #source: (() => Promise<Credential>) | undefined;
  /** Undefined until `#source` has given a credential. */
  #given: Credential | undefined;
  #asking: Promise<void> | undefined;
  /** Why `#source` has given no credential. */
  #problem = "it has not answered in time";
  #token: { readonly credential: Credential; readonly untilMs: number } | undefined;
  #refusal: { readonly result: CallResult; readonly untilMs: number } | undefined;
  /** The time of the first refusal since the last login. Infinity without one, and -Infinity before the first login. */
  #refusedAtMs = Number.NEGATIVE_INFINITY;

  private constructor(given: CredentialSource, clock: Clock) {
    this.#clock = clock;
    if (typeof given === "function") this.#source = given;
    else this.#given = given;
  }

  /**
   * Creates the credentials from the client's options, or returns undefined if they ask for no login. Throws TypeError for
   * invalid options, such as both a token and a password.
   */
  static of(options: LoginOptions, clock: Clock): Credentials | undefined {
    const given = credentialOf(options);
    return given && new Credentials(given, clock);
  }

  /**
   * Returns the credential for the next login. A token is preferred, because the check of a password is expensive. Returns
   * undefined if `ask` must be called first.
   */
  next(nowMs: number): Credential | undefined {
    return this.#token !== undefined && nowMs < this.#token.untilMs ? this.#token.credential : this.#given;
  }

  /** Asks the program's function for the secret. If that fails or takes too long, the old secret stays. */
  ask(): Promise<void> | undefined {
    const source = this.#source;
    if (source === undefined) return undefined;
    if (this.#asking !== undefined) return this.#asking;
    const take = (given: Credential) => {
      if (JSON.stringify(given) === JSON.stringify(this.#given)) return;
      this.#given = given;
      this.#refusal = undefined;
    };
    const asked = source().then(take, (error: unknown) => {
      this.#problem = messageOf(error);
    });
    this.#asking = withTimeout(this.#clock, passwordAttemptMs, asked).then(() => {
      this.#asking = undefined;
    });
    return this.#asking;
  }

  /** The reply for the calls that wait for a login, when `ask` has brought no secret. */
  get missing(): CallResult {
    const body = new ByteWriter();
    const text = `Cannot get the password or token from its function: ${this.#problem}`;
    encodeRefusal(body, statusNumber("ErrUnauthenticated"), {
      retryable: false,
      wasProposed: false,
      leader: "",
      text,
    });
    return { ok: true, body: body.view() };
  }

  recentRefusal(nowMs: number): CallResult | undefined {
    return this.#refusal !== undefined && nowMs < this.#refusal.untilMs ? this.#refusal.result : undefined;
  }

  /** Caches the token from a successful login. As a safety margin, the client uses it for only half of its lifetime. */
  granted({ token, lifeMs }: Grant, nowMs: number): void {
    this.#refusedAtMs = Number.POSITIVE_INFINITY;
    if (token !== "") this.#token = { credential: { type: "token", token }, untilMs: nowMs + lifeMs / 2 };
  }

  /** Notes that a server has refused `credential`. Resolves with whether the client has another one to try. */
  async refused(credential: Credential, result: CallResult): Promise<boolean> {
    this.dropToken();
    if (credential === this.#given) await this.ask();
    if (credential !== this.#given) return true;
    this.giveUp(result);
    return false;
  }

  /** Lets logins fail with `result` for a moment. */
  giveUp(result: CallResult): void {
    const nowMs = this.#clock.monotonicMs();
    this.#refusal = { result, untilMs: nowMs + refusalMs };
    this.#refusedAtMs = Math.min(this.#refusedAtMs, nowMs);
  }

  /** Whether a login that was just refused may soon work again, because the program's function gives a new secret. */
  get awaitsNewSecret(): boolean {
    const refusedMs = this.#clock.monotonicMs() - this.#refusedAtMs;
    return this.#source !== undefined && refusedMs >= 0 && refusedMs < newSecretMs;
  }

  /** The password for another client of the same user. Undefined for a function, a token or a certificate. */
  get password(): string | undefined {
    return this.#source === undefined && this.#given?.type === "password" ? this.#given.password : undefined;
  }

  dropToken(): void {
    this.#token = undefined;
  }

  /** Call after changing the password of `user`. If this client logs in as `user` by password, it adopts the new one. */
  passwordChanged(user: string, password: string): void {
    if (this.#given?.type !== "password" || this.#given.user !== user) return;
    this.#given = { type: "password", user, password };
    this.#refusal = undefined;
    this.dropToken();
  }
}
