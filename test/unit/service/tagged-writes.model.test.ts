import { afterAll, expect, test } from "bun:test";
import { cleanUp } from "../../support/processes/processes.ts";
import { isThorough } from "../../support/repetitions.ts";
import { importWithFault, searchStates } from "../../support/state-search.ts";
import { taggedWriteModel } from "./tagged-write-model.ts";

afterAll(cleanUp);

// Goal: no schedule of elections, closings, snapshots and restarts lets a tagged write be applied twice.
// Method: the search visits each state of a model that calls the product's decisions.

const everything = { hasSnapshots: true, hasRestart: true };
const quick = [
  { terms: 3, attempts: 2 },
  { terms: 2, attempts: 2, ...everything },
];
const thorough = [
  { terms: 4, attempts: 2, ...everything },
  { terms: 3, attempts: 3 },
];

test.each(isThorough ? thorough : quick)(
  "no state within %j breaks a guarantee",
  (bounds) => {
    const { states, ...found } = searchStates(taggedWriteModel(bounds));
    console.log(`${states} states`);
    expect(found).toEqual({});
    expect(states).toBeGreaterThan(10_000);
  },
  1_800_000,
);

const [outcome, closed] = ["src/service/attempt-outcome.ts", "src/service/closed-attempts.ts"];
const [repeated, untrue] = [/may be repeated is committed/, /has succeeded, and is not committed/];

test.each([
  [
    "a closing frees an earlier term",
    outcome,
    " || closing.term !== attempt.term",
    "",
    { terms: 3 },
    repeated,
  ],
  ["a term frees its own attempts", outcome, "term < applied.term", "term <= applied.term", {}, repeated],
  ["a closing counts one entry early", outcome, "<= applied.index", "<= applied.index + 1", {}, repeated],
  ["a closing frees later attempts", outcome, "attempt.number <= closing.number &&", "", {}, repeated],
  [
    "a snapshot hides one entry less",
    outcome,
    "< snapshotIndex",
    "< snapshotIndex - 1",
    everything,
    repeated,
  ],
  [
    "a leader appends the tag of another term",
    closed,
    "!== this.#raft.term) return",
    "< 0) return",
    {},
    repeated,
  ],
  ["a leader appends the last closed attempt", closed, "<= attempt)", "< attempt)", {}, repeated],
  [
    "a restart keeps the origin",
    "src/wire/command-tag.ts",
    "at < origin.length",
    "false",
    everything,
    untrue,
  ],
])("the search finds that %s", async (_, file, from, to, bounds, violation) => {
  const model = taggedWriteModel({ terms: 2, attempts: 2, ...bounds }, await importWithFault(file, from, to));
  expect(searchStates(model).violation).toMatch(violation);
});
