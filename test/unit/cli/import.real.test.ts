import { describe, expect, test } from "bun:test";
import { gzipSync } from "node:zlib";
import { type Bytes, toUtf8 } from "../../../src/lib/bytes.ts";
import { processorMs } from "../../support/processor-time.ts";
import { World as ClusterWorld } from "../../support/simulated/world.ts";
import { imported, inPieces, savedForms, storedIn } from "./saved-forms.ts";
import { World } from "./world.ts";

const pairs = { "zoo/bird": "große Möwe", "zoo/sign": 'Feed, "never"\nRun', "zoo/size": "1.50" };
const each = <T>(make: (key: string, value: string) => T) =>
  Object.entries(pairs).map(([key, value]) => make(key, value));
const base64 = (text: string) => toUtf8(text).toBase64();
const linesOf = (records: object[], indent = 0) =>
  records.map((record) => `${JSON.stringify(record, null, indent)}\n`).join("");
const own = each((key, value) => ({ key, value, created: 2, modified: 2, count: 1 }));
const etcd = each((key, value) => ({
  key: base64(key),
  create_revision: 5,
  mod_revision: 6,
  version: 2,
  value: base64(value),
}));
const consul = each((key, value) => ({ key, flags: 0, value: base64(value) }));
const header = { cluster_id: 11, member_id: 12, revision: 6, raft_term: 2 };
const table = (head: string, between: string, end = "") =>
  head + each((key, value) => `${key}${between}"${value.replaceAll('"', '""')}"${end}\n`).join("");
const rows = table("", ",");

const files: [name: string, format: string, text: string][] = [
  ["an export", "kvraft", linesOf(own)],
  [
    "an export with blank lines and comments",
    "kvraft",
    `// zoo\n${linesOf(own).replaceAll("}\n", ",},\n \n")}`,
  ],
  ["joined exports", "kvraft", linesOf(own).replace("\n", "").replace("\n", "\n\ufeff")],
  ["indented records", "json", linesOf(own, 2)],
  ["an array", "json", linesOf([own], 2)],
  ["an array on one line", "json", linesOf([own])],
  ["an array with capitals", "json", linesOf([each((Key, Value) => ({ Key, Value }))])],
  ["an object", "json", linesOf([pairs])],
  ["an edited object", "json", `/* zoo */\n${linesOf([pairs], 2).replace(/\n}/, ", // last\n}")}`],
  ["etcd", "etcd", linesOf([{ header, kvs: etcd, count: 3 }])],
  ["etcd, sorted and indented", "etcd", linesOf([{ count: 3, kvs: etcd, header }], 2)],
  [
    "several answers of etcd",
    "etcd",
    linesOf([{ header }, ...etcd.map((kv) => ({ header, kvs: [kv], count: 1 }))]),
  ],
  ["etcd in lines", "etcd", linesOf(etcd)],
  ["etcd in indented records", "etcd", linesOf(etcd, 2)],
  ["Consul", "consul", linesOf([consul], 1)],
  ["Consul in lines", "consul", linesOf(consul)],
  [
    "Consul's HTTP API",
    "consul",
    linesOf([consul.map(({ key, value }) => ({ LockIndex: 0, Key: key, Flags: 0, Value: value }))]),
  ],
  [
    "a YAML mapping",
    "yaml",
    '---\n# zoo\nzoo/bird: große Möwe\nzoo/sign: |-\n  Feed, "never"\n  Run\nzoo/size: 1.50\n',
  ],
  [
    "a YAML list",
    "yaml",
    each((key, value) => `- key: ${key}\n  value: ${JSON.stringify(value)}\n  ttl:\n`).join(""),
  ],
  ["CSV", "csv", table("key,value\n", ",")],
  ["CSV with a title and semicolons", "csv", table('The 5" zoo;;\n;;\n"Key";"VALUE";Note\n', ";", ";\n;;")],
  ["CSV for Excel", "csv", table("sep=|\nkey|value\n", "|")],
  ["CSV with spaces", "csv", table("key , value\n", " , ", " ")],
  ["TSV", "tsv", table("key\tvalue\t\n", "\t", "\t")],
  [
    ".env",
    "env",
    '# zoo\nexport zoo/bird = große Möwe # grey\nzoo/sign="Feed, \\"never\\"\nRun"\nzoo/size=\'1.50\'\n',
  ],
];

describe.each(files)("%s", (_, format, text) => {
  const done = { status: 0, out: "imported 3 keys\n", err: "", stored: pairs };

  test("gives the same keys, however it was saved or packed", async () => {
    for (const [name, save] of savedForms) {
      expect(await imported(save(text)), name).toEqual(done);
      expect(await imported(gzipSync(save(text))), `${name}, gzip`).toEqual(done);
    }
  });

  test("can be named, and tried", async () => {
    expect(await imported(text, "--format", format)).toEqual(done);
    const out = `format: ${format}\nwould import 3 keys\n${each((key) => `  a/${key}\n`).join("")}`;
    expect(await imported(text, "--dry-run", "--prefix", "a/")).toEqual({ ...done, out, stored: {} });
  });
});

test.each<[string, Record<string, string>, ...string[]]>([
  [
    '{"key":"a","value":12345678901234567890}\n{"key":7,"value":true}',
    { a: "12345678901234567890", 7: "true" },
  ],
  ['{"value":{"b": 1.0, "2": ["\\u00fc ", null]},"key":"a"}', { a: '{"b":1.0,"2":["ü ",null]}' }],
  [
    '{"a": {"b": [1, 2]}, "c": 1e3, "__proto__": null}',
    { a: '{"b":[1,2]}', c: "1e3", ["__proto__"]: "null" },
  ],
  ['{"header":{"title":"x"},"kvs":[1]}', { header: '{"title":"x"}', kvs: "[1]" }],
  [
    '{"key":"YQ==","value":"Yg==","version":1,"note":5}',
    { "YQ==": "Yg==" },
    "--ignore-field=version",
    "--ignore-field=note",
  ],
  ['{"key":"a","flags":0,"value":"Yg=="}', { a: "Yg==" }, "--format", "kvraft"],
  ['{"key":"a","value":"b"}', { key: "a", value: "b" }, "--format", "json"],
  ['{"key":"a","value":"b"}', { "p/a": "b" }, "--prefix", "p/"],
  ['cut off"}\n{"key":"a","value":"b"}\n', { a: "b" }, "--from", "2"],
  ['[\n{"key":"a"},\n{"key":"b","value":"2"}\n]', { b: "2" }, "--from", "3"],
  [
    "zip: 01234\nday: 2031-03-04\nnone: ''\nok: yes\nbin: !!binary aGk=",
    { zip: "01234", day: "2031-03-04", none: "", ok: "yes", bin: "hi" },
  ],
  [
    "a: &x {n: 1.10, t: True}\nb:\n  <<: *x\n  l:\n  - 007\n---\nc: ~",
    { a: '{"n":1.10,"t":true}', b: '{"n":1.10,"t":true,"l":["007"]}', c: "null" },
  ],
  ["A=x#y\nB=\nC='$D\\n'\nE=a=b,c\nF=\"1\\n2\"", { A: "x#y", B: "", C: "$D\\n", E: "a=b,c", F: "1\n2" }],
  [
    'value,n,key\n5" disk,1,a\n,2,b\n" c ",3,c\n"x\r\ny",4,d',
    { a: '5" disk', b: "", c: " c ", d: "x\r\ny" },
    "--ignore-field",
    "n",
  ],
  ["key\tn\tvalue\na\t\t1\n", { a: "1" }],
  ["a: |\n  b:\u00a01\n  \tc\n", { a: "b:\u00a01\n\tc\n" }],
  [linesOf([{ ...etcd[0], value: undefined }, etcd[2]!]), { "zoo/bird": "", "zoo/size": "1.50" }],
  ["d: &d {port: 80, a: 1}\nport: 9000\n<<: *d", { d: '{"port":80,"a":1}', port: "9000", a: "1" }],
  ["port: 9000\n<<: [{port: 80, a: 1}, {a: 2}]", { a: "1" }, "--from", "2"],
  ["a: 1\nb: 1\n---\n<<: {a: 2}", { a: "2", b: "1" }, "--repeated", "last"],
  ['"<<": {a: 1}\nb: {"<<": {c: 2}, <<: []}', { "<<": '{"a":1}', b: '{"<<":{"c":2}}' }],
  ['key\tvalue\na\t"""x"" y"\nb\t5"\nc\t""', { a: '"x" y', b: '5"', c: "" }],
  ["[{key: a, value: 1}]", { a: "1" }],
  ['# zoo\n{"key":"a","value":"1"}\n# end\n', { a: "1" }],
  ["key,valueHex\na,6869\n", { a: "hi" }],
  [`Zoo,\nname,setting\n${rows}`, pairs, "--header"],
  [rows, pairs, "--no-header"],
  ["a;1,5\nb;2,5\n", { a: "1,5", b: "2,5" }, "--no-header", "--delimiter", ";"],
])("%j is read", async (text, stored, ...flags) => {
  expect(await imported(text, ...flags)).toEqual({ status: 0, out: expect.any(String), err: "", stored });
});

test.each<[string | Bytes, string, ...string[]]>([
  [rows, "--header if its first row is a header, or --no-header"],
  ["a;1,5\nb;2,5\n", "--delimiter ',' or --delimiter ';'", "--no-header"],
  ["a,b,c\n1,2,3\n", "found 3 columns"],
  ["key,value,Value\n", 'two columns have the header "value"'],
  ["key,value\n\na,1,5\n", "line 3: found 3 columns, wanted 2"],
  ['key\tvalue\na\t"open\nb\t2\nc\tsay "hi"\n', "line 2: found more text after a closing quote"],
  ['key,value\na,"open\nb,"2"\n', "line 2: found more text after a closing quote"],
  ['key\tvalue\na\t""x\n', "line 2: found more text after a closing quote"],
  ['key\tvalue\na\t"" "x"\n', "line 2: found more text after a closing quote"],
  ["\na=C:\\users", "line 2: found \\u without four hexadecimal digits", "--format", "properties"],
  ["key,value\n,5\n", "line 2: the key is empty"],
  ['key,value\n\na,"1\nb,2\n', 'line 3: the quote " is not closed'],
  ['{\n"key":"a",\n"value":"b"}', "--format kvraft for that, or --format json"],
  ['{"key":"a","vaule":"b"}', 'found no field "value"'],
  ['[{"key":"a","flags":0,"value":"Yg==","note":1}]', "or --format kvraft"],
  ["A=1", "must be one of empty-values", "--allow", "all"],
  ["A=1", "first or last", "--repeated", "any"],
  ["key,value\na,1", "cannot leave out the key or the value", "--ignore-field", "Value"],
  ['{"key":"a","value":"1","Value":"2"}', 'the fields "value" and "Value"'],
  ['[{"key":"a","value":"1","key":"b","value":"2"}]', 'has the field "key" twice'],
  ['{"key":"a","flags":0,"value":"no digits"}', "--format kvraft stores it"],
  ['{\n"a": 1 2}', "line 2: not valid JSON"],
  ['{"a": "say "hi""}', "line 1: not valid JSON"],
  ['{"a": [1 2]}', "wanted a JSON value"],
  ["key: a\nvalue: b\n", "--format yaml"],
  ["a: 1\nb: [\n", "line 3: not valid YAML"],
  [
    `a0: &a0 x\n${Array.from({ length: 40 }, (_, n) => `a${n + 1}: &a${n + 1} [*a${n}, *a${n}]\n`).join("")}`,
    "too large",
    "--from",
    "41",
  ],
  ["- key: a\n\tvalue: b\n  ttl: 5s\n", "line 2: not valid YAML: Tabs are not allowed"],
  ["A=b: c\n", "--format env or --format yaml"],
  ['\nA="open\nB=1\n', 'line 2: the quote " is not closed'],
  ["just words\n", 'found "just words", wanted JSON'],
  ["A=1\n", "they are for tables", "--format", "env", "--header"],
  ["key,value,expires\na,1,2031-03-04 10:00\n", "--time-zone"],
  ["key,value,expires\na,1,03/04/2031 10:00 UTC\n", "--date-order"],
  ["key,value,expires\na,1,2031-02-30 10:00 UTC\n", "is not a time"],
  [
    Buffer.from("key,value\na,Möwe\n", "latin1"),
    "line 2: found bytes that are not UTF-8 text; name their encoding",
  ],
  [Buffer.from("A=Möwe\n", "latin1"), "--encoding"],
  [gzipSync(rows).subarray(0, 40), "corrupt or cut off"],
  ["PK\x03\x04", "save it as CSV"],
])("%j is refused", async (content, text, ...flags) => {
  const { err, ...rest } = await imported(content, ...flags);
  expect(err).toContain(text);
  expect(err).not.toContain("--from 1\n");
  expect(rest).toEqual({ status: 2, out: "", stored: {} });
});

test.each<[string, string, Record<string, string>]>([
  [linesOf([{ header, kvs: [{ ...etcd[0], lease: 7587 }], count: 1 }]), "left out 1 key with a lease", {}],
  ["key,value\na,1\nkey,value\n", "line 3: left out, because it repeats the header", { a: "1" }],
])("%j gives a warning", async (text, warning, stored) => {
  expect(await imported(text)).toEqual({
    status: 0,
    out: expect.any(String),
    err: expect.stringContaining(warning),
    stored,
  });
});

test("a merge stores no default of a key that the document has, however far away", async () => {
  const filler = `f: ${"x".repeat(70_000)}\n`;
  expect((await imported(`a: 1\n${filler}<<: {a: 2}`)).stored.a).toBe("1");
  for (const end of ["---", "..."])
    expect((await imported(`a: 1\n${filler}${end}\n<<: {a: 2}`, "--repeated", "last")).stored.a).toBe("2");
  expect((await imported("<<: {a: 2}\na: 1")).out).toBe("imported 1 key\n");
});

test("a .properties file is read by Java's rules, however it was saved", async () => {
  const lines = [
    ["! a comment does not go on \\"],
    ["url=http\\://a/#b # c ", "url", "http://a/#b # c "],
    ["  path : C:\\\\temp\\\\", "path", "C:\\temp\\"],
    ["a\\ b\\=c  M\\u00f6we\\t\\ud83d\\ude00\\z", "a b=c", "Möwe\t😀z"],
    ["list = a, \\\n   #b\\\n", "list", "a, #b"],
    ['quoted=="$A', "quoted", '="$A'],
    ["alone", "alone", ""],
  ];
  for (const [name, save] of savedForms) {
    const world = new World();
    world.files.set("app.properties", save(lines.map(([line]) => `${line}\n`).join("")));
    expect((await world.run("import", "app.properties")).err, name).toBe("");
    expect(storedIn(world), name).toEqual(Object.fromEntries(lines.slice(1).map((each) => each.slice(1))));
  }
});

test.each(["A=1", "A: 1", "key,value\nA,1", '{"A":1}'])(
  "blank lines after %j are read in linear time",
  async (text) => {
    const costOf = async (files: number) => {
      const startMs = processorMs();
      for (let count = 0; count < files; count++)
        expect((await imported(text + "\n".repeat(60_000 / files))).stored).toEqual({ A: "1" });
      return processorMs() - startMs;
    };
    // With quadratic time, one file would cost 100 times as much as its lines in 100 files.
    const inPieces = await costOf(100);
    expect(Math.min(await costOf(1), await costOf(1))).toBeLessThan(10 * inPieces);
  },
);

test("quotes around a property are data, and must be allowed", async () => {
  const err = expect.stringMatching(/line 1: .*--allow quotes/);
  expect(await imported('a="b"', "--format", "properties")).toMatchObject({ status: 2, err });
  expect((await imported('a="b"', "--format", "properties", "--allow", "quotes")).stored).toEqual({
    a: '"b"',
  });
});

test("another encoding is read when it is named", async () => {
  const { stored } = await imported(
    Buffer.from("key;value\na;Möwe \x80\n", "latin1"),
    "--encoding",
    "windows-1252",
  );
  expect(stored).toEqual({ a: "Möwe €" });
});

test("the name of a file decides only between formats that fit", async () => {
  const world = new World();
  for (const [name, text] of [
    ["a.env", "A=b: c"],
    ["b.YML", "B=b: c"],
    ["c.json", "C=1"],
    ["d.csv", '{"key":"D","value":"1"}'],
  ] as const) {
    world.files.set(name, toUtf8(text));
    await world.run("import", name);
  }
  expect(storedIn(world)).toEqual({ A: "b: c", "B=b": "c", C: "1", D: "1" });
});

test.each<[string | number, ...string[]]>([
  ["2031-03-04 22:00:00.000Z"],
  ["2031-03-05T03:30:00+0530"],
  ["2031-03-04 17:00:00-05"],
  ["2031-03-04 23:00:00 +0100 CET"],
  ["2031/3/4 10:00 PM UTC"],
  ["20310304T220000Z"],
  ["Tue, 04 Mar 2031 22:00:00 GMT"],
  ["Tue Mar 04 2031 23:00:00 GMT+0100 (Central European Standard Time)"],
  ["Tue Mar  4 22:00:00 UTC 2031"],
  ["04.03.2031 23:00", "--time-zone", "Europe/Berlin"],
  ["3/4/2031 22:00Z", "--date-order", "mdy"],
  ["March 5th, 2031", "--time-zone", "+02:00"],
  [1930428000],
  [1930428000000],
])("the time %j is read", async (expires, ...flags) => {
  const world = new World();
  const changes: unknown[] = [];
  world.client.batch = async (given) => changes.push(...given);
  world.input = [toUtf8(JSON.stringify({ key: "a", value: "1", expires }))];
  expect((await world.run("import", "-", ...flags)).err).toBe("");
  expect(changes).toMatchObject([{ expires: Date.UTC(2031, 2, 4, 22) }]);
});

test("a key with a ttl ends after that time", async () => {
  const cluster = new ClusterWorld(1, 1);
  cluster.start();
  const client = cluster.client();
  const world = new World();
  const changes: Parameters<typeof client.batch>[0][] = [];
  world.client.batch = async (given) => changes.push(given);
  for (const text of [
    '{"key":"a","value":"1","ttl":"30s"}',
    "key,value,TTL\nb,1,1h30m\nc,1,",
    "- {key: d, value: 1, ttl: 30s}",
  ]) {
    world.input = [toUtf8(text)];
    expect((await world.run("import", "-")).err).toBe("");
  }
  for (const batch of changes) await cluster.wait(client.batch(batch));
  const [a, b, c, d] = (await cluster.wait(client.getMany(["a", "b", "c", "d"]))).map(
    (record) => record!.expires,
  );
  expect([Math.round((b! - a!) / 10_000), c, Math.round((d! - a!) / 10_000)]).toEqual([537, undefined, 0]);
  await cluster.stop();
});

describe.each<[string, string, (n: number) => string, string]>([
  ["an array", "[\n", (n) => `{"key":"k${n}","value":"${"v".repeat(20)}"},\n`, "]"],
  ["an object", "{\n", (n) => `"k${n}":"${"v".repeat(20)}",\n`, "}"],
  [
    "etcd",
    '{"header":{"cluster_id":1},"kvs":[\n',
    (n) => `${JSON.stringify({ ...etcd[0], key: base64(`k${n}`) })},\n`,
    "]}",
  ],
  ["YAML", "k: &shared v\n", (n) => `k${n}: *shared\n`, ""],
  ["CSV", "key,value\n", (n) => `k${n},"${"ö".repeat(9)}"\n`, ""],
  [".env", "#\n", (n) => `k${n}=${"v".repeat(20)}\n`, ""],
])("a long file: %s", (_, start, lineOf, end) => {
  const count = 12_000;
  const textWith = (blanks: string) =>
    start + Array.from({ length: count }, (_, n) => lineOf(n).replace("\n", `${blanks}\n`)).join("");

  test("stores nothing if its last line is corrupt", async () => {
    const { status, stored } = await imported(`${textWith("")}}}}\n`);
    expect([status, stored]).toEqual([2, {}]);
  });

  test("is stored while it is read above 16 MiB, and continues after a corrupt line", async () => {
    const text = textWith(" ".repeat(1400));
    const world = new World();
    const keys = new Set<string>();
    let keysBeforeEnd = 0;
    world.client.batch = async (changes) => {
      for (const { key } of changes) keys.add(Buffer.from(key as Bytes).toString());
      return 1;
    };
    world.stdin.chunks = async function* () {
      yield* inPieces(toUtf8(text), 9973);
      keysBeforeEnd = keys.size;
      yield toUtf8("}}}\n");
    };
    const { status, err } = await world.run("import", "-");
    expect([status, keysBeforeEnd > count / 3]).toEqual([2, true]);
    world.stdin.chunks = async function* () {
      yield gzipSync(textWith("") + end);
    };
    expect((await world.run("import", "-", "--from", /--from (\d+)/.exec(err)![1]!)).status).toBe(0);
    keys.delete("k");
    expect(keys.size).toBe(count);
  });
});

test.each([
  ["json", "400000 values", () => `{"app":{"list":[${"1,".repeat(400_001)}1]}}`],
  ["json", "50MiB", () => `{"app":{"text":"${"x".repeat(51 * 1024 ** 2)}"}}`],
  ["yaml", "1000000 tokens", () => `app:\n${"  name: value\n".repeat(126_000)}`],
])("a top-level member in %s of more than %s is refused with a remedy", async (format, limit, text) => {
  const { status, err } = await imported(text(), "--nested", "--format", format);
  expect(status).toBe(2);
  expect(err).toContain(limit);
  expect(err).toContain('"kvraft export" writes it without --nested');
  expect(err).not.toContain("use JSON");
});
