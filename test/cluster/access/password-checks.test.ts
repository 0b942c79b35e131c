import { expect, test } from "bun:test";
import { argon2 } from "../../../src/env/crypto/passwords.ts";
import {
  addressFailuresMax,
  addressHashesMax,
  hashesMax,
} from "../../../src/service/access/access-limits.ts";
import { PasswordChecks } from "../../../src/service/access/password-checks.ts";
import { checkCommand, usersCommand } from "../../../src/wire/command.ts";
import type { StoredUser } from "../../../src/wire/users/user-rows.ts";
import { ManualClock } from "../../support/simulated/memory-net.ts";
import { quickHash, quickPasswords } from "../../support/simulated/quick-passwords.ts";

const ann: StoredUser = {
  kind: "user",
  name: "ann",
  principal: 1,
  generation: 1,
  hash: quickHash("right"),
  roles: [],
};

function scene() {
  const clock = new ManualClock();
  const passwords = quickPasswords(clock);
  const startsMs: number[] = [];
  const checks = new PasswordChecks(clock, {
    ...passwords,
    verify(...given) {
      startsMs.push(clock.monotonicMs());
      passwords.verify(...given);
    },
  });
  const attempt = (name: string, password: string, host: string) => {
    const outcome: { verdict?: boolean | string } = {};
    const done = (verdict: number | false | { text: string }) => {
      outcome.verdict = typeof verdict === "object" ? verdict.text : verdict === ann.generation;
    };
    checks.check({ name, user: name === "ann" ? ann : undefined, password, host, done });
    return outcome;
  };
  return { clock, startsMs, attempt };
}

test("real argon2id makes hashes that the log accepts, and checks names without a password, too", async () => {
  const checks = new PasswordChecks(new ManualClock(), argon2);
  const hash = String(await new Promise((done) => checks.hash("rïght", "a", done)));
  const check = (password: string, user?: StoredUser) =>
    new Promise((done) => checks.check({ name: "ann", user, password, host: password, done }));
  const user = { ...ann, hash };
  expect(
    await Promise.all([check("wrong", user), check("", user), check("rïght", user), check("x")]),
  ).toEqual([false, false, ann.generation, false]);
  const change = (hash: string) => () => checkCommand(usersCommand({ type: "add-user", user: "ann", hash }));
  change(hash)();
  for (const wrong of ["a password", hash.replace("19456", "9999999")])
    expect(change(wrong)).toThrow("not hashed");
});

test("a flood of wrong passwords gets a growing delay, which holds for one user at one address", () => {
  const { clock, startsMs, attempt } = scene();
  for (let ms = 0; ms < 100_000; ms += 10) {
    for (const guess of ["a", "b"]) attempt("ann", `${guess}${ms}`, "evil");
    clock.run(10);
  }
  const pausesMs = startsMs.slice(1).map((ms, at) => ms - startsMs[at]! - 20);
  expect(pausesMs).toEqual([0, 0, 250, 500, 1000, 2000, 4000, 8000, 16_000, 30_000, 30_000]);
  const honest = attempt("ann", "right", "home");
  clock.run(20);
  expect(honest.verdict).toBe(true);
  expect(attempt("ann", "right", "evil").verdict).toContain("Too many wrong passwords");
});

test("right passwords are checked in parallel up to the limit, and wrong ones one at a time", () => {
  const clock = new ManualClock();
  const checks = new PasswordChecks(clock, { ...quickPasswords(clock), concurrencyMax: () => 4 });
  let users = 0;
  const msFor = (count: number, password: string) => {
    const beganMs = clock.monotonicMs();
    const endsMs = [];
    for (let at = 0; at < count; at++) {
      const name = `user${users++}`;
      const done = () => endsMs.push(clock.monotonicMs() - beganMs);
      checks.check({ name, user: { ...ann, name }, password, host: name, done });
    }
    clock.run(10_000);
    expect(endsMs).toHaveLength(count);
    return endsMs.at(-1);
  };
  // A hash takes 20 ms. The first rounds run 1, 2 and then 4 of them.
  expect(msFor(1 + 2 + 4 * 10, "right")).toBe(12 * 20);
  expect(msFor(4 + 40, "wrong")).toBe(41 * 20);
  expect(msFor(1 + 2 + 4, "right")).toBe(3 * 20);
});

test("many clients with the same password cost one hash", () => {
  const { clock, startsMs, attempt } = scene();
  const outcomes = Array.from({ length: 64 }, () => attempt("ann", "right", "home"));
  clock.run(20);
  expect([outcomes.every(({ verdict }) => verdict === true), startsMs.length]).toEqual([true, 1]);
});

test("a flood of names runs one hash at a time, leaves room for others, and makes guessing no faster", () => {
  const { clock, startsMs, attempt } = scene();
  attempt("ann", "right", "home");
  clock.run(20);
  const flood = (host: (at: number) => string) =>
    Array.from({ length: hashesMax }, (_, at) => attempt(`name ${at}`, "a", host(at)));
  const waiting = (outcomes: ReturnType<typeof flood>) =>
    outcomes.filter(({ verdict }) => verdict === undefined).length;
  const first = flood(() => "evil");
  while (startsMs.length < 2 + addressFailuresMax) clock.run(1);
  expect(waiting(first)).toBe(1 + addressHashesMax);
  expect(waiting([...flood((at) => `evil ${at}`), ...first])).toBe(1 + hashesMax);
  expect(startsMs).toHaveLength(2 + addressFailuresMax);
  expect(attempt("ann", "right", "home").verdict).toBe(true);
  for (const guess of ["wrong", "right"])
    expect(attempt("ann", guess, "evil").verdict).toContain("wait for their check");
});

test("a flood of names from ten addresses does not keep a user at another address from logging in", () => {
  const { clock, attempt } = scene();
  let count = 0;
  const flood = () => {
    for (let at = 0; at < 200; at++) attempt(`name ${count++}`, "a", `evil ${at % 10}`);
  };
  flood();
  const honest = attempt("ann", "right", "home");
  for (let hashes = 0; hashes < 12; hashes++) {
    flood();
    clock.run(20);
  }
  expect(honest.verdict).toBe(true);
});

test("programs that repeat their old passwords do not lock the right one out, and cost one hash each", () => {
  const { clock, startsMs, attempt } = scene();
  for (let ms = 0; ms < 10_000; ms += 100) {
    const outcomes = ["old", "older"].map((password) => attempt("ann", password, "home"));
    clock.run(100);
    expect(outcomes).toEqual([{ verdict: false }, { verdict: false }]);
  }
  const honest = attempt("ann", "right", "home");
  clock.run(20);
  expect([honest.verdict, startsMs.length]).toEqual([true, 3]);
});

test("right logins between those of four programs with old passwords are never refused", () => {
  const { clock, attempt } = scene();
  const round = () => {
    for (const password of ["first", "second", "third", "fourth"]) {
      attempt("ann", password, "sidecar");
      clock.run(20);
    }
    const honest = attempt("ann", "right", "sidecar");
    clock.run(20);
    return honest.verdict;
  };
  // The server must see each old password once, and makes the address wait meanwhile.
  for (let count = 0; count < 100; count++) round();
  expect(new Set(Array.from({ length: 100 }, round))).toEqual(new Set([true]));
});
