import { describe, expect, test } from "bun:test";
import { commands } from "../../../src/cli/main/commands.ts";
import { jsonLine } from "../../../src/cli/output/output.ts";
import { labelOf } from "../../../src/cli/prompt/cluster-label.ts";
import { withShortLines } from "../../../src/cli/prompt/short-lines.ts";
import { statusTable } from "../../../src/cli/status/status.ts";
import { KVError } from "../../../src/client/kv-error.ts";
import { fromUtf8, toUtf8 } from "../../../src/lib/bytes.ts";
import { memberOf, World } from "./world.ts";

const objectsIn = (text: string) =>
  text
    .split("\n")
    .slice(0, -1)
    .map((line) => JSON.parse(line));

describe("with -o json", () => {
  test("every command reports a wrong flag as JSON", async () => {
    // `etcd` takes only the flags of etcd, which has no -o.
    for (const { name } of commands.filter((command) => command.name !== "etcd")) {
      const { status, out, err } = await new World().run(...name.split(" "), "--nonsense", "-o", "json");
      const error = { code: "USAGE", message: expect.stringMatching(/^Unknown flag --nonsense.*$/) };
      expect([status, out, objectsIn(err)]).toEqual([2, "", [{ error }]]);
    }
  });

  test.each([
    ["get b", "ErrNoKey"],
    ["get a b", "ErrNoKey"],
    ["history b", "ErrNoKey"],
    ["ttl b", "ErrNoKey"],
    ["put --if-absent a 2", "ConditionFalse"],
    ["cas a 2 3", "ConditionFalse"],
    ["increment a", "ErrNotNumber"],
    ["get a --stale=1ms", "ErrStale"],
    ["import no-file", "NOT_FOUND"],
    ["server --check-config no-file", "NOT_FOUND"],
    ["watch a --exec no-such-program", "CannotStart"],
    ["store a 1", "USAGE"],
    ...[
      "get a --stale",
      "list",
      "delete a",
      "member list",
      "leader transfer",
      "help",
      "help get",
      "version",
    ].map((line) => [line, ""]),
  ])("%s prints only JSON", async (line, code) => {
    const world = new World();
    await world.run("put", "a", "x");
    const { out, err } = await world.run("-o", "json", ...line.split(" "));
    expect(objectsIn(out + err).at(-1).error?.code ?? "").toBe(code);
  });

  test("the warnings of init and of a check of the configuration are JSON, too", async () => {
    const world = new World();
    const made = await world.run("init", "-", "--servers", "a,b", "--me", "a", "--insecure", "-o", "json");
    world.files.set("two.yml", toUtf8(objectsIn(made.out)[0].text));
    const checked = await world.run("server", "--check-config", "two.yml", "-o", "json");
    for (const { err } of [made, checked])
      expect(objectsIn(err)[0]).toEqual({ note: expect.stringMatching(/^warning: /) });
  });

  test("the error of a request has its outcome, and a note is an object, too", async () => {
    const world = new World();
    world.client.failure = new KVError("not-done", "Deadline", "late");
    expect(objectsIn((await world.run("get", "a", "-ojson", "-e", "a:1")).err)).toEqual([
      { note: "tried a:1 (from --endpoints)" },
      { error: { code: "Deadline", message: "late", outcome: "not-done" } },
    ]);
  });
});

test.each(["-5", "-12.5", "-.5"])("%s is a value", async (value) => {
  const world = new World();
  await world.run("put", "a", value);
  expect((await world.run("get", "a")).out).toBe(`${value}\n`);
});

test.each([
  ["set", "put"],
  ["ls", "list"],
  ["rm", "delete"],
])("%s is another name of %s", async (typed, meant) => {
  expect((await new World().run(typed, "-r", "a")).err).toContain(`Usage: kvraft ${meant} `);
});

test("control characters are quoted at a terminal, and raw in a pipe", async () => {
  const world = new World();
  await world.run("put", "a", "\x1b[2J\n");
  expect((await world.run("get", "a")).out).toBe("\x1b[2J\n\n");
  world.stdout.isTerminal = true;
  expect((await world.run("get", "a")).out).toBe('"\\x1b[2J\\n"\n');
  expect((await world.run("get", "a", "--raw")).out).toBe("\x1b[2J\n");
});

test.each(["status", "member list"])(
  "%s with long names has one line for each member in a pipe, and 80 columns and a legend at a terminal",
  async (line) => {
    const world = new World();
    const [address, name, many] = [
      "kvraft-0.kvraft.production.svc.cluster.local:5001",
      "n".repeat(63),
      98_765_432_109,
    ];
    const numbers = { term: 12_345, commit: many, applied: many, logBytes: 1e9, level: 3, supportedLevel: 4 };
    world.client.nodes = [
      { address, name, reachable: true, role: "pre-candidate", ...numbers },
      { address, reachable: false, error: "a long reason ".repeat(20) },
    ];
    world.client.memberList = [{ ...memberOf(1, "outgoing", many), match: many, address, name }];
    const { out } = await world.run(...line.split(" "));
    world.stdout.isTerminal = true;
    const shown = (await world.run(...line.split(" "))).out;
    expect(shown.split("\n").filter((each) => each.length > 80)).toEqual([]);
    for (const text of [address, name, `${many}`]) {
      expect(out.split("\n")[1]).toContain(text);
      expect(shown).toContain(text);
    }
    expect([out.includes("LAG:"), shown.includes("LAG:")]).toEqual([false, true]);
  },
);

test("status --watch shows each new state until Ctrl-C, or until its reader has gone", async () => {
  const world = new World();
  let term = 0;
  world.client.status = async () => {
    if (++term === 2) world.interrupt!(130);
    return [{ address: "a:1", reachable: true, term }];
  };
  const { status, out } = await world.run("status", "--watch", "-o", "json");
  expect([status, objectsIn(out).map(({ nodes }) => nodes[0].term)]).toEqual([0, [1, 2]]);
  world.isReaderGone = true;
  expect((await world.run("status", "--watch")).out).not.toContain("\x1b");
  world.stdout.isTerminal = true;
  expect((await world.run("status", "--watch")).out).toStartWith("\x1b[H");
});

test("a long line is shortened between two characters, also when it arrives in pieces", async () => {
  const world = new World();
  const output = withShortLines(world.stdout);
  output.write(`${"a".repeat(1000)}\nb`);
  await output.send(toUtf8("ü".repeat(600)));
  output.write("c\nd\n");
  expect(fromUtf8(world.takeBytes())).toBe(
    `${"a".repeat(1000)}\nb${"ü".repeat(499)}... (203 more bytes; --full prints them)\nd\n`,
  );
});

test("the prompt names the first endpoint that answers, and the leader", () => {
  const node = (address: string, role?: string) => ({
    address,
    reachable: role !== undefined,
    role: role ?? "",
  });
  expect(labelOf([node("a:1"), node("a:2", "leader")]).text).toBe("a:2 (leader)");
  expect(labelOf([node("a:1", "follower"), node("a:2", "leader")]).text).toBe("a:1 (leader :2)");
  expect(labelOf([node("a:1", "follower"), node("ab:1", "leader")]).text).toBe("a:1 (leader ab:1)");
  expect(labelOf([node("a:1", "follower"), node("a:2")]).text).toBe("a:1 (no leader)");
});

test("JSON escapes the characters that control a terminal", () => {
  expect(jsonLine({ value: "\u009b2J\u202eé" })).toBe('{"value":"\\u009b2J\\u202eé"}\n');
});

test("the status of a local cluster fits a terminal of 80 columns, also with its delays", () => {
  const figures = {
    term: 2,
    commit: 21,
    applied: 21,
    logBytes: 266_300,
    syncMs: 4.4,
    roundTripMs: 1.6,
    loopDelayMs: 1.7,
  };
  const node = {
    address: "127.0.0.1:5001",
    reachable: true,
    role: "follower",
    version: "0.12.0",
    ...figures,
  };
  expect(statusTable([node], true)).toMatch(/^(.{0,80}\n)+$/);
});

test("at a terminal, status says which followers do not vote", () => {
  const followers = [
    { nodeId: "2", address: "b:1", role: "learner" },
    { nodeId: "3", address: "c:1", role: "voter" },
  ];
  const nodes = [
    { nodeId: "1", address: "a:1", reachable: true, role: "leader", term: 1, followers },
    ...followers.map((each) => ({ ...each, reachable: true, role: "follower", term: 1 })),
  ];
  expect(statusTable(nodes, true).match(/^\S+ is a learner/gm)).toEqual(["b:1: is a learner"]);
  expect(statusTable(nodes, false)).not.toContain("learner");
});
