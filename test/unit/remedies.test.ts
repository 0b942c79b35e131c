// Goal: no message advises destroying a data directory, because a program cannot know that another copy exists. And none
// cites a page of the manual as its remedy, because the binary comes without the pages. Messages use
// the field's usual terms.
import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { ruleFor } from "../../src/api/conditions.ts";
import {
  divergence,
  otherIdentity,
  replacedSource,
  unfollowableSuccessor,
} from "../../src/standby/source.ts";

/** These files name their own actions, as in "Cannot remove the directory". */
const hasAdvice = (file) => !/(bun-disk|directory-storage)\.ts$/.test(file);

/** The code of each file without comments, with the pieces of each long string joined. */
const sources = [...new Bun.Glob("{src,web}/**/*.{ts,tsx}").scanSync()].filter(hasAdvice).map((file) => ({
  file,
  code: readFileSync(file, "utf8")
    .replaceAll(/\/\*[\s\S]*?\*\/|(?<=\s)\/\/ .*/g, "")
    .replaceAll(/["'`] \+\s+["'`]/g, ""),
}));

const matchesOf = (pattern) =>
  sources.flatMap(({ file, code }) => (code.match(pattern) ?? []).map((text) => `${file}: ${text}`));

test("no message says to wipe, empty or delete a data directory", () => {
  const directory = String.raw`((the|its|their|that|this|all of) ([\w']+ ){0,2}(director|folder|--data-dir)|all of "|"\$\{)`;
  expect(
    matchesOf(
      new RegExp(
        String.raw`\bwipes?\b|\b(empty|delete|remove)( or restore)? ${directory}.{0,20}|\bempty it\b`,
        "gi",
      ),
    ),
  ).toEqual([]);
});

test.each([
  ["StandbyHalted", ruleFor("StandbyHalted").remedy],
  ["StandbyDiverged", ruleFor("StandbyDiverged").remedy],
  ["a reverted source", divergence("the source is behind").message],
  ["an emptied source", replacedSource("east:5001", "new", "old").message],
  ["an unknown cluster", otherIdentity("east:5001", "new", "old").message],
])("for %s, promotion comes before a new seed, as the standby may have the only copy", (_, text) => {
  expect(text).toMatch(/help standby promote.* aside/);
});

test("a standby whose source was replaced saves its keys before a new seed", () => {
  expect(unfollowableSuccessor("west:5001", "new", "east:5001").message).toMatch(/export --stale.* aside/);
});

test("no remedy cites a page of the manual", () => {
  expect(matchesOf(/\bsee docs\/\S+/gi)).toEqual([]);
});

test.each([
  ["authentication is enabled", /\busers (are )?(on|off)\b/gi],
  ["directory or prefix", /\b(an?|the|its|each|data|empty) folders?\b/gi],
  ["intact", /\b(is|are) (whole|sound)\b|\bsound (member|one)\b/gi],
  ["most up-to-date", /\bthe furthest\b/gi],
  ["index", /\b(for|in|has|claim) place (\$|\d)|\bplace in the list\b/gi],
  ["REPL", /\b(open|leave|at) (a|the) prompt\b/gi],
  ["reverted", /\bset back\b/gi],
  ["paused or stalled", /\b(stands?|stood) still\b/gi],
  ["outage", /\ba cut of\b/gi],
  ["unauthenticated client", /\ba stranger\b/gi],
])('help and messages say "%s"', (_, pattern) => {
  // Earlier releases match the first two texts, and the third is the content of a file on disk.
  const kept = [
    "src/api/call-reply.ts: empty folder",
    "src/lib/advice.ts: empty folder",
    "src/offline/layout.ts: the folder",
  ];
  expect(matchesOf(pattern).filter((match) => !kept.includes(match))).toEqual([]);
});

test("each command that a remedy names exists", () => {
  const reference = readFileSync("docs/reference/commands.md", "utf8");
  const remedies = sources.filter(({ file }) => /\/(conditions|cluster-health|advice)\.ts$/.test(file));
  const named = remedies.flatMap(
    ({ code }) => code.match(/(?<="kvraft (help )?)(?!help)[a-z]+( [a-z]+)?/g) ?? [],
  );
  expect(named.length).toBeGreaterThan(10);
  expect(named.filter((name) => !reference.includes(`\n### ${name}\n`))).toEqual([]);
});
