import type { Clock } from "../../../src/env/clock.ts";
import type { Passwords } from "../../../src/env/crypto/passwords.ts";

/** Returns a text that has the form of an argon2id hash, and takes no time to compute. */
export function quickHash(password: string): string {
  const digest = new Bun.CryptoHasher("sha256").update(password).digest("base64").slice(0, 43);
  return `$argon2id$v=19$m=19456,t=2,p=1$${"s".repeat(43)}$${digest}`;
}

/** Replaces argon2id where time is virtual: a real thread would end at a different moment in each run. */
export function quickPasswords(clock: Clock): Passwords {
  return {
    hash: (password, done) => void clock.after(20, () => done(quickHash(password))),
    verify: (password, hash, done) => void clock.after(20, () => done(quickHash(password) === hash)),
  };
}
