// Goal: the facts on which stored logs and replicated results depend never change. A new command only adds to these lists.
import { expect, test } from "bun:test";
import { commandFacts } from "../../../src/wire/command-facts.ts";
import { testLevel } from "../../../src/wire/feature-level.ts";

const rows = Object.entries(commandFacts);

test("each number keeps its command and its level", () => {
  expect(Object.fromEntries(rows.map(([type, { numbers }]) => [type, numbers]))).toEqual({
    test: { [testLevel]: 0 },
    put: { 1: 1 },
    delete: { 1: 2 },
    clock: { 1: 3 },
    boots: { 1: 4 },
    transaction: { 2: 5, 3: 8, 5: 12, 9: 21 },
    level: { 1: 6 },
    compact: { 2: 7 },
    renew: { 3: 9 },
    expire: { 3: 10 },
    users: { 4: 11, 5: 14, 6: 15, 9: 19, 10: 22 },
    sweep: { 5: 13 },
    backups: { 8: 16 },
    role: { 8: 17 },
    follow: { 8: 18 },
    purge: { 9: 20 },
  });
});

test("applying skips the check of permissions for the same commands as in released builds", () => {
  const skipped = rows.filter(([, { isRechecked }]) => !isRechecked).map(([type]) => type);
  expect(skipped.sort()).toEqual(["backups", "boots", "clock", "expire", "level", "sweep"]);
});
