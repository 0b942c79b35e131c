import { expect, test } from "bun:test";
import { parseCommandLine } from "../../../src/cli/args.ts";
import { groups } from "../../../src/cli/main/commands.ts";

const callOf = (line) =>
  parseCommandLine(
    line.split(" "),
    groups.flatMap(({ commands }) => commands),
  ).call;

test.each([
  ["get app/ --prefix", "get --prefix=app/"],
  ["get app/ --prefix -o json", "get --prefix=app/ -o json"],
  ["get --prefix --rev 5 app/", "get --prefix=app/ --revision 5"],
  ["list app/ --prefix --rev=5", "list --prefix=app/ --revision 5"],
  ["watch app/ --prefix --rev 5 --exec echo --rev", "watch --prefix=app/ --from 5 --exec echo --rev"],
  ["--endpoint a:1 member list", "member list -e a:1"],
  ["get --prefix --rev", "get --prefix=--rev"],
  ["--prefix app/ get", "get --prefix=app/"],
  ["get a --rev 0", "get a"],
  ["get --prefix -5", "get --prefix=-5"],
])("%s means %s", (typed, meant) => expect(callOf(typed)).toEqual(callOf(meant)));

test("etcdctl's words stay keys after --", () => {
  expect(callOf("get -- --rev --prefix").positionals).toEqual(["--rev", "--prefix"]);
});

test.each([
  ["role grant t read --prefix", "--prefix needs a value: --prefix P"],
  ["role grant t read app/ --prefix", 'did you mean "role grant t read --prefix app/"?'],
  ["del app/ --prefix", 'did you mean "delete --prefix app/"?'],
  ["del $x/ --prefix", `did you mean "delete --prefix '$x/'"?`],
])("%s is offered only a key as its prefix", (line, problem) => {
  expect(() => callOf(line)).toThrow(problem);
});

test.each([
  "del app/ --prefix",
  "get a b --prefix",
  "get a --prefix -w json",
  "status --rev 5",
  "snapshot list s3://b --endpoint a:1",
])("%s is refused", (line) => {
  expect(() => callOf(line)).toThrow(/needs a value|Unknown flag/);
});
