import { afterAll, expect, test } from "bun:test";
import { mkdirSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { resultGone } from "../../../src/client/kv-error.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";
import { shellOf } from "./shell.ts";
import { onStage } from "./stage.ts";

afterAll(cleanUp);

function directoryWith(files) {
  const directory = temporaryDirectory();
  for (const [name, content] of Object.entries(files)) {
    mkdirSync(dirname(join(directory, name)), { recursive: true });
    writeFileSync(join(directory, name), content);
  }
  return directory;
}

const sync = (source = "-") => `import ${source} --prefix app/ --sync`;
const refusal = (status, text) => ({ status, out: "", err: expect.stringContaining(text) });

test(
  "a sync of a directory writes the difference in one revision, and leaves leases and neighbours alone",
  onStage(async (stage) => {
    const [run, { client }] = [shellOf(stage), stage];
    const directory = directoryWith({
      same: "0",
      "db/host": "new\r\n",
      held: "1",
      old_v2: Uint8Array.of(0xff),
      ".git/HEAD": "",
      "db/.git": "",
      ttl: "0",
    });
    symlinkSync("same", join(directory, "link"));
    for (const key of ["app/same", "app/db/host", "app/old", "app", "apple/a"]) await client.put(key, "0");
    const lease = await client.lease({ ttlMs: 60_000 });
    for (const key of ["app/held", "app/worker"]) await client.put(key, "0", { lease });
    const before = await client.put("app/ttl", "0", { ttlMs: 60_000 });
    const steps =
      "change app/db/host\nskip   app/held (it has a lease)\nadd    app/link\ndelete app/old\nadd    app/old_v2\nchange app/ttl\n";
    const sum = "2 added, 2 changed, 1 deleted, 1 unchanged\n";
    expect((await run(`${sync(directory)} --dry-run`)).out).toBe(
      `${steps}dry run at revision ${before}: ${sum}`,
    );
    expect(await run(sync(directory))).toEqual({
      status: 0,
      out: `${steps}synced at revision ${before + 1}: ${sum}`,
      err: "",
    });
    expect((await run("list")).out.replaceAll(/\s/g, " ")).toBe(
      'app 0 app/db/host "new\\r\\n" app/held 0 app/link 0 app/old_v2 "\\xff" app/same 0 app/ttl 0 app/worker 0 apple/a 0 ',
    );
    expect(JSON.parse((await run(`${sync(directory)} -o json`)).out)).toMatchObject({
      revision: before + 1,
      unchanged: 5,
    });
  }),
);

test(
  "a source or a prefix that could delete the wrong keys is refused",
  onStage(async (stage) => {
    const run = shellOf(stage);
    await stage.client.put("app/kept", "0");
    const directory = directoryWith({ a: "1", ".git/config": "" });
    const links = [
      [directoryWith({ b: "" }), "out of the directory"],
      [".git/config", "into .git"],
      [".", "contains it"],
      ["missing", "ENOENT"],
    ];
    for (const [target, text] of links) {
      symlinkSync(target, join(directory, "link"));
      expect(await run(sync(directory))).toEqual(refusal(2, text));
      rmSync(join(directory, "link"));
    }
    writeFileSync(Buffer.from(`${directory}/caf\xe9`, "latin1"), "");
    expect(await run(sync(directory))).toEqual(refusal(2, "its name is not UTF-8"));
    expect(await run(sync(directoryWith({ ".git/HEAD": "" })))).toEqual(refusal(2, "no keys"));
    expect(await run(`${sync(directory)} --format env`)).toEqual(refusal(2, "leave out --format"));
    for (const empty of ["", "{}", "# nothing\n"])
      expect(await run(sync(), empty)).toEqual(refusal(2, "no keys"));
    expect(await run(sync(), "A=1\nB='2")).toEqual(refusal(2, "line 2"));
    expect(
      await run(sync(), '{"kvs":[{"key":"YQ==","create_revision":1,"mod_revision":1}],"count":2}'),
    ).toEqual(refusal(2, "lacks keys"));
    expect(await run(`${sync()} --from 2`, "A=1\nB=2")).toEqual(refusal(2, "--from"));
    for (const prefix of ["", " --prefix=", " --prefix app", " --prefix /"])
      expect(await run(`import - --sync${prefix}`, "A=1")).toEqual(refusal(2, "such as --prefix app/"));
    expect((await run("import - --sync --prefix=", "A=1")).err).not.toContain("warning");
    expect((await run("list")).out).toBe("app/kept\t0\n");
  }),
);

test(
  "a sync fails if somebody adds, changes or deletes any key of the prefix meanwhile",
  onStage(async (stage) => {
    const { client, world } = stage;
    const lease = await client.lease({ ttlMs: 60_000 });
    await client.put("app/w", "0", { lease });
    const others = [
      ...["app/", "app/b", "app/c", "app/x"].map((key) => [1, (other) => other.put(key, "other")]),
      [1, (other) => other.delete("app/b")],
      [0, (other) => other.put("app0", "other")],
      [0, (other) => other.put("app/w", "1", { lease })],
    ];
    for (const [status, interfere] of others) {
      expect((await shellOf(stage)(sync(), "b=0\nd=0")).status).toBe(0);
      // The writes of one client keep their order.
      const own = world.client();
      const transaction = own.transaction.bind(own);
      own.transaction = () => interfere(own) && transaction();
      expect((await shellOf(stage, () => own)(sync(), "b=0\nd=1")).status).toBe(status);
      expect(await client.get("app/d")).toBe(status === 0 ? "1" : "0");
    }
  }),
);

test(
  "a sync at the limit of a transaction works, and a larger one is refused, also in a dry run",
  onStage(async (stage) => {
    const run = shellOf(stage);
    const lines = (length, value) => Array.from({ length }, (_, at) => `k${at}=${value}\n`).join("");
    for (const value of "01")
      expect(await run(sync(), lines(5000, value))).toMatchObject({ status: 0, err: "" });
    for (const flag of ["", " --dry-run"])
      expect(await run(sync() + flag, lines(5001, 2))).toEqual(refusal(4, "sync longer prefixes"));
    expect(await stage.client.get("app/k0")).toBe("1");
  }),
);

test(
  "a sync whose answer is lost succeeds only if its conditions were true",
  onStage(async (stage) => {
    for (const [isTrue, status] of [
      [false, 1],
      [true, 0],
    ]) {
      const own = stage.world.client();
      const lost = Promise.reject.bind(Promise, resultGone("run a transaction", 7, isTrue));
      // biome-ignore lint/suspicious/noThenProperty: this is the shape of a transaction
      own.transaction = () => ({ if: () => ({ then: () => lost() }) });
      expect((await shellOf(stage, () => own)(sync(), "a=1")).status).toBe(status);
    }
  }),
);

test(
  "a doubtful source is refused with the flag that decides, and that flag works",
  onStage(async (stage) => {
    const [run, { client }] = [shellOf(stage), stage];
    const keys = async () => (await run("list app/ --keys")).out.trim().split("\n").join(" ");
    const reset = async () => {
      await client.deleteRange({ prefix: "app/" });
      for (const key of ["app/a", "app/b"]) await client.put(key, "1");
    };
    await reset();
    const own = (await run("export --prefix app/")).out;
    const withOthers = `${own}{"key":"other","value":"1"}\n`;
    for (const [name, content, flag, after] of [
      ["own.jsonl", own, "--strip-prefix", "app/a app/b"],
      ["own.jsonl", own, "--no-strip-prefix", "app/app/a app/app/b"],
      ["all.jsonl", withOthers, "--no-strip-prefix", "app/app/a app/app/b app/other"],
      ["a.json", "404: Not Found", "--format yaml", "app/404"],
      ["a.yaml", "404: Not Found", "--format yaml", "app/404"],
      ["a.json", '{"message":"Not Found","status":"404"}', "--format json", "app/message app/status"],
      ["a.properties", "<html>\n", "--format properties", "app/<html>"],
      ["a.json", "c=1", "--format env", "app/c"],
      ["a.env", "A=1\nB=2", "--format env", "app/A app/B"],
      ["a.env", '{"c":1}', "--format json", "app/c"],
      ["a.yaml", '{"key":"c","value":"1"}', "--format kvraft", "app/c"],
      ["a.json", '{"a":"1","key":"k","value":"v"}', "--format json", "app/a app/key app/value"],
      ["a.json", '{"a":"1","key":"k","value":"v"}', "--ignore-field a", "app/k"],
    ]) {
      await reset();
      const line = sync(name);
      const files = { [name]: content };
      for (const dry of ["", " --dry-run"])
        expect(await run(line + dry, "", files)).toEqual(refusal(2, flag));
      expect(await keys()).toBe("app/a app/b");
      expect(await run(`${line} ${flag}`, "", files)).toMatchObject({ status: 0, err: "" });
      expect(await keys()).toBe(after);
    }
    await reset();
    expect(await run(`${sync()} --strip-prefix`, withOthers)).toEqual(refusal(2, "other"));
    for (const [name, content] of [
      ["a.yaml", '{"a":1,"message":2}'],
      ["a.json", '{"key":"a","value":"1","created":1,"modified":1,"count":1}'],
      ["a.jsonl", '{"key":"a","value":"1","note":""}'],
      ["a.tsv", "key\tvalue\na\t1"],
    ])
      expect(await run(sync(name), "", { [name]: content })).toMatchObject({ status: 0, err: "" });
    // A directory that is named like the prefix is no doubt once the cluster has it.
    await client.put("app/app/x", "1");
    await client.delete("app/a");
    expect(await run(sync(), "app/x=2")).toMatchObject({ status: 0, err: "" });
  }),
);

test(
  "a mounted ConfigMap gives each key once, and bookkeeping is neither stored nor deleted",
  onStage(async (stage) => {
    const run = shellOf(stage);
    const version = "..2026_12_29_03_00_00.123456789";
    const litter = [".DS_Store", "._COLOUR", ".COLOUR.swp", "COLOUR~", "db/.gitkeep", "db/Thumbs.db"];
    const directory = directoryWith({
      [`${version}/COLOUR`]: "blue",
      ".hidden": "1",
      ...Object.fromEntries(litter.map((name) => [name, ""])),
    });
    symlinkSync(version, join(directory, "..data"));
    symlinkSync("..data/COLOUR", join(directory, "COLOUR"));
    symlinkSync("ada@host.123", join(directory, ".#COLOUR"));
    await stage.client.put("app/.gitignore", "kept");
    expect(await run(sync(directory))).toMatchObject({
      status: 0,
      err: expect.stringContaining("left out 7"),
    });
    expect((await run("list")).out).toBe("app/.gitignore\tkept\napp/.hidden\t1\napp/COLOUR\tblue\n");
    expect(await run(sync(directoryWith({ ".gitkeep": "" })))).toEqual(refusal(2, "no keys"));
  }),
);

test(
  "--exclude leaves keys alone on both sides, also while others write them",
  onStage(async (stage) => {
    const [run, { client, world }] = [shellOf(stage), stage];
    for (const key of ["app/old", "app/secret/a", "app/db/notes.md", "app/x/top"]) await client.put(key, "0");
    const files = { a: "1", "README.md": "1", "secret/b": "1", top: "1", "y/top": "1" };
    const flags = "--exclude *.md --exclude app/secret/ --exclude /top";
    const own = world.client();
    const transaction = own.transaction.bind(own);
    own.transaction = () => own.put("app/secret/a", "2") && transaction();
    expect((await shellOf(stage, () => own)(`${sync(directoryWith(files))} ${flags}`)).status).toBe(0);
    const expected = "app/a\t1\napp/db/notes.md\t0\napp/secret/a\t2\napp/y/top\t1\n";
    expect((await run("list")).out).toBe(expected);
    for (const line of [sync(), "import - --prefix app/"]) {
      expect((await run(`${line} ${flags}`, JSON.stringify(files))).status).toBe(0);
      expect((await run("list")).out).toBe(expected);
    }
    for (const glob of ["", "!a"])
      expect(await run(`${sync()} --exclude=${glob}`, "a=1")).toEqual(refusal(2, "--exclude"));
  }),
);

test(
  "a sync fails if somebody adds a key right behind an excluded one meanwhile",
  onStage(async (stage) => {
    await stage.client.put("app/kept.md", "0");
    const own = stage.world.client();
    const transaction = own.transaction.bind(own);
    own.transaction = () => own.put("app/late", "1") && transaction();
    const run = shellOf(stage, () => own);
    expect(await run(`${sync()} --exclude *.md`, '{"a":"1"}')).toEqual(refusal(1, "meanwhile"));
    expect((await shellOf(stage)("list")).out).toBe("app/kept.md\t0\napp/late\t1\n");
  }),
);

test(
  "a key that is left out of the source is never deleted",
  onStage(async (stage) => {
    const run = shellOf(stage);
    for (const key of ["app/a", "app/docs/x"]) await stage.client.put(key, "0");
    const exported = (await run("export")).out;
    const leased = (prefix) =>
      `{"key":"${prefix}a","value":"0"}\n{"key":"${prefix}docs/x","value":"1","lease":"00000000000000a1"}`;
    const found = [];
    for (const [line, stdin] of [
      [`${sync()} --strip-prefix --exclude */docs`, exported],
      [`${sync(directoryWith({ "app/a": "0", "app/docs/x": "1" }))} --strip-prefix --exclude */docs`],
      [`${sync(directoryWith({ a: "0", "docs/x": "1" }))} --exclude {docs/,tmp/}`],
      [sync(), leased("")],
      [`${sync()} --strip-prefix`, leased("app/")],
    ])
      found.push((await run(`${line} --dry-run`, stdin)).out.replace(/dry run.*: /, ""));
    expect(found).toEqual(Array(5).fill("0 added, 0 changed, 0 deleted, 1 unchanged\n"));
  }),
);

test(
  "--trim removes what an editor adds to a text",
  onStage(async (stage) => {
    const run = shellOf(stage);
    const directory = directoryWith({
      a: "\ufeff db1 \r\n",
      b: "  x:\n  y:\n\n",
      c: Uint8Array.of(0xff, 0x0a),
    });
    await run(`${sync(directory)} --trim`);
    expect((await run("list")).out).toBe('app/a\tdb1\napp/b\t"  x:\\n  y:"\napp/c\t"\\xff\\n"\n');
    await run("import - --trim", '{"d":"1\\n"}');
    expect(await stage.client.get("d")).toBe("1");
  }),
);

test(
  "a file that git ignores is uploaded only on request",
  onStage(async (stage) => {
    const run = shellOf(stage);
    const keys = async () => (await run("list --keys")).out;
    const directory = directoryWith({
      ".gitignore": ".env\nbuilt/\n",
      "own/.env": "SECRET=1",
      "own/a": "1",
      "built/b": "1",
    });
    const own = sync(`${directory}/own`);
    expect((await run(`${own} --dry-run`)).status).toBe(0);
    // A repository that git cannot read.
    writeFileSync(join(directory, ".git"), "");
    expect(await run(own)).toEqual(refusal(2, "cannot tell whether it ignores .env"));
    rmSync(join(directory, ".git"));
    Bun.spawnSync(["git", "init", "-q", directory]);
    for (const dry of ["", " --dry-run"])
      expect(await run(own + dry)).toEqual(refusal(2, "git ignores .env; give --exclude"));
    expect(await keys()).toBe("");
    for (const [line, stored] of [
      [`${own} --exclude .env`, "app/a\n"],
      [`${own} --allow git-ignored`, "app/.env\napp/a\n"],
      [sync(`${directory}/built`), "app/b\n"],
    ]) {
      expect(await run(line)).toMatchObject({ status: 0, err: "" });
      expect(await keys()).toBe(stored);
    }
  }),
);

test(
  "a sync refuses a key with two values, unless --repeated chooses",
  onStage(async (stage) => {
    const run = shellOf(stage);
    expect(await run(sync(), "a=1\na=2")).toEqual(refusal(2, "--repeated"));
    for (const [which, value] of Object.entries({ first: "1", last: "2" })) {
      await run(`${sync()} --repeated ${which}`, "a=1\na=2");
      expect(await stage.client.get("app/a")).toBe(value);
    }
  }),
);
