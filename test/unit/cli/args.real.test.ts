import { describe, expect, test } from "bun:test";
import { flagsIn, type Parsed, parseCommandLine } from "../../../src/cli/args.ts";
import type { Command } from "../../../src/cli/context.ts";
import { commands } from "../../../src/cli/main/commands.ts";
import { destructiveCommands } from "../../../src/cli/suggestions.ts";
import { World } from "./world.ts";

function parse(...args: string[]): Extract<Parsed<Command>, { kind: "call" }> {
  const parsed = parseCommandLine(args, commands);
  if (parsed.kind !== "call") throw new Error(`wanted a call, found ${parsed.kind}`);
  return parsed;
}

describe("a command line", () => {
  test("takes the global flags before and after the command", () => {
    for (const args of [
      ["-e", "a:1", "--timeout", "2000ms", "-o", "json", "--hex", "get", "00"],
      ["get", "00", "--endpoints=a:1", "--timeout=2000ms", "--output=json", "--hex"],
      ["get", "-e", "a:1", "00", "-ojson", "--hex", "--timeout", "2s"],
    ]) {
      const { command, call } = parse(...args);
      expect(command.name).toBe("get");
      expect(call.positionals).toEqual(["00"]);
      expect(call.settings).toEqual({
        configPath: undefined,
        endpoints: "a:1",
        timeoutMs: 2000,
        format: "json",
        encoding: "hex",
      });
    }
  });

  test("finds a command by its alias, and parses the flags of the command", () => {
    expect(parse("del", "a", "b").command.name).toBe("delete");
    expect(parse("get", "--raw", "k").call.flags).toEqual(new Map([["raw", true]]));
    expect(parse("put", "k", "--value", "-5").call.flags).toEqual(new Map([["value", "-5"]]));
    expect(parse("dev", "--nodes", "5").call.flags).toEqual(new Map([["nodes", "5"]]));
  });

  test("finds a command of two words, and its arguments", () => {
    expect(parse("member", "list").command.name).toBe("member list");
    const { command, call } = parse("-e", "a:1", "member", "-o", "json", "remove", "a:2", "a:3");
    expect([command.name, call.positionals]).toEqual(["member remove", ["a:2", "a:3"]]);
    expect(parse("get", "member", "--raw").call.positionals).toEqual(["member"]);
  });

  test("takes -5 as a number, and not as a flag", () => {
    expect(parse("increment", "k", "-12").call.positionals).toEqual(["k", "-12"]);
    expect(parse("put", "-1.5e3", "-7", "--hex").call.positionals).toEqual(["-1.5e3", "-7"]);
  });

  test("names the right command for a word of another database", async () => {
    const golden: [string, string][] = [
      ["keys", "list"],
      ["scan", "list"],
      ["dir", "list"],
      ["incrby", "increment"],
      ["SET", "put"],
      ["remove", "delete"],
      ["mget", "get"],
      ["multi", "txn"],
      ["dump", "export"],
    ];
    for (const [word, name] of golden)
      expect((await new World().run(word, "a")).err).toStartWith(
        `kvraft: Unknown command "${word}"; did you mean "${name}"?`,
      );
    const names = commands.flatMap(({ name, aliases = [] }) => [name, ...aliases]);
    const foreign = commands.flatMap(({ foreignNames = [] }) => foreignNames);
    expect(new Set(names).size).toBe(names.length);
    expect(foreign.filter((name) => names.includes(name))).toEqual([]);
  });

  test.each([
    ["export app/", '"export --prefix app/"'],
    ["put a b --endpoint h:1", "--endpoints"],
    ["del app/ --prefix", '"delete --prefix app/"'],
    ["-w json get a", "-o json"],
    ["get a -w json", "-o json"],
    ["member list --write-out=json", "-o json"],
    ["get a --keys-only", '"list --keys"'],
    ["endpoint health", '"health"'],
    ["endpoint status", '"status"'],
    ["snapshot status x.db", '"snapshot inspect"'],
    ["move-leader 1", '"leader transfer"'],
    ["backup x", '"snapshot save"'],
    ["restore x", '"snapshot restore"'],
    ["promote", '"member promote" or "standby promote"'],
    ["INFO", '"status"'],
  ])("of etcdctl or redis-cli gets the exact command: %s", async (line, meant) => {
    const { status, err } = await new World().run(...line.split(" "));
    expect([status, err]).toEqual([2, expect.stringContaining(`; did you mean ${meant}?\n`)]);
  });

  test("with a merely similar word gets no destructive command as a suggestion", async () => {
    expect(commands.filter(({ name }) => destructiveCommands.has(name))).toHaveLength(
      destructiveCommands.size,
    );
    const lines = [
      "defrag",
      "vacuum",
      "clear",
      "compare",
      "roll",
      "unlock",
      "report",
      "cert renew",
      "standby attach",
    ];
    for (const line of [
      ...lines,
      "member move",
      "user disable",
      "lease renewal",
      "snapshot store",
      "format",
    ]) {
      const { status, err } = await new World().run(...line.split(" "));
      expect([line, status, [...destructiveCommands].find((name) => err.includes(`"${name}"`))]).toEqual([
        line,
        2,
        undefined,
      ]);
    }
    expect((await new World().run("delte", "a")).err).toContain('did you mean "delete"?');
  });

  test("never takes a flag for the value of another, unless it follows =", async () => {
    const world = new World();
    world.files.set("f.json", Buffer.from('{"a": "1"}'));
    const { status, err } = await world.run("import", "f.json", "--prefix", "--dry-run");
    expect([status, world.client.records.size]).toEqual([2, 0]);
    expect(err).toContain("found the flag --dry-run; if that is the value, write --prefix=--dry-run");
    expect(parse("import", "f", "--prefix=--dry-run").call.flags).toEqual(new Map([["prefix", "--dry-run"]]));
    expect(parse("list", "--start", "--no-flag").call.flags.get("start")).toBe("--no-flag");
  });

  test("treats everything after --, and a single -, as an argument", () => {
    expect(parse("put", "--", "-k", "--raw").call.positionals).toEqual(["-k", "--raw"]);
    expect(parse("put", "k", "-").call.positionals).toEqual(["k", "-"]);
  });

  test("may have --help and --version at any place", () => {
    expect(parseCommandLine(["-h"], commands)).toEqual({ kind: "help", topic: undefined });
    expect(parseCommandLine(["get", "--help"], commands)).toMatchObject({
      kind: "help",
      topic: { name: "get" },
    });
    expect(parseCommandLine(["--version"], commands)).toMatchObject({ kind: "version" });
    expect(parseCommandLine([], commands)).toEqual({ kind: "nothing" });
  });

  const golden: [args: string[], message: string][] = [
    [
      ["gte", "k"],
      'Unknown command "gte"; did you mean "get"?\nUsage: kvraft <command> [arguments]\nHelp:  kvraft help',
    ],
    [["frobnicate"], 'Unknown command "frobnicate"\nUsage: kvraft <command> [arguments]\nHelp:  kvraft help'],
    [
      ["get", "k", "--rwa"],
      "Unknown flag --rwa; did you mean --raw?\nUsage: kvraft get <key>... | --prefix P\nHelp:  kvraft help get",
    ],
    [["status", "--raw"], "Unknown flag --raw\nUsage: kvraft status\nHelp:  kvraft help status"],
    [
      ["put", "k", "-v"],
      "Unknown flag -v; write -- before a key or value that starts with -\n" +
        "Usage: kvraft put <key> <value>\nHelp:  kvraft help put",
    ],
    [
      ["get"],
      "get needs a key, or --prefix P\nUsage: kvraft get <key>... | --prefix P\nHelp:  kvraft help get",
    ],
    [
      ["history", "a", "b"],
      'history takes at most 1 argument, found "a" "b"; write quotes around a text with spaces\nUsage: kvraft history <key> | --prefix P | --author USER\n',
    ],
    [["delete"], "delete needs a key, or --prefix P"],
    [["put", "a", "b", "c"], 'put takes 1 to 2 arguments, found "a" "b" "c"'],
    [["status", "x"], 'status takes no arguments, found "x"'],
    [["get", "k", "--timeout"], "--timeout needs a value: --timeout DURATION"],
    [["get", "k", "--raw=yes"], '--raw takes no value, found "yes"'],
    [
      ["get", "k", "--timeout", "soon"],
      '--timeout is "soon", must be a duration from 1ms to 1h with its unit, like 5s',
    ],
    [
      ["get", "k", "--timeout", "5"],
      '--timeout is "5", must be a duration from 1ms to 1h with its unit, like 5s',
    ],
    [
      ["get", "k", "--timeout", "10.0"],
      '--timeout is "10.0", must be a duration from 1ms to 1h with its unit, like 5s',
    ],
    [
      ["get", "k", "--timeout", "0"],
      '--timeout is "0", must be a duration from 1ms to 1h with its unit, like 5s',
    ],
    [["get", "k", "-o", "xml"], '--output is "xml", must be plain or json'],
    [["get", "k", "--hex", "--base64"], "--hex and --base64 cannot be used together"],
    [["dev", "--nodes", "0"], '--nodes is "0", must be a whole number from 1 to 15; an odd number is best'],
    [["dev", "-e", "a:1"], "dev starts its own servers; leave out --endpoints and --config"],
    [
      ["member"],
      '"member" needs a second word, one of: list, add, promote, remove, replace, sync\n' +
        "Usage: kvraft member <command> [arguments]\nHelp:  kvraft help member",
    ],
    [
      ["member", "lst"],
      'Unknown command "member lst"; did you mean "member list"?\n' +
        "Usage: kvraft member <command> [arguments]\nHelp:  kvraft help member",
    ],
    [["membre", "list"], 'Unknown command "membre"; did you mean "member"?'],
    [
      ["member", "list", "x"],
      'member list takes no arguments, found "x"\nUsage: kvraft member list\nHelp:  kvraft help member list',
    ],
    [
      ["member", "add", "5004"],
      'member add found "5004", wanted a node id (16 hexadecimal digits), a host:port or a name',
    ],
    [
      ["member", "remove", "a:1", "b c"],
      'member remove found "b c", wanted a node id (16 hexadecimal digits), a host:port or a name',
    ],
    [["member", "replace", "a:1"], 'member replace found "a:1", wanted OLD=NEW'],
    [["member", "replace", "a:1=a:2=a:3"], 'member replace found "a:1=a:2=a:3", wanted OLD=NEW'],
    [["help", "gte"], 'Unknown command "gte"; did you mean "get"?'],
  ];
  for (const [args, message] of golden)
    test(`is refused with status 2: ${args.join(" ")}`, async () => {
      const { status, out, err } = await new World().run(...args);
      expect(err.startsWith(`kvraft: ${message}`)).toBe(true);
      expect(out).toBe("");
      expect(status).toBe(2);
    });
});

describe("help", () => {
  const squeezed = (text: string) => text.replaceAll(/(\s|\\\n)+/g, " ");
  const tooLong = (text: string) => text.split("\n").filter(({ length }) => length > 80);

  test("of each command begins with an example, and has short paragraphs", async () => {
    for (const { name } of commands) {
      const paragraphs = (await new World().run("help", ...name.split(" "))).out.split("\n\n");
      expect(paragraphs[1]).toStartWith("Examples:\n  ");
      expect(paragraphs.filter((text) => text.match(/^[^\s\d]/gm)?.length > 6)).toEqual([]);
    }
  });

  test("goes to stdout, has the daily commands on its first screen, and names the first word of each other", async () => {
    for (const args of [["help"], ["--help"], ["-h"]]) {
      const { status, out, err } = await new World().run(...args);
      expect([status, err, tooLong(out)]).toEqual([0, "", []]);
      const screen = out.split("\n").slice(0, 24).join("\n");
      for (const name of ["put", "get", "list", "delete", "status", "snapshot save"])
        expect(screen).toContain(`\n  ${name} `);
      for (const { name } of commands) expect(out).toContain(` ${name.split(" ")[0]}`);
    }
  });

  test("with --all names every command and flag", async () => {
    const { status, out } = await new World().run("help", "--all");
    expect([status, tooLong(out)]).toEqual([0, []]);
    for (const command of commands) expect(out).toContain(`\n  ${command.name} `);
    expect(out).toContain("--endpoints");
  });

  test("of a command shows its usage, flags and examples, and no hidden flag", async () => {
    for (const command of commands) {
      const words = command.name.split(" ");
      const { status, out } = await new World().run(...words, "--help");
      expect(status).toBe(0);
      expect(out).toBe((await new World().run("help", ...words)).out);
      expect(out).toContain(`Usage: kvraft ${command.name}`);
      for (const flag of command.flags) expect(out.includes(`--${flag.name}`)).toBe(!flag.isHidden);
      for (const text of [...command.examples, command.details ?? ""])
        expect(squeezed(out)).toContain(squeezed(text));
      expect(tooLong(out)).toEqual([]);
      expect(tooLong((await new World().run("help", words[0])).out)).toEqual([]);
    }
  });

  test("for a first word such as member names all of its commands", async () => {
    const { status, out } = await new World().run("help", "member");
    expect(status).toBe(0);
    expect(out).toBe((await new World().run("member", "--help")).out);
    for (const { name } of commands) expect(out.includes(`  ${name} `)).toBe(name.startsWith("member "));
  });

  test("goes to stderr with status 2 when there is no command", async () => {
    const { status, out, err } = await new World().run();
    expect([status, out]).toEqual([2, ""]);
    expect(err).toContain("Usage: kvraft <command>");
  });
});

test("each command reads its flags as it declares them, whatever another command does with the same name", () => {
  for (const command of commands)
    for (const { name, value, takesProgram } of command.flags) {
      if (takesProgram) continue;
      const flags = flagsIn([...command.name.split(" "), `--${name}`, "word"], commands);
      expect([command.name, name, flags.get(name)]).toEqual([command.name, name, value && "word"]);
    }
});
