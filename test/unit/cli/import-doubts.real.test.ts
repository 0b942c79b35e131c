// Goal: an import stores what was meant, or stops before its first write and names a flag that works.
import { expect, test } from "bun:test";
import { Reading } from "../../../src/cli/import/reading.ts";
import { RepeatedKeys, rememberedKeysMax } from "../../../src/cli/import/repeated-keys.ts";
import { emptyBytes, toUtf8 } from "../../../src/lib/bytes.ts";
import { imported } from "./saved-forms.ts";

type Stored = Record<string, string>;

const json = JSON.stringify;
const header = { cluster_id: 11, revision: 6 };
const keyOnly = { key: "YQ==", create_revision: 2, mod_revision: 2, version: 1 };
const etcdRecord = { ...keyOnly, value: "MQ==" };
const one = { a: "1" };
const firstOrLast = { "--repeated first": { a: "1", b: "0" }, "--repeated last": { a: "2", b: "0" } };

/** The input, what its refusal says, what each named flag then stores, and the flags of all runs. */
const doubts: [string, string, Record<string, Stored>, ...string[]][] = [
  ...["ttlMs", "expiration", "valid_until", "created"].flatMap((name): typeof doubts =>
    [
      json({ key: "a", value: "1", [name]: 30 }),
      json([{ key: "a", value: "1", [name]: 30 }]),
      `- {key: a, value: 1, ${name}: 30}`,
      `key,value,${name}\na,1,30\n`,
      json({ ...etcdRecord, [name]: 30 }),
      json([{ key: "a", flags: 0, value: "MQ==", [name]: 30 }]),
      json({ header, kvs: [etcdRecord], [name]: 30 }),
    ].map((text) => [text, `the field "${name}"`, { [`--ignore-field ${name}`]: one }]),
  ),
  ["key,value,count\na,1,30\n", 'the field "count"', { "--ignore-field count": one }],
  ["key,value,modified\na,1,2020-01-01\n", 'the field "modified"', { "--ignore-field modified": one }],
  [
    '{"key":"a","value":"aGVsbG8="}\n{"key":"b","value":""}\n',
    "look like base64",
    { "--format consul": { a: "hello", b: "" }, "--format kvraft": { a: "aGVsbG8=", b: "" } },
  ],
  [
    "a: 1\n---\nspring:\n  profiles: dev\n",
    "line 3: the document is for a profile",
    { "--allow profiles": { a: "1", "spring/profiles": "dev" } },
    "--nested",
  ],
  [
    "spring:\n  config.activate:\n    on-profile: dev\n---\na: 1\n",
    "line 1: the document is for a profile",
    {},
  ],
  [
    "a=1\n#---\nspring.config.activate.on-profile=dev\n",
    "line 3: the document is for a profile",
    {},
    "--format",
    "properties",
  ],
  [",key,value\n0,a,1\n", 'the field "1"', { "--ignore-field 1": one }],
  ['{"key":"a","value":"1","ttl":30}', "with a unit", { "--ignore-field ttl": one }],
  ['{"key":"a","value":"1","TTL":"soon"}', "with a unit", { "--ignore-field ttl": one }],
  ["key,value,ttl,expires\na,1,1h,2099-01-01T00:00:00Z", "both", { "--ignore-field expires": one }],
  ['{"key":"a","value":"1","lease":"12 months"}', "not the id", { "--ignore-field lease": one }],
  ['{"key":"a","flags":42,"value":"MQ=="}', '"flags"', { "--ignore-field flags": one }],

  ["a=1\nb=0\na=2", "line 3: the key a has another value or expiry in line 1", firstOrLast],
  ["a=1\nb=0\n#---\na=2", "line 4: the key a", firstOrLast, "--format", "properties"],
  ["a: 1\nb: 0\n---\na: 2", "line 4: the key a", firstOrLast],
  ['{"a":1,"b":0,"a":2}', "the key a", firstOrLast],
  ['{"a":1,"b":0,"a":2}', "the key a", firstOrLast, "--nested"],
  ["key,value\na,1\nb,0\na,2", "line 4: the key a", firstOrLast],
  ["key,value,ttl\na,1,1h\na,1,", "another value or expiry", { "--repeated last": one }],
  ["d:\n  a: 1\n  a: 2", 'line 3: the mapping has "a" twice', { "--repeated first": { d: '{"a":1}' } }],
  ["d:\n  a: 1\n  a: 2", "line 3: the mapping", { "--repeated last": { "d/a": "2" } }, "--nested"],
  ["d/a: 1\nd:\n  a: 2", "the key d/a", {}, "--nested"],
  ["- key: a\n  value: 1\n  key: b\n  value: 2", 'line 3: the mapping has "key" twice', {}],
  ["a=1\nb=0\na=2", "in line 1", { "--repeated first": { b: "0" } }, "--from", "2"],

  [json({ header, kvs: [keyOnly], count: 1 }), "--keys-only", { "--allow empty-values": { a: "" } }],
  [json(keyOnly), "--keys-only", { "--allow empty-values": { a: "" } }, "--format", "etcd"],
  [json({ header, kvs: [etcdRecord], more: true, count: 3 }), "--limit", { "--allow partial": one }],
  [
    '[{"key":"a","value":"ZGIx"},{"key":"b/","value":""},{"key":"c","value":"dHdvIHdvcmRz"}]',
    "look like base64",
    {
      "--format consul": { a: "db1", "b/": "", c: "two words" },
      "--format kvraft": { a: "ZGIx", "b/": "", c: "dHdvIHdvcmRz" },
    },
  ],
  ['[{"key":"a","flags":0,"value":"MQ=="},{"key":"b","value":"/w=="}]', "look like base64", {}],
  [
    'key\tvalue\na\t"x\nb\t2\nc\t5"\n',
    "line 2: a cell in quotes",
    { "--no-quotes": { a: '"x', b: "2", c: '5"' }, "--quotes": { a: "x\nb\t2\nc\t5" } },
  ],
  ['key\tvalue\na\t"x\n', "not closed", { "--no-quotes": { a: '"x' } }],
  [
    'b\t0\na\t"x\\ny"\n',
    "line 2: a cell in quotes has an escape",
    { "--quotes": { a: "x\\ny", b: "0" } },
    "--no-header",
  ],
  ["b\na,1\n", "line 1: the line is above the table", { "--allow titles": one }, "--no-header"],
  [
    "b;0\na,1\nc,1\n",
    "line 1: the line is above the table",
    { "--allow titles": { ...one, c: "1" } },
    "--no-header",
  ],
  ["b,0\nkey,value\na,1\n", "line 1: the line is above the header", { "--allow titles": one }],
  [
    "a=http\\://b\n",
    "escape of Java",
    { "--format properties": { a: "http://b" }, "--format env": { a: "http\\://b" } },
  ],
  ["a=C:\\\\x\nb.c=1\n", "line 1: the backslash", { "--format properties": { a: "C:\\x", "b.c": "1" } }],
  ['A="$HOME/x"\n', "is not expanded", { "--allow variables": { A: "$HOME/x" } }],
  ["a: 1\nb:\n", 'line 2: "b" has no value', { "--allow empty-values": { a: "1", b: "" } }],
  ["a:\n  b:\n", 'line 2: "b" has no value', { "--allow empty-values": { "a/b": "null" } }, "--nested"],
];

test.each(doubts)("%j is refused: %s", async (text, cause, ways, ...flags) => {
  const refused = await imported(text, ...flags);
  expect(refused).toEqual({ status: 2, out: "", err: expect.stringContaining(cause), stored: {} });
  expect((await imported(text, ...flags, "--dry-run")).status).toBe(2);
  for (const [way, stored] of Object.entries(ways)) {
    expect(refused.err).toContain(way);
    const out = expect.stringContaining(`imported ${Object.keys(stored).length} key`);
    expect(await imported(text, ...flags, ...way.split(" "))).toEqual({ status: 0, out, err: "", stored });
  }
});

test.each<[string, Stored]>([
  ["a=1\na=1", one],
  ['{"key":"a","value":"1","created":1,"modified":1,"count":1,"ageMs":3}', one],
  ['{"key":"a","value":"1","isDefault":true,"ageMs":3}', one],
  ['{"key":"a","value":"ZGIx","created":1,"modified":1,"count":1}', { a: "ZGIx" }],
  ["---\nspring.profiles: dev\na: 1\n---\n", { "spring.profiles": "dev", a: "1" }],
  ["spring.profiles.active: dev\n---\na: 1\n", { "spring.profiles.active": "dev", a: "1" }],
  ['{"key":"a","value":"1","note":"","ttl":null,"lease":0}', one],
  ['{"key":"a","value":"1","created":1,"modified":1,"count":1,"type":"put","revision":1,"user":"ada"}', one],
  ['[{"key":"a","value":"8080"},{"key":"b","value":"true"}]', { a: "8080", b: "true" }],
  ['[{"key":"a","value":"ZGIx"},{"key":"b","value":"db1"}]', { a: "ZGIx", b: "db1" }],
  ['key\tvalue\na\t"x\ny"\n', { a: "x\ny" }],
  ["d: &d {a: 1}\ne: {<<: *d, a: 2, b: }", { d: '{"a":1}', e: '{"a":2,"b":null}' }],
])("%j leaves no doubt, and each key is counted once", async (text, stored) => {
  const count = `${Object.keys(stored).length} key`;
  expect(await imported(text)).toEqual({ status: 0, out: expect.stringContaining(count), err: "", stored });
  expect((await imported(text, "--dry-run")).out).toContain(count);
});

test.each([
  ["  b: {{ x }}", "render a template"],
  ["  b: *x", "without an earlier anchor"],
  ["{{ x }}", ""],
  ["{% if x, y %}", ""],
])("%j in line 42 of a YAML file is reported for that line", async (line, cause) => {
  const members = Array.from({ length: 40 }, (_, at) => `  a${at}: 1\n`).join("");
  for (const flags of [[], ["--nested"], ["--format", "yaml"]])
    expect((await imported(`top:\n${members}${line}\nlast: 1\n`, ...flags)).err).toMatch(
      new RegExp(`line 42: .*${cause}`),
    );
});

test("a stream stops at the line that repeats a key, and one without values stores nothing", async () => {
  const linesOf = (records: object[]) => records.map((record) => `${json(record)}\n`).join("");
  const stream = linesOf([..."aba"].map((key, at) => ({ key, value: `${at}` })));
  expect(await imported(stream)).toMatchObject({
    status: 2,
    err: expect.stringContaining("--from 3"),
    stored: { a: "0", b: "1" },
  });
  const keysOnly = Array.from({ length: 11_000 }, (_, at) => ({ ...keyOnly, key: btoa(`${at}`) }));
  expect(await imported(linesOf(keysOnly))).toMatchObject({ status: 2, stored: {} });
});

test("beyond the remembered keys, only an unsorted input gives a warning, and stops --repeated first", () => {
  for (const repeated of [undefined, "first"] as const) {
    const reading = new Reading({ from: 1, repeated });
    const keys = new RepeatedKeys(reading);
    const isRepeated = (number: number) =>
      keys.isRepeated({ type: "put", key: toUtf8(`${10_000_000 + number}`), value: emptyBytes }, 1);
    let count = 0;
    for (let number = 0; number < rememberedKeysMax + 10; number++) count += Number(isRepeated(number));
    expect([count, isRepeated(rememberedKeysMax - 1), reading.warnings]).toEqual([0, true, []]);
    if (repeated === "first") expect(() => isRepeated(rememberedKeysMax)).toThrow("cannot continue");
    else
      expect([isRepeated(rememberedKeysMax), ...reading.warnings]).toEqual([
        false,
        expect.stringContaining("last value wins"),
      ]);
  }
});
