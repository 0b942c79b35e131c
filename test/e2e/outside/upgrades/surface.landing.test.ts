import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { binary } from "../../../support/processes/binary.ts";
import { cleanUp, temporaryDirectory } from "../../../support/processes/processes.ts";
import { root } from "../../page-shell.ts";
import { previousRelease } from "../release-programs.ts";
import { factsOf, factsOfRelease } from "./surface-facts.ts";
import { comparePythonPackages, pythonPackageOf } from "./surface-python.ts";
import { comparePackages, packageOf } from "./surface-types.ts";

// Goal: this build keeps what docs/reference/stability.md lists. Method: all that the previous release shows of its public
// surface must still be there. Data is covered by test/e2e/upgrades/releases.test.ts, the rest of etcd's API by
// twin.landing.test.ts, and mixed releases by older-clients.test.ts and rollback.test.ts.

afterAll(cleanUp);

/** The parameter also takes times now, which no pattern describes. */
const widened = /^OpenAPI paths \/v1\/rollback post parameters\[to\] schema pattern/;

describe(`the binary keeps from ${previousRelease}`, () => {
  let old: Set<string>;
  let current: Set<string>;
  beforeAll(async () => {
    [old, current] = await Promise.all([factsOfRelease(previousRelease), factsOf(binary)]);
  });

  // The minimums fail if a changed format hides the facts of both releases.
  test.each([
    ["command", 80],
    ["flag", 200],
    ["exit", 60],
    ["JSON", 300],
    ["setting", 80],
    ["default", 40],
    ["HTTP", 100],
    ["OpenAPI", 1000],
    ["etcd", 30],
    ["metric", 50],
  ])("each fact of the kind %s", (kind, countMin) => {
    const facts = [...old].filter((fact) => fact.startsWith(`${kind} `));
    expect(facts.filter((fact) => !current.has(fact) && !widened.test(fact))).toEqual([]);
    expect(facts.length).toBeGreaterThanOrEqual(countMin);
  });
});

/** The changelog has an upgrade step for each of these. */
const intendedBreaks = {
  javascript: [],
  python: ["kvraft.Client.scan: may now give Scan[Any]", "kvraft.aio.Client.scan: may now give Scan[Any]"],
};

test(`the library keeps the exports of ${previousRelease}, and their types`, async () => {
  const { breaks, exportCount } = comparePackages(await packageOf(previousRelease), root);
  expect(breaks.sort()).toEqual(intendedBreaks.javascript.toSorted());
  expect(exportCount).toBeGreaterThan(100);
});

test("the comparison of types finds what breaks an application, and allows additions", async () => {
  const cases = [
    ["const gone: 1", "const added: 1", "gone is removed"],
    ["class Value {}", "interface Value {}", "Value is removed"],
    ["const a: Promise<{ x: 1 }[]>", "const a: Promise<{ y: 1 }[]>", "a.x is removed"],
    ["const b: { x: string }", "const b: { x?: string }", "b.x may now be absent"],
    ["const c: 'x' | 'y'", "const c: 'x' | 'z'", 'c is no longer "y"'],
    ["function d(): void", "function d(x: 1): void", "d() needs more arguments"],
    ["function e(o?: { x: 1 }): void", "function e(o?: { x: 1; y: 1 }): void", "e(o).y is now required"],
    ["function f(): number", "function f(): bigint", "f() is no longer number"],
    ["function g(o: { x: 1 }): { x: 1 }", "function g(o: { x?: 1; y?: 1 }, z?: 1): { x: 1 | 2; y: 1 }"],
  ];
  const directories = [temporaryDirectory(), temporaryDirectory()];
  for (const [index, directory] of directories.entries()) {
    await Bun.write(
      `${directory}/package.json`,
      JSON.stringify({ exports: { ".": { types: "main.d.ts" } } }),
    );
    await Bun.write(
      `${directory}/main.d.ts`,
      cases.map((each) => `export declare ${each[index]};`).join("\n"),
    );
  }
  const expected = cases.flatMap(([, , message]) => (message ? [`kvraft: ${message}`] : []));
  expect(comparePackages(...directories).breaks.sort()).toEqual(expected.sort());
});

test(`the Python client keeps the names of ${previousRelease}, and their signatures`, async () => {
  const old = await pythonPackageOf(previousRelease);
  const { breaks, nameCount } = await comparePythonPackages(old, `${root}/python/src`);
  expect(breaks).toEqual(intendedBreaks.python.toSorted());
  expect(nameCount).toBeGreaterThan(150);
});

test("the comparison of Python packages finds what breaks an application, and allows additions", async () => {
  const cases = [
    ["def gone(): ...", "def added(): ...", "gone: Public object was removed"],
    ["class A: x: int", "class A: y: int", "A.x: Public object was removed"],
    ["def b(*, x=1): ...", "def b(*, y=1): ...", "b(x): Parameter was removed"],
    ["def c(x=1): ...", "def c(x=2): ...", "c(x): Parameter default was changed"],
    ["def d(): ...", "def d(x): ...", "d(x): Parameter was added as required"],
    ["def e() -> str: ...", "def e() -> str | None: ...", "e: may now give None"],
    ["type K = str | int\ndef f(x: K): ...", "type K = str\ndef f(x: K): ...", "f(x): no longer takes int"],
    ["def g(): ...", "async def g(): ...", "g: async was added or removed"],
    ["def h(x: str) -> str | None: ...", "def h(x: str | int, y=1) -> str: ..."],
    ["def _private(): ...", ""],
  ];
  const directories = [temporaryDirectory(), temporaryDirectory()];
  for (const [index, directory] of directories.entries())
    await Bun.write(`${directory}/kvraft/__init__.py`, cases.map((each) => each[index]).join("\n"));
  const expected = cases.flatMap(([, , message]) => (message ? [`kvraft.${message}`] : []));
  expect((await comparePythonPackages(...directories)).breaks).toEqual(expected.sort());
});
