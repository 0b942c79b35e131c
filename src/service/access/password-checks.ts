import type { Clock } from "../../env/clock.ts";
import { HmacKey } from "../../env/crypto/hmac-key.ts";
import type { Passwords } from "../../env/crypto/passwords.ts";
import { type Bytes, toHex, toUtf8 } from "../../lib/bytes.ts";
import type { StoredPassword, StoredUser } from "../../wire/users/user-rows.ts";
import type { Problem } from "../command-limits.ts";
import { addressHashesMax, followingLoginsMax } from "./access-limits.ts";
import { HashQueue } from "./hash-queue.ts";
import { LoginDelays } from "./login-delays.ts";

export interface PasswordAttempt {
  readonly name: string;
  /** Undefined if no user has this name. */
  readonly user: StoredUser | undefined;
  readonly password: string;
  /** The client's address without the port. */
  readonly host: string;
  /** Called with the generation of a right password, with false for a wrong one, or with why it was not checked. */
  readonly done: (verdict: number | false | (Problem & { readonly isThrottled?: true })) => void;
}

const busy: Problem = {
  status: "ErrBusy",
  text: "Too many passwords wait for their check; try again in a moment",
};
/**
 * A dummy hash for logins of unknown users and of users without a password. Checking it takes as long as checking a real
 * hash, so the response time does not reveal which users exist.
 */
const decoyHash = `$argon2id$v=19$m=19456,t=2,p=1$${"A".repeat(43)}$${"A".repeat(43)}`;

/**
 * Hashes and verifies passwords with argon2id, as many at once as `HashQueue` allows. Caches successful checks, so that
 * repeated logins are fast. Throttles logins after wrong passwords.
 */
export class PasswordChecks {
  readonly #clock: Clock;
  readonly #passwords: Passwords;
  readonly #queue: HashQueue;
  /**
   * The login attempts that wait for a running password check, by IP address and user name. Attempts with the same address
   * and name run one at a time. Otherwise an attacker could try many passwords in parallel, before the first failure starts
   * to delay further attempts.
   */
  readonly #following = new Map<string, PasswordAttempt[]>();
  #followingCount = 0;
  /**
   * Counts failed logins, to delay further attempts. Existing users and unknown names have separate tables. With one table,
   * an attacker could fill it with invented names, and so erase the counts of existing users.
   */
  readonly #delays = { real: new LoginDelays(), invented: new LoginDelays() };
  /**
   * Caches a fast, salted hash of each password after a successful check, because argon2id is slow. A password change
   * replaces the `StoredUser` object, which is the cache key. So the cache never accepts an old password.
   */
  readonly #digests = new WeakMap<StoredUser, Map<number, Bytes>>();

  constructor(clock: Clock, passwords: Passwords) {
    this.#clock = clock;
    this.#queue = new HashQueue(clock, passwords.concurrencyMax ?? (() => 1));
    this.#passwords = passwords;
  }

  hash(password: string, host: string, done: (hash: string | Problem) => void): void {
    this.#queue.add(host, {
      run: () =>
        this.#passwords.hash(password, (hash) => {
          this.#queue.ended(host);
          done(hash ?? busy);
        }),
      drop: () => done(busy),
    });
  }

  check(attempt: PasswordAttempt): void {
    const { name, user, password, host, done } = attempt;
    const pair = `${host} ${name}`;
    const delays = user === undefined ? this.#delays.invented : this.#delays.real;
    const hash = user?.hash || (this.#passwords.decoy ?? decoyHash);
    const salt = new HmacKey(toUtf8(hash));
    // Repeating a wrong password is no new guess. If it counted, one program with an old password would lock out all at its
    // address. The digest depends on the stored hash, so a password that has become right is checked again.
    const digest = toHex(salt.sign(toUtf8(password)).subarray(0, 16));
    if (delays.isKnownWrong(pair, digest)) return done(false);
    const waitMs = delays.waitMs(pair, this.#clock.monotonicMs());
    if (waitMs > 0) {
      const text = `Too many wrong passwords for this user from this address; try again in ${Math.ceil(waitMs / 1000)} s`;
      return done({ status: "ErrBusy", text, isThrottled: true });
    }
    const following = this.#following.get(pair);
    if (following !== undefined) {
      if (this.#followingCount >= followingLoginsMax && following.length >= addressHashesMax)
        return done(busy);
      this.#followingCount++;
      return void following.push(attempt);
    }
    const known = (user && this.#digests.get(user)) ?? new Map<number, Bytes>();
    for (const [generation, each] of known)
      if (salt.hasSigned(toUtf8(password), each)) {
        delays.succeeded(pair);
        return done(generation);
      }
    const later: PasswordAttempt[] = [];
    this.#following.set(pair, later);
    this.#queue.add(host, {
      run: () =>
        this.#verify(password, { hash, generation: user?.generation ?? 0 }, user?.older, (verdict) => {
          this.#queue.ended(host, verdict === undefined ? undefined : verdict !== false);
          this.#following.delete(pair);
          this.#followingCount -= later.length;
          if (typeof verdict === "number" && user !== undefined) {
            this.#digests.set(
              user,
              new Map(this.#digests.get(user)).set(verdict, salt.sign(toUtf8(password))),
            );
            delays.succeeded(pair);
          } else delays.failed(pair, this.#clock.monotonicMs(), verdict === false ? digest : undefined);
          done(verdict ?? busy);
          for (const each of later) this.check(each);
        }),
      drop: () => {
        // The queue is full, so answer "busy", and delete the user's cached password digest. If the digest stayed, an
        // attacker could test passwords while the queue is full: the right one would pass the digest check above, and a
        // wrong one would get "busy". Nothing would slow the attacker down, because "busy" does not count as a failed login.
        if (user !== undefined) this.#digests.delete(user);
        this.#following.delete(pair);
        this.#followingCount -= later.length;
        for (const each of [attempt, ...later]) each.done(busy);
      },
    });
  }

  /** Calls `done` with the generation that matches, with false if none does, or with undefined if a check has failed. */
  #verify(
    password: string,
    { hash, generation }: StoredPassword,
    older: StoredPassword | undefined,
    done: (verdict: number | false | undefined) => void,
  ): void {
    this.#passwords.verify(password, hash, (isRight) => {
      if (isRight === false && older !== undefined) this.#verify(password, older, undefined, done);
      else done(isRight && generation);
    });
  }

  /** Called when the node stops. Drops the queued password jobs, and lets the running ones finish. */
  stop(): void {
    this.#queue.clear();
    for (const later of this.#following.values()) later.length = 0;
  }
}
