// Goal: a new user who types what works in redis-cli or psql learns what to type here.
import { expect, test } from "bun:test";
import { World } from "./world.ts";

function inRepl(line, world = new World()) {
  world.input = [Buffer.from(`${line}\n`)];
  return world.run("repl");
}

test.each([
  ["SET foo bar EX 10", "; write --ttl 10s"],
  ["set foo bar px 500", "; write --ttl 500ms"],
  ["SET foo bar NX EX 10", "; write --if-absent --ttl 10s"],
  ["set greeting my ex wife", "; write quotes around a text with spaces"],
  ["set size ex 10", "; write quotes around a text with spaces"],
])("%s is refused with a hint", async (line, hint) => {
  const world = new World();
  expect(await inRepl(line, world)).toMatchObject({ status: 2, err: expect.stringContaining(hint) });
  expect(world.client.records.size).toBe(0);
});

test.each([
  ["\\q", "exit"],
  ["\\?", "help"],
])("%s names %s", async (line, command) => {
  expect((await inRepl(line)).err).toContain(`did you mean "${command}"?`);
});

test.each(["get foo;", "get other foo;", "ttl foo;", "history foo;", "delete foo;"])(
  "%s gets a hint about the semicolon, only at a terminal",
  async (line) => {
    const world = new World();
    const inScript = await world.run(...line.split(" "));
    expect(inScript.err).not.toContain("semicolon");
    world.stderr.isTerminal = true;
    const typed = await world.run(...line.split(" "));
    expect(typed).toEqual({ ...inScript, err: expect.stringContaining("semicolon") });
    expect((await world.run(...line.replace(";", "").split(" "))).err).not.toContain("semicolon");
    await world.run("put", "foo;", "1");
    expect((await world.run(...line.split(" "))).err).not.toContain("semicolon");
  },
);

const hostHint = "kvraft: -h shows the help; to name a server, write -e HOST[:PORT]\n";

test("-h before a host still prints the help, and names -e on stderr", async () => {
  const { out } = await new World().run("get", "--help");
  expect(await new World().run("get", "foo", "-h", "localhost")).toEqual({ status: 0, out, err: hostHint });
  expect(await new World().run("-h", "localhost", "get", "foo")).toMatchObject({
    status: 2,
    err: expect.stringContaining(hostHint),
  });
});

test.each([
  "-h",
  "get foo -h",
  "-h get",
  "-h set",
  "member -h list",
  "get -h --hex",
  "get --help foo",
  "get -- -h foo",
])("%s gets no hint about -e", async (line) =>
  expect((await new World().run(...line.split(" "))).err).not.toContain("-e HOST"),
);
