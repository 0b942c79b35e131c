import { expect, test } from "bun:test";
import { parse } from "yaml";
import { Prng } from "../../../src/env/prng.ts";
import { repetitions } from "../../support/repetitions.ts";
import { shellOf } from "./shell.ts";
import { onStage } from "./stage.ts";

const exported = (flags) => `export --prefix app/ --strip-prefix ${flags}`;
const refusal = (status, text) => ({ status, out: "", err: expect.stringMatching(text) });

test(
  "--env-names makes variables of paths, passes over Consul's folders, and refuses a collision",
  onStage(async (stage) => {
    const [run, { client }] = [shellOf(stage), stage];
    for (const key of ["app/", "app/db/"]) await client.put(key, "");
    for (const flags of ["--format env", "--format json --nested"])
      expect(await run(exported(`${flags} --fail-if-empty`))).toEqual(refusal(1, "no keys"));
    expect(await run("export --prefix none --fail-if-empty")).toEqual(refusal(1, "no keys"));
    expect((await run(exported("--format json"))).out).toBe('{\n  "": "",\n  "db/": ""\n}\n');
    await client.put("app/db/max-conn", "5");
    expect(await run(exported("--format env"))).toEqual(refusal(2, "--env-names"));
    const line = exported("--format dotenv --env-names --fail-if-empty");
    expect(await run(line)).toEqual({ status: 0, out: "DB_MAX_CONN='5'\n", err: "" });
    expect((await run(line.replace("app/", "app"))).out).toBe("DB_MAX_CONN='5'\n");
    await client.put("app/db.max_conn", "6");
    expect(await run(line)).toEqual(refusal(2, "it would be DB_MAX_CONN, as app/db.max_conn is"));
    expect(await run(line)).toEqual(refusal(2, "app/db/max-conn.*DB_MAX_CONN.*app/db.max_conn"));
    for (const flags of [
      "--env-names",
      "--nested",
      "--nested --format env",
      "--nested --env-names --format json",
    ])
      expect((await run(exported(flags))).status).toBe(2);
  }),
);

test(
  "an export names the values that a reader would get wrong",
  onStage(async (stage) => {
    const [run, { client }] = [shellOf(stage), stage];
    await client.put("app/HOST", "db1\n");
    await client.put("app/PEM", "a\nb\n");
    await client.put("app/SHOP", "Anna's shop");
    expect((await run(exported("--format env"))).err).toMatch(
      /^kvraft: warning: app\/HOST: .*--trim.*\nkvraft: warning: app\/SHOP: .*--format dotenv.*\n$/,
    );
    expect((await run(exported("--format dotenv"))).out).toEndWith('SHOP="Anna\'s shop"\n');
    await client.put("app/SECRET", "pa$word");
    const { status, out, err } = await run(exported("--format dotenv"));
    expect([status, out, err.includes("app/SECRET"), err.includes("word")]).toEqual([2, "", true, false]);
  }),
);

test(
  "--nested stores a key for each leaf, and names each leaf that will come back different",
  onStage(async (stage) => {
    const [run, { client }] = [shellOf(stage), stage];
    const sync = "import - --prefix app/ --sync --nested";
    const document =
      "key: k\nvalue: True\ndb: &db\n  port: 5432\n  tags: [a, 1]\n  none: null\ncopy:\n  <<: *db\n  none: {}\n";
    expect(await run(sync, document)).toMatchObject({ status: 0, err: "" });
    expect((await run("list app/db/")).out).toBe(
      'app/db/none\tnull\napp/db/port\t5432\napp/db/tags\t["a",1]\n',
    );
    expect(parse((await run(exported("--format yaml --nested"))).out)).toEqual(
      parse(document, { merge: true }),
    );
    const { err } = await run(
      sync,
      'a:\n  port: "80"\n  mode: 0755\n  x.io/name: n\n  list: [0x1]\n  80: http\n',
    );
    for (const name of ['"a/port"', '"a/mode"', '"a/x.io/name"', '"a/list"', "name 80"])
      expect(err).toContain(name);
    for (const key of ["app/a", "app/a-b"]) await client.put(key, "1");
    expect(await run(exported("--format json --nested"))).toEqual(refusal(2, "app/a/80.*app/a is a key"));
    const deep = `${'{"a":'.repeat(20_000)}1${"}".repeat(20_000)}`;
    for (const source of ["[1]", "- a: 1", "A=1", '{"a":{"b":}}', deep])
      expect((await run(sync, source)).status).toBe(2);
  }),
);

const seeds = process.env["SEED"] ? [Number(process.env["SEED"])] : [...Array(repetitions(3, 30)).keys()];

test.each(seeds)("a random document comes back equal, except for leaves with a warning; seed %d", (seed) =>
  onStage(async (stage) => {
    const [run, prng] = [shellOf(stage), new Prng(seed)];
    const names = ["a", "a-b", "a0", "0", "key", "value", "é", "<<", " ", "x: y"];
    const leaves = [
      0,
      -1.5,
      1e21,
      true,
      null,
      {},
      [],
      [1, "2", { a: "\u2028\x85" }],
      "",
      "no",
      "a\n",
      "[",
      '{"a":1}',
    ];
    const doubtful = ["1", "true", "null", "[]"];
    for (let round = 0; round < 20; round++) {
      const changed = [];
      const make = (path) => {
        if (path.length > 0 && (path.length > 3 || prng.int(0, 2) > 0)) {
          const leaf = prng.pick([...leaves, ...doubtful]);
          if (!doubtful.includes(leaf)) return [leaf, leaf];
          changed.push(path.join("/"));
          return [leaf, JSON.parse(leaf)];
        }
        const own = [...new Set(Array.from({ length: prng.int(1, 5) }, () => prng.pick(names)))];
        const members = own.map((name) => [name, make([...path, name])]);
        return [0, 1].map((side) => Object.fromEntries(members.map(([name, both]) => [name, both[side]])));
      };
      const [given, expected] = make([]);
      const { err } = await run("import - --prefix app/ --sync --nested", JSON.stringify(given));
      expect(Array.from(err.matchAll(/"(.*)" is text/g), ([, name]) => name).sort()).toEqual(changed.sort());
      for (const [format, read] of [
        ["json", JSON.parse],
        ["yaml", parse],
      ]) {
        const { out } = await run(exported(`--nested --format ${format}`));
        expect(read(out)).toEqual(expected);
        expect((await run("import - --prefix app/ --sync --nested", out)).out).toContain(
          "0 added, 0 changed, 0 deleted",
        );
      }
    }
  })(),
);

test(
  "export --nested names the numbers that readers change, and still writes them",
  onStage(async (stage) => {
    const [run, { client }] = [shellOf(stage), stage];
    const changed = [
      "3.10",
      "1.0",
      "12345678901234567890",
      "1234e56",
      "-0",
      "1e999",
      '["a",9007199254740993]',
    ];
    const kept = [
      "3.1",
      "8080",
      "-5",
      "0",
      "0.0000001",
      "9007199254740991",
      "007",
      "v3.10",
      '["\\"3.10",2.5]',
    ];
    for (const value of [...changed, ...kept]) {
      await client.put("app/version", value);
      for (const format of ["json", "yaml"])
        expect(await run(exported(`--format ${format} --nested`))).toEqual({
          status: 0,
          out: expect.stringContaining(value),
          err: changed.includes(value)
            ? expect.stringMatching(/^kvraft: warning: app\/version: --nested/)
            : "",
        });
      expect((await run(exported("--format json"))).err).toBe("");
    }
  }),
);
