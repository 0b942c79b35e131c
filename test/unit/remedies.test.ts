// Goal: no message advises destroying a data directory, because a program cannot know that another copy exists. And none
// cites a page of the manual as its remedy, because the binary comes without the pages.
import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";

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

test("no remedy cites a page of the manual", () => {
  expect(matchesOf(/\bsee docs\/\S+/gi)).toEqual([]);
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
