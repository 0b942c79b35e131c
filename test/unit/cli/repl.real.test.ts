import { describe, expect, test } from "bun:test";
import { commands, groups } from "../../../src/cli/main/commands.ts";
import { complete } from "../../../src/cli/prompt/completion.ts";
import { ReplSession } from "../../../src/cli/prompt/repl-session.ts";
import { fromUtf8, toHex, toUtf8 } from "../../../src/lib/bytes.ts";
import { anyTarget, FakeKvError, World } from "./world.ts";

const promptCommands = commands.filter(({ isShellOnly }) => !isShellOnly);

/** Runs commands from a pipe. The input comes in chunks of 7 bytes, so that most lines are spread over several chunks. */
function pipe(world: World, text: string, ...args: string[]) {
  const bytes = toUtf8(text);
  world.input = [];
  for (let at = 0; at < bytes.length; at += 7) world.input.push(bytes.subarray(at, at + 7));
  return world.run("repl", ...args);
}

describe("commands from a pipe", () => {
  test("print only values, and run to the end of the input", async () => {
    expect(
      await pipe(new World(), 'put a 1\n\nput b "x\\ny"\r\nget a\nget b\ndelete a\nget a\nget b'),
    ).toEqual({
      status: 0,
      out: "1\nx\ny\nx\ny\n",
      err: "key not found\n",
    });
  });

  test("may begin with a byte order mark", async () => {
    expect(await pipe(new World(), "\ufeffput a 1\nget a\n")).toEqual({ status: 0, out: "1\n", err: "" });
  });

  test("may have comments", async () => {
    const text =
      "#!/usr/bin/env -S kvraft repl\n  # it's\nput a #fff # it's white\nput b #\ndelete c # not a\ntxn # t\n# '\nget a\nend # t\nget b";
    expect(await pipe(new World(), text)).toEqual({ status: 0, out: "a\t#fff\n#\n", err: "" });
  });

  test("may have keys and values that look like flags or comments, where nothing else makes sense", async () => {
    for (const [key, value] of [
      ["flag", "-x"],
      ["#", "1"],
      ["-k", "--v"],
      ["--", "--"],
      ["#", "#"],
      ["a", "--hex"],
    ]) {
      const text = `put ${key} ${value}\nget ${key}\nDEL ${key}\nget ${key}\n`;
      expect(await pipe(new World(), text), text).toEqual({
        status: 0,
        out: `${value}\n`,
        err: "key not found\n",
      });
    }
  });

  test("may have values of several lines, also in a transaction", async () => {
    const text = `put "a\n" '1\n\n# "2\nexit'\nget "a\\n"\ntxn\nput b "x\nend\n"\nend\nget b`;
    expect(await pipe(new World(), text)).toEqual({ status: 0, out: '1\n\n# "2\nexit\nx\nend\n\n', err: "" });
  });

  test("may override the encoding and the format of repl, for one line", async () => {
    const world = new World();
    expect((await pipe(world, "put --text a b\nget --base64 YQ==\nget 61", "--hex")).out).toBe("Yg==\n62\n");
    expect(await pipe(world, "get -o plain a\nget b", "-o", "json")).toMatchObject({
      out: "b\n",
      err: '{"error":{"code":"ErrNoKey","message":"key not found"}}\n',
    });
  });

  test("include the commands that need no server, but none that takes over the process", async () => {
    expect((await pipe(new World(), "version")).out).toStartWith("kvraft ");
    expect((await pipe(new World(), "dev")).err).toContain("run kvraft dev in a shell");
  });

  test("stop at exit", async () => {
    expect(await pipe(new World(), "put a 1\nexit\nget a\n")).toEqual({ status: 0, out: "", err: "" });
    expect(await pipe(new World(), "quit\nget a\n")).toEqual({ status: 0, out: "", err: "" });
  });

  test("stop at the first error, with its status", async () => {
    const golden: [string, string][] = [
      ["get", "get needs a key, or --prefix P\nUsage: get <key>... | --prefix P"],
      [
        "put a b c",
        'put takes 1 to 2 arguments, found "a" "b" "c"; write quotes around a text with spaces\nUsage: put <key> <value>',
      ],
      ["put a", "put needs a value\nUsage: put <key> <value>"],
      [
        "get a -e b:1",
        "Unknown flag -e; write -- before a key or value that starts with -\nUsage: get <key>... | --prefix P",
      ],
      ['put a "b', 'Cannot read the line: the quote " is not closed'],
      ["kvraft get a", 'In the REPL, write the command without "kvraft"'],
      ["gte a", 'Unknown command "gte"; did you mean "get"?'],
      ["keys", 'Unknown command "keys"; did you mean "list"?'],
      ["frobnicate", 'Unknown command "frobnicate"; help lists the commands'],
    ];
    for (const [line, message] of golden)
      expect(await pipe(new World(), `put a 1\nget a\n${line}\nget a\n`)).toEqual({
        status: 2,
        out: "1\n",
        err: `kvraft: line 3: ${message}\n`,
      });
    for (const [outcome, status] of [
      ["not-done", 3],
      ["refused", 4],
      ["unknown", 5],
    ] as const) {
      const world = new World();
      world.client.put = () => Promise.reject(new FakeKvError(outcome, "it failed"));
      const result = await pipe(world, "put a 1\nget a\n", "-e", "a:1");
      expect([result.status, result.out]).toEqual([status, ""]);
      expect(result.err).toEndWith("kvraft: line 1: it failed\n");
    }
  });

  test("keep bytes that are not valid UTF-8, and take digits with --hex", async () => {
    const world = new World();
    world.input = [toUtf8("put "), Uint8Array.of(0xff, 0x20, 0xfe, 0x0a), toUtf8('put x "\\\\"\n')];
    await world.run("repl");
    expect([...world.client.records].map(([key, { value }]) => [key, toHex(value)])).toEqual([
      ["ff", "fe"],
      ["78", "5c"],
    ]);
    expect((await pipe(world, "get ff\nput 00 0a0b\nget 00\n", "--hex")).out).toBe("fe\n0a0b\n");
    expect((await pipe(world, "get x\n", "-o", "json")).out).toBe(
      '{"key":"x","value":"\\\\","created":2,"modified":2,"count":1}\n',
    );
  });

  test("have a help of one screen, which names the rest", async () => {
    const { out } = await pipe(new World(), "help\n");
    expect(out).toMatch(/^(.{0,80}\n){1,22}$/);
    expect(out).toContain("help --all");
  });

  test("include all commands that ask the servers", async () => {
    const world = new World();
    world.client.nodes = [{ address: "a:1", reachable: true, role: "leader", term: 2 }];
    const { out } = await pipe(world, "help --all\nhelp put\nstatus\n");
    for (const { name } of promptCommands) expect(out).toContain(`  ${name} `);
    expect(out).toContain("Usage: put <key>");
    expect(out).not.toContain("kvraft put ");
    expect(out).toContain("a:1      leader  2");
    const script = [
      "put a 1",
      "put b 2",
      "list --keys --limit 1",
      "increment a -5",
      "get a b",
      "history b",
      "cas a 1 2",
    ];
    expect(await pipe(new World(), script.join("\n"))).toEqual({
      status: 1,
      out: "a\n-4\na\t-4\nb\t2\n2\tput\t2\n",
      err:
        "not stored: the key does not have the expected value\n" +
        "kvraft: the script has stopped at line 7; with --keep-going, it continues after such a line\n",
    });
  });

  test("include a transaction, which reaches to its end", async () => {
    const world = new World();
    const text = "put a 1\ntxn\nif exists a\nput b 2\ntxn\nget a\nend\nincrement a\nend\nget b";
    expect(await pipe(world, text)).toEqual({ status: 0, out: "a\t1\n2\n2\n", err: "" });
    expect(await pipe(world, "txn\nput a 5\npt\nend\nget a")).toMatchObject({
      status: 2,
      out: "",
      err: expect.stringContaining('line 3: Unknown command "pt"; did you mean "put"?'),
    });
    expect(await pipe(world, "txn\nput a 5\n")).toMatchObject({
      status: 2,
      err: "kvraft: line 1: Cannot run the transaction: found the end of the input, wanted end\n",
    });
    expect((await pipe(world, "get a")).out).toBe("2\n");
  });

  test("store values as they are written, and read no file for them", async () => {
    expect((await pipe(new World(), "put a @b\nput c -\nget a c")).out).toBe("a\t@b\nc\t-\n");
    expect((await pipe(new World(), "import -")).err).toContain("Cannot read from stdin in the REPL");
  });
});

test("a person gets an answer to each line, and values that cannot move the cursor", async () => {
  const world = new World();
  const session = new ReplSession(
    world,
    world.client,
    anyTarget,
    { configPath: undefined, endpoints: undefined, timeoutMs: undefined, format: "plain", encoding: "bytes" },
    true,
    groups,
  );
  const say = async (line: string) => {
    await session.run(toUtf8(line));
    return fromUtf8(world.takeBytes());
  };
  expect(await say("put a 1")).toBe("OK\n");
  expect(await say("get a")).toBe("1\n");
  expect(await say('PUT b "\\x1b[2J\\n"')).toBe("OK\n");
  expect(await say("get b")).toBe('"\\x1b[2J\\n"\n');
  expect(await say("increment n")).toBe("1\n");
  expect(await say("delete n b")).toBe("2\n");
  expect(await say("del a")).toBe("deleted\n");
  expect(await say("delete a")).toBe("key not found\n");
});

describe("Tab", () => {
  const client = new World().client;
  const completed = async (line: string) => (await complete(line, client, promptCommands))[0];

  test("completes a command at the start of a line and after help", async () => {
    expect(await completed("")).toEqual(promptCommands.map(({ name }) => `${name} `));
    expect(await complete("de", client, promptCommands)).toEqual([["delete "], "de"]);
    expect(await completed("  ge")).toEqual(["  get "]);
    expect(await completed("help hi")).toEqual(["help history "]);
    expect(await completed("member l")).toEqual(["member list "]);
    expect(await completed("x")).toEqual([]);
  });

  test("completes the flags of a command", async () => {
    expect(await complete("list a --re", client, promptCommands)).toEqual([
      ["--reverse ", "--revision "],
      "--re",
    ]);
    expect(await completed("status --r")).toEqual([]);
  });

  test("completes keys, first what all of them have in common", async () => {
    for (const key of ["user/1", "user/2", "user/2b", "grüße", "grün", "a b", 'say "x"', "\xff"])
      await client.put(key === "\xff" ? Uint8Array.of(0xff) : key, "");
    expect(await complete("get u", client, promptCommands)).toEqual([["user/"], "u"]);
    expect(await completed("get user/")).toEqual(["user/1", "user/2", "user/2b"]);
    expect(await completed("get user/1")).toEqual(["user/1 "]);
    expect(await completed("get x y gr")).toEqual(["grü"]);
    expect(await complete("delete a", client, promptCommands)).toEqual([['"a b" '], "a"]);
    expect(await complete('delete "a ', client, promptCommands)).toEqual([['"a b" '], '"a ']);
    expect(await completed("history 'say \"")).toEqual(['"say \\"x\\"" ']);
    expect(await completed('get "\\xff')).toEqual(['"\\xff" ']);
    expect(await completed("put user/1 u")).toEqual([]);
    expect(await completed("increment user/1 u")).toEqual([]);
  });

  test("offers nothing that only some matches share, nor half a character", async () => {
    for (let at = 1000; at < 1050; at++)
      for (const start of ["session:", "n"]) await client.put(`${start}${at}`, "");
    for (const key of ["settings/a/b", "nz", "e😀", "e😁"]) await client.put(key, "");
    expect(await completed("get se")).toEqual(["session:", "settings/"]);
    expect(await completed("get set")).toEqual(["settings/"]);
    expect((await completed("get n")).slice(38)).toEqual(["n1038", "nz"]);
    expect(await completed("get e")).toEqual(["e", "e😀", "e😁"]);
  });

  test("gives up when the servers do not answer", async () => {
    client.failure = new FakeKvError("not-done", "no leader");
    expect(await complete("get u", client, promptCommands)).toEqual([[], "u"]);
  });
});

test("clear empties a terminal, and writes nothing into a pipe", async () => {
  for (const isTerminal of [true, false]) {
    const world = new World();
    [world.input, world.stdout.isTerminal] = [[toUtf8("clear")], isTerminal];
    expect(await world.run("repl")).toMatchObject({ status: 0, out: isTerminal ? "\x1b[H\x1b[2J" : "" });
  }
});
