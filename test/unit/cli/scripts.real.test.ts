// The forms that shell scripts use, and what the commands say about the traps that remain.
import { expect, test } from "bun:test";
import { toUtf8 } from "../../../src/lib/bytes.ts";
import { FakeKvError, World } from "./world.ts";

test("set, ls, incr and rm are other names of commands, also in the REPL", async () => {
  const world = new World();
  const outputs = [];
  for (const line of ["set a 1", "incr a", "ls", "rm a", "ls"])
    outputs.push((await world.run(...line.split(" "))).out);
  expect(outputs).toEqual(["OK\n", "2\n", "a\t2\n", "1\n", ""]);
  world.input = [toUtf8("set -k -v\nls\nrm -k\nls --count\n")];
  expect(await world.run("repl")).toEqual({ status: 0, out: "-k\t-v\n0\n", err: "" });
  expect((await world.run("SET", "a", "1")).err).toContain('did you mean "put"?');
});

test("--json is -o json, for results, errors and lines of the REPL", async () => {
  const world = new World();
  await world.run("put", "a", "1");
  for (const words of [["get", "a"], ["get", "b"], ["list"], ["version"], ["help"], ["get"], ["nonsense"]]) {
    const expected = await world.run(...words, "-o", "json");
    expect(await world.run(...words, "--json")).toEqual(expected);
    expect(await world.run("--json", ...words)).toEqual(expected);
  }
  world.input = [toUtf8("get a --json\n")];
  expect(JSON.parse((await world.run("repl")).out).value).toBe("1");
  expect((await world.run("get", "a", "--json=no")).err).toContain("--json takes no value");
  await world.run("put", "flag", "--value", "--json");
  expect((await world.run("get", "flag")).out).toBe("--json\n");
});

test("a server without a port has the port 5001", async () => {
  const world = new World();
  const serversOf = async (list) =>
    /^servers +(\S+)/m.exec((await world.run("config", "show", "-e", list)).out)?.[1];
  expect(await serversOf("db1,db2:6000,[::1],10.0.0.1,db1:5001")).toBe(
    "db1:5001,db2:6000,[::1]:5001,10.0.0.1:5001",
  );
  for (const wrong of ["5001", "::1", "db1:", "db1,", ""]) expect(await serversOf(wrong)).toBeUndefined();
});

test("get --default answers for a missing key, and not for an outage", async () => {
  const world = new World();
  await world.run("put", "empty", "");
  for (const [words, out] of [
    [["port", "--default", "8080"], "8080\n"],
    [["port", "--default", ""], "\n"],
    [["port", "--default", "@file", "--raw"], "@file"],
    [["empty", "--default", "8080"], "\n"],
    [["port", "--default", "8080", "--json"], '{"key":"port","value":"8080","isDefault":true}\n'],
    [["ff", "--default", "00ff", "--hex"], "00ff\n"],
  ])
    expect(await world.run("get", ...words)).toEqual({ status: 0, out, err: "" });
  expect(await world.run("get", "port", "--default", "1", "--stale")).toMatchObject({
    status: 0,
    out: "1\n",
  });
  world.client.failure = new FakeKvError("not-done", "Cannot get: no leader");
  expect(await world.run("get", "port", "--default", "8080")).toMatchObject({ status: 3, out: "" });
});

test.each([
  ["a b --default 1", "--default works with one key"],
  ["--prefix a --wait 1s", "--wait works with one key"],
  ["a --wait 30", "must be a duration with its unit"],
  ["a --wait 1s --stale", "cannot be used together"],
  ["a --wait 1s --revision 2", "cannot be used together"],
  ["61 --hex --default xyz", "default"],
])("get %s is refused", async (line, text) => {
  const world = new World();
  await world.run("put", "a", "1");
  const { status, err } = await world.run("get", ...line.split(" "));
  expect([status, err.split("\n")[0]]).toEqual([2, expect.stringContaining(text)]);
  expect(err).not.toContain("Unknown flag");
});

test("server names the file of init, and keeps its flags", async () => {
  const world = new World();
  expect((await world.run("server")).err).toContain("found none");
  world.files.set("kvraft.yml", toUtf8("servers: [localhost:5001]"));
  const { status, err } = await world.run("server", "--join", "db1:5001", "--check-config");
  expect([status, err]).toEqual([
    2,
    expect.stringMatching(/run: kvraft server kvraft.yml --join db1:5001 --check-config\n$/),
  ]);
});

test.each([
  "[server]\nport = 8080\n",
  '# Notes\ntitle = "x"\n\n[db]\nports = [1, 2]\n',
  "[[servers]]\nports = [1, 2]\n",
])("the refusal of %j names TOML", async (text) => {
  const world = new World();
  world.files.set("file", toUtf8(text));
  for (const line of [
    "import file",
    "import file --nested",
    "import file --sync --prefix a/",
    "server --check-config file",
    "-c file get a",
  ])
    expect(await world.run(...line.split(" "))).toMatchObject({
      status: 2,
      err: expect.stringContaining("TOML"),
    });
});

test("TOML inside of another file, and TOML that is also a .env file, are imported", async () => {
  const world = new World();
  world.files.set("a.yaml", toUtf8("config: |\n  [db]\n  port = 1\n"));
  world.files.set("a.env", toUtf8("CONFIG='\n[db]\nport = 1\n'\n"));
  world.files.set("a.toml", toUtf8('title = "x"\n'));
  for (const name of world.files.keys())
    expect((await world.run("import", name)).out).toBe("imported 1 key\n");
});
