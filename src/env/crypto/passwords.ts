import { availableParallelism } from "node:os";
import { currentMemoryLimit } from "../memory-limit.ts";

/** Hashes and verifies passwords on another thread. Each call takes tens of ms. `done` is always called asynchronously. */
export interface Passwords {
  /** A hash that no password has, and that takes as long to check as the real ones. Absent for argon2id. */
  readonly decoy?: string;
  /** How many calls may run at once. Default: 1. */
  readonly concurrencyMax?: () => number;
  /** Calls `done` with a salted hash, or with undefined if there is not enough memory. */
  hash(password: string, done: (hash: string | undefined) => void): void;
  /** Calls `done` with whether `password` matches `hash`, or with undefined if the check itself failed. */
  verify(password: string, hash: string, done: (isRight: boolean | undefined) => void): void;
}

/**
 * Hashes with argon2id on Bun's thread pool, using the cost parameters that OWASP recommends. They must match
 * wire/users/user-change.ts, which rejects hashes with other parameters.
 */
export const argon2: Passwords = {
  // The pool has a thread for each processor, and the writes of the log need one of them. A hash takes 19 MiB.
  concurrencyMax: () =>
    Math.max(1, Math.min(16, availableParallelism() - 1, Math.floor(currentMemoryLimit() / 2 ** 27))),
  hash(password, done) {
    const costs = { algorithm: "argon2id", memoryCost: 19_456, timeCost: 2 } as const;
    Bun.password.hash(password, costs).then(done, () => done(undefined));
  },
  verify(password, hash, done) {
    const checked = hash.startsWith("$2")
      ? Bun.password.verify(bcryptInput(password), hash, "bcrypt")
      : Bun.password.verify(password, hash, "argon2id");
    checked.then(done, () => done(undefined));
  },
};

/** Hashes as etcd does, so that a snapshot can take the passwords there. */
export function bcrypt(cost: number): Passwords {
  return {
    ...argon2,
    decoy: `$2b$${String(cost).padStart(2, "0")}$${".".repeat(53)}`,
    hash(password, done) {
      Bun.password
        .hash(bcryptInput(password), { algorithm: "bcrypt", cost })
        .then(done, () => done(undefined));
    },
  };
}

/** Truncates a password to 72 bytes, as etcd does. Bun would hash a longer one first. */
function bcryptInput(password: string): Uint8Array {
  return Buffer.from(password).subarray(0, 72);
}
