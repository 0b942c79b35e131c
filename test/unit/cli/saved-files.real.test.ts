import { describe, expect, test } from "bun:test";
import { readServerConfig } from "../../../src/cli/server/server-file.ts";
import { noBreakSpaceIn } from "../../../src/config/yaml-problems.ts";
import { type Bytes, toUtf8 } from "../../../src/lib/bytes.ts";
import { checkTextStart } from "../../../src/lib/saved-text.ts";
import { imported, inPieces, refusedForms, savedForms, storedIn } from "./saved-forms.ts";
import { World } from "./world.ts";

async function run(command: string, content: string | Bytes) {
  const world = new World();
  world.input = inPieces(typeof content === "string" ? toUtf8(content) : content, 3);
  return { ...(await world.run(command)), stored: storedIn(world) };
}

async function configOf(content: string | Bytes, environment = {}) {
  const world = new World();
  const warnings: string[] = [];
  world.environment = environment;
  world.files.set("s.yml", typeof content === "string" ? toUtf8(content) : content);
  return { ...(await readServerConfig(world, { path: "s.yml" }, (text) => warnings.push(text))), warnings };
}

describe.each(savedForms)("saved with %s", (_, save) => {
  test("a script", async () => {
    const script = '# A poem\nput title Möwe\nput text "one\ntwo"\ntxn\nput n 4\nend\n';
    expect(await run("repl", save(script))).toMatchObject({
      status: 0,
      stored: { title: "Möwe", text: "one\ntwo", n: "4" },
    });
  });

  test("a transaction", async () => {
    const json = '// Once\n{"then":[\n{"type":"put","key":"bird","value":"große Möwe"},]}\n';
    for (const text of ['# Once\nif missing bird\nthen\n  put bird "große Möwe"\n', json])
      expect(await run("txn", save(text))).toMatchObject({ status: 0, stored: { bird: "große Möwe" } });
  });

  test("a configuration", async () => {
    const text = "# Möwe\ndataDir: >-\n  /var/möwe\nme: 0\nservers:\n  - ip: db1\n    port: 7001\n";
    expect(await configOf(save(text))).toMatchObject({
      servers: [{ host: "db1", port: 7001 }],
      dataDir: "/var/möwe",
    });
  });
});

describe.each(refusedForms)("saved with %s", (name, save, cause) => {
  const refusal = { status: 2, err: expect.stringContaining(cause) };
  const expectRefused = (outcome) =>
    expect([outcome, outcome.stored]).toEqual([expect.objectContaining(refusal), {}]);

  test.each(["repl", "txn"])("the input of %s is refused with the cause", async (command) =>
    expectRefused(await run(command, save("# Don't\nput a 'x'\nput b \"y\"\n"))),
  );

  test.each([
    "A='1'\nB=2\n",
    "key,value\na,1\n",
    "a: 1\nb: 2\n",
    '{"key":"a","value":"1"}\n{"key":"b","value":"2"}\n',
    `A=${"1".repeat(70)}\n`.repeat(1000),
  ])("import %# is refused with the cause", async (text) => expectRefused(await imported(save(text))));

  test("a configuration is refused with the cause, unless YAML allows the form", async () => {
    const config = configOf(save("me: 0\nservers: [db1:7001]\n"));
    if (name === "CR") expect(await config).toMatchObject({ servers: [{ host: "db1" }] });
    else await expect(config).rejects.toThrow(cause);
  });
});

test("--encoding reads UTF-16 without a mark", async () => {
  const { stored } = await imported(Buffer.from("a: Möwe\n", "utf16le"), "--encoding", "utf-16le");
  expect(stored).toEqual({ a: "Möwe" });
});

test.each([
  ["history:\n\tage: 2s\n", "Tabs are not allowed"],
  ["dataDir: >-\n\t\n  a\n", "Tabs are not allowed"],
  ["history:\n  age:\u00a02s\n", "no-break space"],
  ["history:\n\u00a0\u00a0age: 2s\n", "no-break space"],
])("the YAML %j is refused with its line and the cause", async (text, cause) => {
  await expect(configOf(text)).rejects.toThrow(new RegExp(`s.yml:2: .*${cause}`));
  expect((await imported(text, "--format", "yaml")).err).toMatch(new RegExp(`line 2: .*${cause}`));
});

describe("a script", () => {
  test("keeps a carriage return inside of a line", async () => {
    for (const end of ["", "\n"])
      expect((await run("repl", `put a "x\ry"${end}`)).stored).toEqual({ a: "x\ry" });
  });

  test.each([
    ["put a 1\n\nptu c 3\nput d 4\n", 'kvraft: line 3: Unknown command "ptu"'],
    ['put a "1\n2"\nput b "3\n4" 5\n', "kvraft: line 3: put takes"],
    ['put a 1\nput b "open\n\n', 'kvraft: line 2: Cannot read the line: the quote " is not closed'],
    ["put a 1\ntxn\nput b 2\n", "kvraft: line 2: Cannot run the transaction"],
    ['get a\ntxn\nput a "1\n2"\nptu b 2\nend\n', "Cannot read the transaction: line 5: Unknown"],
    ["put a “two words”\n", "a typographic quote"],
    ['put j {"a":b}\n', "line 1: Cannot read the line: found no valid JSON"],
  ])("names the line of an error: %j", async (script, text) => {
    expect(await run("repl", script)).toMatchObject({ status: 2, err: expect.stringContaining(text) });
  });

  test("as the argument of repl gets the command that runs it", async () => {
    const world = new World();
    world.files.set("my script", toUtf8("# Fill\nput a 1\n"));
    world.files.set("c.yml", toUtf8("servers: 5\n"));
    expect(await world.run("repl", "my script")).toMatchObject({
      status: 2,
      err: expect.stringContaining("kvraft repl < 'my script'"),
    });
    expect((await world.run("repl", "c.yml")).err).toContain("c.yml:1: servers: found 5");
  });
});

describe("JSON at the prompt", () => {
  test.each([
    '{"a":"b"}',
    '{"a": "b c", "n": 12345678901234567890}',
    '{ "a": [1, {"b": "} # \\"x\\" \\n it\'s"}] }',
    '["a", "b"]',
    "[1, 2]",
    "{}",
  ])("is stored as it is typed: %s", async (json) => {
    const script = `put j ${json} # note\ntxn\nif value j = ${json}\nput t ${json}\nend\nput "two\nlines" ${json}\n`;
    expect((await run("repl", script)).stored).toEqual({ j: json, t: json, "two\nlines": json });
  });

  test("leaves other words with brackets alone", async () => {
    const script = 'put [ ]\nput {user}:1 [x]\nput a {\nput b ["x y"\nput [1, 2]\n';
    expect((await run("repl", script)).stored).toEqual({
      "[": "]",
      "{user}:1": "[x]",
      a: "{",
      b: "[x y",
      "[1,": "2]",
    });
  });
});

describe("a configuration", () => {
  const start = "me: 0\nservers: [db1:7001]\n";

  test("takes the spellings of other programs", async () => {
    const text = `me: "0"
servers: ["db1:7001", "[::1]:7002", {ip: db3, port: 7003}]
dataDir: ~/db
clusterKey: [~/new.key, old.key]
logLevel: WARNING
logFormat: JSON
limits: {quotaBytes: 3GB, clientBytes: 1Gi, connections: 20_000}
history: {age: 2h15m, automatic: no}
http: {listen: ":9001"}
`;
    expect(await configOf(text, { KVRAFT_SERVERS_0_PORT: "7009" })).toMatchObject({
      servers: [
        { host: "db1", port: 7009 },
        { host: "::1", port: 7002 },
        { host: "db3", port: 7003 },
      ],
      dataDir: "/home/u/db",
      clusterKey: ["/home/u/new.key", "old.key"],
      logLevel: "warn",
      logFormat: "json",
      limits: { quotaBytes: 3e9, clientBytes: 2 ** 30, connections: 20_000 },
      history: { ageMs: 8_100_000, automatic: false },
      http: { listen: { host: "0.0.0.0", port: 9001 } },
      warnings: [],
    });
    expect((await configOf(start, { KVRAFT_SERVERS: "a:1,b:2,c:3" })).servers).toHaveLength(3);
    await expect(configOf("me: 0\nservers: [0.0.0.0:7001]")).rejects.toThrow("s.yml:2: servers[0].ip");
  });

  test("names the line that a tab indents", async () => {
    await expect(configOf("me: 0\nservers:\n\t- ip: a\n    port: 1\n")).rejects.toThrow(
      "s.yml:3: not valid YAML: Tabs",
    );
  });

  test("may end with a carriage return, and have a no-break space in a quoted value", async () => {
    expect(noBreakSpaceIn('t: "Bonjour\n  Attention\u00a0: ici"\n')).toBeUndefined();
    checkTextStart("put a 1\r", (problem) => new Error(problem));
    expect(() => checkTextStart("a\rb\r", (problem) => new Error(problem))).toThrow("carriage return");
  });

  test("of a client lists its servers as text", async () => {
    const world = new World();
    world.files.set("c.yml", toUtf8("servers:\n  - db1:7001\n"));
    await world.run("get", "a", "-c", "c.yml");
    expect(world.opened?.servers).toEqual(["db1:7001"]);
  });

  test.each(["$\x7bHOME}/db", "$HOME/db"])(
    "refuses a path that begins with a variable: %s",
    async (dataDir) => {
      await expect(configOf(`${start}dataDir: ${dataDir}\n`)).rejects.toThrow("kvraft expands no variables");
    },
  );

  test.each(["./$HOME/db", "/srv/%USER%"])(
    "warns of a variable in a path, and keeps the directory: %s",
    async (dataDir) => {
      expect(await configOf(`${start}dataDir: ${dataDir}\n`)).toMatchObject({
        dataDir,
        warnings: [expect.stringMatching(/^s.yml:3: dataDir: .* kvraft expands no variables/)],
      });
    },
  );
});
