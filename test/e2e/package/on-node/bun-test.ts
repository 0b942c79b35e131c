// Takes the place of bun:test on Node.js: the runner of Node.js, with the matchers of Jest.
import * as runner from "node:test";
import { inspect } from "node:util";
import { expect as jestExpect } from "expect";

export { after as afterAll, afterEach, before as beforeAll, beforeEach, describe } from "node:test";

/** Drops the message that Bun takes as a second argument, because Jest refuses it. */
export const expect = Object.assign((found: unknown) => jestExpect(found), jestExpect);

export function test(name: string, body: () => unknown): void {
  void runner.test(name, { timeout: 120_000 }, async () => void (await body()));
}

test.each = (rows: readonly unknown[]) => (name: string, body: (...row: unknown[]) => unknown) => {
  for (const row of rows)
    test(`${name} ${inspect(row)}`, () => (Array.isArray(row) ? body(...row) : body(row)));
};

const matcher = (pass: boolean, found: unknown, wanted: string) => ({
  pass,
  message: () => `found ${inspect(found)}, wanted ${wanted}`,
});
expect.extend({
  toStartWith: (text: string, start: string) => matcher(text.startsWith(start), text, `${start}...`),
  toEndWith: (text: string, end: string) => matcher(text.endsWith(end), text, `...${end}`),
  toBeWithin: (found: number, from: number, to: number) =>
    matcher(found >= from && found < to, found, `${from} to ${to}`),
});
