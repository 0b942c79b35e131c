import { describe, expect, test } from "bun:test";
import { toUtf8 } from "../../../src/lib/bytes.ts";
import { World } from "./world.ts";

async function withBalances(): Promise<World> {
  const world = new World();
  await world.client.put("alice", "100");
  await world.client.put("bob", "5");
  return world;
}

/** Runs a transaction from stdin. */
function txn(world: World, text: string | Uint8Array, ...args: string[]) {
  world.input = [typeof text === "string" ? toUtf8(text) : text];
  return world.run("txn", ...args);
}

const transfer = `# Move 10 from alice to bob.
if value alice = 100
if exists bob
then
  put alice 90
  increment bob 10

else
  get alice
`;

describe("txn", () => {
  test("runs one of two branches, prints its results, and tells by the status which one", async () => {
    const world = await withBalances();
    expect(await txn(world, transfer)).toEqual({ status: 0, out: "OK\n15\n", err: "" });
    expect(await txn(world, transfer)).toEqual({
      status: 1,
      out: "alice\t90\n",
      err: "a condition is false\n",
    });
    expect(world.client.database.revision).toBe(3);
  });

  test.each([
    ["if value bob > 10", /line 2: "if value" compares bytes.*"if number".*"if bytes"/],
    ["txn\nif value alice < 20.5\nend", /line 3: "if value" compares bytes/],
    ["if count --start a < 2", /line 2: "if count" does not count the keys.*"if keys".*"if version"/],
    ["if keys bob < 2", /line 2: if keys found a key, but it counts a range; wanted: .*--prefix P/],
    ["if number bob < 2.5", /line 2: if number found "2.5", wanted a whole number of 64 bits/],
  ])("refuses a condition that is easy to misread: %j", async (conditions, problem) => {
    const world = await withBalances();
    const { revision } = world.client.database;
    const { status, out, err } = await txn(world, `# Sell.\n${conditions}\nincrement bob -11`);
    expect([status, out, world.client.database.revision]).toEqual([2, "", revision]);
    expect(err).toMatch(problem);
  });

  test.each([
    "if value bob = 5\nif value bob > 0010\nif value bob < x",
    "if count bob < 3\nif count --prefix b > 0\nif count --prefix c < 1",
    "if bytes bob > 10\nif version --start a < 2",
    "if number bob < 10\nif number bob > -1\nif number carl = 0\nif keys --start a = 2",
  ])("runs a condition that has one meaning: %j", async (conditions) => {
    const done = await txn(await withBalances(), `${conditions}\nincrement bob -11`);
    expect(done).toEqual({ status: 0, out: "-6\n", err: "" });
  });

  test("refuses such a condition in JSON, too", async () => {
    const inner = { type: "txn", if: [{ type: "count", prefix: "b", operator: "<", operand: 3 }] };
    const { status, err } = await txn(await withBalances(), JSON.stringify({ else: [inner] }));
    expect([status, err]).toEqual([2, expect.stringContaining('use the type "keys" for that')]);
  });

  test("takes the other names of the commands", async () => {
    const { out } = await txn(await withBalances(), "set carl 1\nincr carl\nrm alice\ndel bob\nls");
    expect(out).toBe("OK\n2\n1\n1\ncarl\t2\n");
  });

  test("prints what the command with the same name prints", async () => {
    const world = await withBalances();
    const text = [
      "get alice",
      "get no",
      "list",
      "list b --keys",
      "list --count",
      'put "a b" "x\\ny"',
      "get 'a b'",
      "delete alice",
      "delete alice",
      "delete --prefix b",
      "increment n -3",
      "txn",
      "  if missing alice",
      "  put m 1",
      "end",
    ].join("\n");
    expect(await txn(world, text)).toEqual({
      status: 0,
      out: 'alice\t100\nalice\t100\nbob\t5\nbob\n2\nOK\na b\t"x\\ny"\n1\n0\n1\n-3\n',
      err: "key not found: no\n",
    });
  });

  test("compares what the lines say", async () => {
    const world = await withBalances();
    await world.client.put("bob", "6");
    const golden: [condition: string, isTrue: boolean][] = [
      ["value alice = 100", true],
      ["value alice != 100", false],
      ["bytes bob > 5", true],
      ["bytes bob < 5", false],
      ["value no != x", false],
      ["created bob = 2", true],
      ["modified bob = 3", true],
      ["count bob = 2", true],
      ["count bob > 2", false],
      ["exists bob", true],
      ["missing bob", false],
      ["missing no", true],
      ["missing --prefix n", true],
      ["modified --prefix '' < 4", true],
      ["modified --start b < 3", false],
    ];
    for (const [condition, isTrue] of golden)
      expect([condition, (await txn(world, `if ${condition}`)).status]).toEqual([condition, isTrue ? 0 : 1]);
  });

  test("reads a file, and takes any bytes", async () => {
    const world = new World();
    world.files.set("t.txt", new Uint8Array(Buffer.from("put \xff \xfe\r\nput x --  -v", "latin1")));
    expect(await world.run("txn", "t.txt")).toMatchObject({ status: 0, out: "OK\nOK\n" });
    expect([...world.client.records.keys()]).toEqual(["78", "ff"]);
    expect(await world.run("txn", "no.txt")).toMatchObject({
      status: 2,
      err: 'kvraft: Cannot read "no.txt": there is no such file\n',
    });
    expect(await txn(world, "get ff\n", "--hex")).toMatchObject({ out: "ff\tfe\n" });
  });

  test("that is too large changes nothing, and ends with status 1", async () => {
    const world = new World();
    for (let from = 0; from < 10_001; from += 1000) {
      const names = Array.from({ length: 1000 }, (_, at) => `k${from + at}`);
      await world.client.batch(names.map((key) => ({ type: "put", key, value: "" })));
    }
    const { status, out, err } = await txn(world, "put a 1\ndelete --prefix k");
    expect([status, out]).toEqual([1, ""]);
    expect(err).toContain("nothing was changed: it visits more than 10000 keys");
    expect(await txn(world, "put a 1\nincrement k1")).toMatchObject({ status: 1, out: "" });
    expect(await world.run("get", "a")).toMatchObject({ status: 1 });
  }, 20_000);
});

test("a transaction deletes all keys only when it says so", async () => {
  for (const all of ["delete --all", '{"then": [{"type": "delete", "all": true}]}']) {
    const world = await withBalances();
    expect(await txn(world, 'delete --prefix ""')).toMatchObject({ status: 2, out: "" });
    expect(world.client.records.size).toBe(2);
    expect(await txn(world, all)).toEqual({ status: 0, out: "2\n", err: "" });
    expect(world.client.records.size).toBe(0);
  }
});

test("a byte order mark before a transaction is skipped", async () => {
  const world = new World();
  expect(await txn(world, "\ufeffput a 1")).toEqual({ status: 0, out: "OK\n", err: "" });
  expect(await txn(world, '\ufeff{"then": [{"type": "get", "key": "a"}]}')).toMatchObject({ out: "a\t1\n" });
});

describe("a mistake in a transaction", () => {
  const golden: [line: string, problem: string][] = [
    ["pt a b", 'Unknown command "pt"; did you mean "put"?'],
    [
      "frobnicate",
      'Unknown command "frobnicate"; wanted: if, get, list, put, expire, persist, delete, increment, then, else, txn, end',
    ],
    ["put a", 'put takes 2 arguments, found "a"; wanted: put <key> <value>'],
    ["put a b --raw", "Unknown flag --raw"],
    ['get "a', 'the quote " is not closed'],
    [
      "if",
      '"if" needs a second word, one of: value, bytes, number, keys, created, modified, version, count, lease, exists, missing',
    ],
    ["if valu a = 1", 'Unknown command "if valu"; did you mean "if value"?'],
    ["if value a == 1", 'if value found "==", wanted =, !=, < or >'],
    ["if modified a = x", 'if modified found "x", wanted a whole number from 0'],
    ["if exists a --prefix b", "if exists found a key and a range; give only one of them"],
    ["increment a 1.5", 'increment found "1.5" as the number to add'],
    ["list --limit 0", '--limit is "0"'],
    ["list --start b --end a", '--start is "b", and --end is "a", which is before it'],
    ["end", "found end without txn"],
    ["delete", "delete needs a key or a range"],
    ["delete --prefix ''", "--prefix is empty, which would mean all keys; if you mean that, write --all"],
    ["delete --all --prefix a", "delete found --all and --prefix"],
    ["txn", "the txn of line 7 has no end"],
  ];
  for (const [line, problem] of golden)
    test(`on line 7 is found before anything is sent: ${line}`, async () => {
      const world = new World();
      const { status, out, err } = await txn(world, `# 1\n\nif missing a\nif missing b\n\n\n${line}`);
      expect([status, out]).toEqual([2, ""]);
      expect(err).toStartWith(`kvraft: Cannot read the transaction: line 7: ${problem}`);
      expect(world.opened).toBeUndefined();
    });

  test("may be a wrong order, nothing at all, or too much nesting", async () => {
    const deep = (depth: number) => `${"txn\n".repeat(depth - 1)}get a\n${"end\n".repeat(depth - 1)}`;
    expect((await txn(new World(), deep(8))).status).toBe(0);
    for (const [text, problem] of [
      ["", "line 1: found no statement, wanted a line such as: put <key> <value>"],
      ["get a\nif exists a", "line 2: found if after the first operation, wanted all conditions before it"],
      ["get a\nthen", "line 2: found then after the first operation"],
      ["else\nget a\nelse", "line 3: found a second else"],
      [deep(9), "line 8: transactions are nested more than 8 deep"],
      ["get a\n".repeat(20_001), "line 20001: found more than 20000 conditions and operations"],
    ] as const)
      expect(await txn(new World(), text)).toMatchObject({
        status: 2,
        err: expect.stringContaining(`transaction: ${problem}`),
      });
    const world = new World();
    world.stdin.hasContent = false;
    expect((await world.run("txn")).err).toStartWith(
      "kvraft: txn needs a transaction: on stdin, or in a file",
    );
  });
});

describe("a transaction in JSON", () => {
  test("says the same as the lines, and has its results with -o json", async () => {
    const world = await withBalances();
    const transaction = {
      if: [
        { type: "value", key: "alice", operator: "=", operand: "100" },
        { type: "exists", prefix: "b" },
      ],
      // biome-ignore lint/suspicious/noThenProperty: this is the name of the field.
      then: [
        { type: "put", keyBase64: "/w==", value: "--hex" },
        { type: "increment", key: "bob", by: -2 },
        { type: "get", key: "alice" },
        { type: "get", key: "no" },
        { type: "list", prefix: "a", keys: true, limit: 1 },
        { type: "list", count: true },
        { type: "list", after: "alice", end: "c", keys: true },
        { type: "delete", key: "alice" },
        { type: "txn", if: [{ type: "missing", key: "alice" }], else: [{ type: "delete", prefix: "b" }] },
      ],
    };
    const { status, out } = await txn(world, JSON.stringify(transaction, null, "\t"), "-o", "json");
    expect(status).toBe(0);
    expect(JSON.parse(out)).toEqual({
      branch: "then",
      revision: 3,
      results: [
        { ok: true },
        { key: "bob", value: "3" },
        { key: "alice", value: "100", created: 1, modified: 1, count: 1 },
        null,
        { records: [{ key: "alice" }], hasMore: false },
        { count: 3 },
        { records: [{ key: "bob" }], hasMore: false },
        { deleted: 1 },
        { branch: "else", results: [{ deleted: 1 }] },
      ],
    });
    expect((await world.run("list")).out).toBe('"\\xff"\t--hex\n');
  });

  const golden: [text: string, problem: string][] = [
    ['{"then":', "not valid JSON"],
    ['{"then": [{type: "get"}]}', "not valid JSON"],
    ['{"thn": []}', 'unknown field "thn"; did you mean "then"?'],
    ['{"then": {}}', '"then" must be a list of objects'],
    ['{"then": [1]}', 'found no object, wanted one such as {"type":"get","key":"a"}'],
    ['{"then": [{"key": "a"}]}', 'an object has no field "type"'],
    [
      '{"then": [{"type": "pt"}]}',
      'found the type "pt", wanted one of: get, list, put, expire, persist, delete, increment, txn',
    ],
    ['{"then": [{"type": "put", "key": "a"}]}', 'put needs the field "value"'],
    ['{"then": [{"type": "put", "key": "a", "vlaue": "1"}]}', 'unknown field "vlaue"; did you mean "value"?'],
    ['{"then": [{"type": "put", "key": "a", "valueHex": "0"}]}', "Cannot read the value"],
    ['{"then": [{"type": "put", "key": "a", "value": [1]}]}', '"value" must be a string'],
    ['{"if": [{"type": "value", "key": "a", "operand": "1"}]}', 'if value needs the field "operator"'],
    ['{"then": [{"type": "put", "key": "a", "value": 1.10}]}', '"value" must be a string'],
    ['{"then": [{"type": "get", "key": 1}]}', '"key" must be a string'],
    ['{"then": [{"type": "get", "key": "\\ud800"}]}', '"key" must be a string'],
    ['{"then": [{"type": "increment", "by": 61}]}', 'increment needs the field "key"'],
    ['{"then": [{"type": "list", "count": 1}]}', '"count" must be true or false'],
    ['{"then": [{"type": "increment", "key": "a", "by": 1.0}]}', '"by" must be a whole number of 64 bits'],
    ['{"then": [],,}', 'not valid JSON: found "}", wanted the name of a field in double quotes'],
    ['{"then": [1,,]}', 'not valid JSON: found "]", wanted a value'],
    ['{"then": []} x', 'not valid JSON: found "x", wanted the end of the text'],
    ['{"then": [], "then": []}', 'the field "then" is there twice'],
    [
      '{"then": [{"type": "put", "key": "a", "value": "1", "valueHex": "32"}]}',
      'found "value" and "valueHex"; give only one of them',
    ],
    [
      '{"then": [{"type": "list", "zzzzzz": 1}]}',
      'unknown field "zzzzzz", wanted one of: type, prefix, prefixBase64, prefixHex, start, startBase64, startHex, ' +
        "end, endBase64, endHex, after, afterBase64, afterHex, keys, count, limit\n",
    ],
    ['{"then": [{"type": "delete", "prefix": ""}]}', "delete found an empty prefix, which means all keys"],
    [`{"then": ${"[".repeat(100_000)}`, "objects and lists are nested more than 64 deep"],
  ];
  for (const [text, problem] of golden)
    test(`with a mistake on line 3 is not sent: ${text}`, async () => {
      const world = new World();
      const { status, err } = await txn(world, `\n\n${text}`);
      expect(err).toStartWith(`kvraft: Cannot read the transaction: line 3: ${problem}`);
      expect([status, world.opened]).toEqual([2, undefined]);
    });

  test("names the line of each problem", async () => {
    const text = '{\n"then": [\n{"type": "put",\n"key": "a",\n"value": "\\n"},\n{"type": "get",\n"key": 5}]}';
    expect((await txn(new World(), text)).err).toContain('line 7: "key" must be a string');
    expect((await txn(new World(), text.replace("5", "\n5,,"))).err).toContain("line 8: not valid JSON");
    const latin1 = new Uint8Array(Buffer.from(text.replace('"a"', '"\xfc"'), "latin1"));
    expect((await txn(new World(), latin1)).err).toContain("line 4: found bytes that are not UTF-8 text");
  });

  test("keeps all digits of a number", async () => {
    const world = new World();
    const add = '{"then": [{"type": "increment", "key": "n", "by": 9223372036854775807}]}';
    expect(await txn(world, add)).toMatchObject({ out: "9223372036854775807\n" });
  });

  test("is refused at once when it has too many operations", async () => {
    const operations = Array.from({ length: 200_000 }, () => '{"type": "get", "key": "a"}').join(",\n");
    const { err } = await txn(new World(), `{"then": [\n${operations}]}`);
    expect(err).toContain("line 20002: found more than 20000 conditions and operations");
  });
});
