import { expect, test } from "bun:test";
import { databaseHistoryOf } from "./database-notation.ts";
import { findBrokenInvariant, problemOfFinalCounters } from "./invariants.ts";

// The keys are those of the workload: accounts below bank/, names below claim/, counters below count/.

const broken: Record<string, [history: string, problem: string]> = {
  "a torn transfer": [
    "a 0-1 read bank/..bank/~ -> bank/1=-5 bank/2=4 @7",
    "The sum of all accounts is not 0",
  ],
  "a revision that has changed": [
    "a 0-1 read slot/..slot/~ from 7 -> slot/1=a; b 2-3 read slot/..slot/~ from 7 -> -",
    "Two reads of revision 7 differ",
  ],
  "a name with two owners": [
    "a 0-1 if claim/1=- put claim/1=a -> yes @2; b 0-1 if claim/1=- put claim/1=b -> yes @3",
    "Two programs have claimed claim/1",
  ],
  "a lost increment": ["a 0-1 add count/1 1 -> 4; b 2-3 add count/1 1 -> 4", "Two increments have one sum"],
  "a stale read": ["a 0-1 put x=1 @9; b 2-3 read slot/..slot/~ -> - @8", "The revision goes back in time"],
};

test.each(Object.entries(broken))("%s is found", (_, [history, problem]) => {
  expect(findBrokenInvariant(databaseHistoryOf(history))).toStartWith(problem);
});

test("correct operations of the workload have no problem", () => {
  const text =
    "a 0-1 read bank/..bank/~ -> bank/1=-5 bank/2=5 @7; b 0-9 read bank/..bank/~ from 7 -> bank/1=-5 bank/2=5; " +
    "a 2-3 if claim/1=- put claim/1=a -> yes @8; b 2-3 if claim/1=- put claim/1=b -> no @8; " +
    "a 4-5 add count/1 1 -> 1; b 4-5 add count/1 1 -> 2; c 4-5 add count/1 1?";
  const history = databaseHistoryOf(text);
  expect(findBrokenInvariant(history)).toBeUndefined();
  expect(problemOfFinalCounters(history, new Map([["count/1", 3]]))).toBeUndefined();
  expect(problemOfFinalCounters(history, new Map([["count/1", 1]]))).toContain(
    "is 1, wanted 2 (acknowledged) to 3",
  );
  expect(problemOfFinalCounters(history, new Map([["count/1", 4]]))).toContain("is 4");
});
