/** Hashes and checks passwords. Both take tens of ms, outside of the event loop. `done` is never called at once. */
export interface Passwords {
  /** Calls `done` with a salted hash, or with undefined if there is not enough memory. */
  hash(password: string, done: (hash: string | undefined) => void): void;
  /** Tells `done` whether `hash` was made from `password`; undefined if that could not be computed. */
  verify(password: string, hash: string, done: (isRight: boolean | undefined) => void): void;
}

/** argon2id on Bun's thread pool, with the costs that OWASP recommends. kv/users/user-change.ts accepts no other costs. */
export const argon2: Passwords = {
  hash(password, done) {
    const costs = { algorithm: "argon2id", memoryCost: 19_456, timeCost: 2 } as const;
    Bun.password.hash(password, costs).then(done, () => done(undefined));
  },
  verify(password, hash, done) {
    Bun.password.verify(password, hash, "argon2id").then(done, () => done(undefined));
  },
};
