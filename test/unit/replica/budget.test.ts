import { expect, test } from "bun:test";
import { shareOf } from "../../../src/replica/space/budget.ts";

const inStep = (heldBytes: number) => ({ heldBytes, isAhead: false });
const ahead = (heldBytes: number) => ({ heldBytes, isAhead: true });

test.each([
  ["a member with a file system of its own has all free space", [], 900],
  ["members that are in step get equal shares, whatever they hold", [inStep(700), inStep(0)], 300],
  ["a lagging member may grow to the size that the others may reach", [ahead(400), ahead(400)], 500],
  ["a member that is ahead but holds less takes nothing from the share", [ahead(0), inStep(100)], 300],
  ["a share is never more than the free space", [ahead(5000), ahead(5000)], 900],
])("%s", (_, sharers, shareBytes) => {
  expect(shareOf(900, 100, sharers)).toBe(shareBytes);
});
