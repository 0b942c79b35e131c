import type { Clock } from "../../env/clock.ts";
import { HmacKey } from "../../env/hmac-key.ts";
import type { Passwords } from "../../env/passwords.ts";
import type { User } from "../../kv/users/user-rows.ts";
import { type Bytes, toUtf8 } from "../../lib/bytes.ts";
import type { Problem } from "../command-limits.ts";
import { addressHashesMax, followingLoginsMax, hashesMax } from "./access-limits.ts";
import { LoginDelays } from "./login-delays.ts";

export interface PasswordAttempt {
  readonly name: string;
  /** Undefined if no user has this name. */
  readonly user: User | undefined;
  readonly password: string;
  /** The client's address without the port. */
  readonly host: string;
  /** Gets whether the password is right, or why it was not checked. */
  readonly done: (verdict: boolean | Problem) => void;
}

interface Job {
  readonly host: string;
  readonly run: () => void;
}

const busy: Problem = {
  status: "ErrBusy",
  text: "Too many passwords wait for their check; try again in a moment",
};
/** The hash of no known password. A name without a password is checked against it, so that the time tells no names. */
const decoyHash = `$argon2id$v=19$m=19456,t=2,p=1$${"A".repeat(43)}$${"A".repeat(43)}`;

/**
 * Hashes and checks passwords, one at a time: that takes one thread and 19 MiB at most, however many clients log in. A right
 * password is recognized without argon2id from then on. Wrong passwords cause a growing delay.
 */
export class PasswordChecks {
  readonly #clock: Clock;
  readonly #passwords: Passwords;
  /** The first job is running. */
  readonly #jobs: Job[] = [];
  /** For each pair of address and user that has a job: its later attempts. Parallel guesses would escape the delay. */
  readonly #following = new Map<string, PasswordAttempt[]>();
  /** Invented names have a table of their own, so that a flood of them cannot push out the delay of a real user. */
  readonly #delays = { real: new LoginDelays(), invented: new LoginDelays() };
  /** A fast, salted digest of each user's right password. Each change of a user makes a new `User`, which has none. */
  readonly #digests = new WeakMap<User, Bytes>();

  constructor(clock: Clock, passwords: Passwords) {
    this.#clock = clock;
    this.#passwords = passwords;
  }

  hash(password: string, host: string, done: (hash: string | Problem) => void): void {
    if (!this.#hasRoomFor(host)) return done(busy);
    this.#add(host, () =>
      this.#passwords.hash(password, (hash) => {
        this.#next();
        done(hash ?? busy);
      }),
    );
  }

  check(attempt: PasswordAttempt): void {
    const { name, user, password, host, done } = attempt;
    const pair = `${host} ${name}`;
    const delays = user === undefined ? this.#delays.invented : this.#delays.real;
    const waitMs = delays.waitMs(pair, this.#clock.monotonicMs());
    if (waitMs > 0) {
      const text = `Too many wrong passwords for this user from this address; try again in ${Math.ceil(waitMs / 1000)} s`;
      return done({ status: "ErrBusy", text });
    }
    const following = this.#following.get(pair);
    if (following !== undefined)
      return following.length < followingLoginsMax ? void following.push(attempt) : done(busy);
    const hash = user?.hash || decoyHash;
    const salt = new HmacKey(toUtf8(hash));
    const known = user && this.#digests.get(user);
    if (known !== undefined && salt.hasSigned(toUtf8(password), known)) {
      delays.succeeded(pair);
      return done(true);
    }
    if (!this.#hasRoomFor(host)) {
      // The right password would have passed above. So this refusal tells that the guess is wrong, at no cost. Forget the
      // digest, or an attacker with many addresses could guess as fast as the network allows.
      if (user !== undefined) this.#digests.delete(user);
      return done(busy);
    }
    const later: PasswordAttempt[] = [];
    this.#following.set(pair, later);
    this.#add(host, () =>
      this.#passwords.verify(password, hash, (isRight) => {
        this.#next();
        this.#following.delete(pair);
        if (isRight === true && user !== undefined) {
          this.#digests.set(user, salt.sign(toUtf8(password)));
          delays.succeeded(pair);
        } else delays.failed(pair, this.#clock.monotonicMs());
        done(isRight ?? busy);
        for (const each of later) this.check(each);
      }),
    );
  }

  /** Drops the jobs that have not begun, because the node stops. */
  stop(): void {
    this.#jobs.splice(1);
    for (const later of this.#following.values()) later.length = 0;
  }

  #hasRoomFor(host: string): boolean {
    return (
      this.#jobs.length < hashesMax && this.#jobs.filter((job) => job.host === host).length < addressHashesMax
    );
  }

  #add(host: string, run: () => void): void {
    if (this.#jobs.push({ host, run }) === 1) run();
  }

  #next(): void {
    this.#jobs.shift();
    this.#jobs[0]?.run();
  }
}
