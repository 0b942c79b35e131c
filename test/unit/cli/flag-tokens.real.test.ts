import { expect, test } from "bun:test";
import { parseArgs } from "node:util";
import { tokensOf } from "../../../src/cli/flag-tokens.ts";

const flags = [
  { name: "endpoints", short: "e", value: "LIST" },
  { name: "yes", short: "y" },
];
const options = { endpoints: { type: "string", short: "e" }, yes: { type: "boolean", short: "y" } };
const words = [
  "",
  ..."k - -- -e -y -x -ea -e=a -ye -yea -xy --yes --yes=1 --endpoints --endpoints= --endpoints=a=b --no --= --=a=b ---".split(
    " ",
  ),
];

function tokensOfNode(args) {
  return parseArgs({ args, options, strict: false, allowPositionals: true, tokens: true }).tokens.map(
    ({ kind, index, name, rawName, value, inlineValue }) =>
      kind === "option"
        ? { kind: "flag", index, name, raw: rawName, value, isInline: inlineValue ?? false }
        : { kind: kind === "positional" ? kind : "dashes", index },
  );
}

test("each line of three words is split as node:util splits it", () => {
  for (const args of words.flatMap((a) => words.flatMap((b) => words.map((c) => [a, b, c]))))
    expect(tokensOf(args, flags), args.join(" ")).toEqual(tokensOfNode(args));
});

test("a negative number is a positional, and a long word gives few flags", () => {
  expect(tokensOf(["-12", "-.5"], flags).map(({ kind }) => kind)).toEqual(["positional", "positional"]);
  expect(tokensOf([`-${"x".repeat(1e6)}`], flags)).toHaveLength(7);
});
