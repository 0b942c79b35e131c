import { describe, expect, test } from "bun:test";
import { unchanged } from "../../../src/client/kv-error.ts";
import { incomplete } from "../../../src/client/writes/range-deletion.ts";
import { toUtf8 } from "../../../src/lib/bytes.ts";
import { World } from "./world.ts";

/** A cluster with the given keys. Each put raises the revision by 1, beginning with 1. */
async function worldOf(...pairs: [key: string, value: string | Uint8Array][]): Promise<World> {
  const world = new World();
  for (const [key, value] of pairs) await world.client.put(key, value);
  return world;
}

const users = (): Promise<World> => worldOf(["user/a", "1"], ["user/b", "2"], ["user/c", "3"], ["z", "4"]);

describe("list", () => {
  test("prints keys and values in the order of the keys", async () => {
    const world = await worldOf(["b", "2"], ["a", "1"], ["", "empty"]);
    expect(await world.run("list")).toEqual({ status: 0, out: "\tempty\na\t1\nb\t2\n", err: "" });
    expect((await new World().run("list")).out).toBe("");
  });

  test("chooses the range that the flags describe", async () => {
    const world = await users();
    const golden: [args: string[], out: string][] = [
      [["user/"], "user/a\t1\nuser/b\t2\nuser/c\t3\n"],
      [["--prefix", "user/", "--keys"], "user/a\nuser/b\nuser/c\n"],
      [["--start", "user/b", "--end", "z", "--keys"], "user/b\nuser/c\n"],
      [["user/", "--start", "user/b", "--keys"], "user/b\nuser/c\n"],
      [["user/", "--start", "z"], ""],
      [["--start", "a", "--end", "a"], ""],
      [["--reverse", "--limit", "2"], "z\t4\nuser/c\t3\n"],
      [["user/", "--after", "user/a", "--limit", "1"], "user/b\t2\n"],
      [["--after", "user/c", "--reverse", "--keys"], "user/b\nuser/a\n"],
      [["user/", "--after", "", "--count"], "3\n"],
      [["user/", "--after", "z"], ""],
      [["user/", "--after", "a", "--reverse"], ""],
      [["--after", "user/", "--depth", "1"], "z\t4\n"],
      [["--after", "u", "--depth", "1", "--keys"], "user/\nz\n"],
      [["--after", "z", "--depth", "1", "--reverse"], "user/\n"],
      [["--after", "user/", "--depth", "1", "--reverse"], ""],
      [["--count"], "4\n"],
      [["user/", "--count"], "3\n"],
      [["--revision", "1"], "user/a\t1\n"],
      [["--revision", "2", "--count"], "2\n"],
    ];
    for (const [args, out] of golden)
      expect([args, await world.run("list", ...args)]).toEqual([args, { status: 0, out, err: "" }]);
    expect((await world.run("list", "--after", "", "--reverse")).err).toContain("--after is empty");
    expect((await world.run("list", "--hex", "7a")).out).toBe("7a\t34\n");
  });

  test("prints one JSON object in each line", async () => {
    const world = await worldOf(["a", "1"], ["b", Uint8Array.of(0xff)]);
    expect((await world.run("list", "-o", "json")).out).toBe(
      '{"key":"a","value":"1","created":1,"modified":1,"count":1}\n' +
        '{"key":"b","valueBase64":"/w==","created":2,"modified":2,"count":1}\n',
    );
    expect((await world.run("list", "-o", "json", "--keys")).out).toBe('{"key":"a"}\n{"key":"b"}\n');
    expect((await world.run("list", "-o", "json", "--count")).out).toBe('{"count":2}\n');
  });

  test("escapes what would break a line, so that no two values look the same", async () => {
    const world = await worldOf(
      ["a\tb", "x\ny"],
      ["c", Uint8Array.of(0xff, 0x61, 0x22)],
      ["d", "grüße"],
      ["e", '"x"'],
      ["f", 'say "x"'],
    );
    expect((await world.run("list")).out).toBe(
      ['"a\\tb"\t"x\\ny"', 'c\t"\\xffa\\""', "d\tgrüße", 'e\t"\\"x\\""', 'f\tsay "x"', ""].join("\n"),
    );
  });

  test("prints lines that are longer than its buffer whole", async () => {
    const values = [70_000, 1, 300_000, 65_535].map((length) => "x".repeat(length));
    const world = await worldOf(...values.map((value, at): [string, string] => [`${at}`, value]));
    await world.client.put("4", new Uint8Array(100_000));
    const { out } = await world.run("list");
    const lines = [...values, `"${"\\x00".repeat(100_000)}"`].map((value, at) => `${at}\t${value}\n`);
    expect(out === lines.join("")).toBe(true);
  });

  test("stops when the reader has closed the pipe", async () => {
    const world = new World();
    let read = 0;
    world.client.scan = (() => {
      const record = {
        key: toUtf8("key"),
        value: new Uint8Array(1000).fill(0x61),
        created: 1,
        modified: 1,
        count: 1,
      };
      return (async function* () {
        for (; read < 100_000; read++) yield record;
      })();
    }) as never;
    world.isReaderGone = true;
    expect((await world.run("list")).status).toBe(0);
    expect(read).toBeLessThan(1000);
  });

  test("refuses wrong limits, revisions and ranges with status 2", async () => {
    const golden: [args: string[], message: string][] = [
      [["--limit", "0"], '--limit is "0", must be a whole number from 1 to 9007199254740991'],
      [["--limit", "9007199254740992"], '--limit is "9007199254740992", must be a whole number'],
      [["--limit", "-1"], '--limit is "-1", must be a whole number'],
      [["--limit", "1.5"], '--limit is "1.5", must be a whole number'],
      [["--revision", "0"], '--revision is "0", must be a whole number from 1'],
      [["--start", "b", "--end", "a"], '--start is "b", and --end is "a", which is before it'],
      [["a", "--prefix", "b"], "list found two prefixes, an argument and --prefix; give only one"],
      [["--count", "--limit", "5"], "--count prints only a number; leave out --limit"],
      [["a", "b"], 'list takes at most 1 argument, found "a" "b"'],
    ];
    for (const [args, message] of golden) {
      const { status, out, err } = await new World().run("list", ...args);
      expect([args, status, out]).toEqual([args, 2, ""]);
      expect(err).toStartWith(`kvraft: ${message}`);
    }
  });
});

test("a revision that is gone or not there yet ends with status 4", async () => {
  const world = await users();
  world.client.database.oldestRevision = 3;
  for (const command of [["list"], ["get", "z"], ["get", "z", "user/a"], ["history", "z"], ["export"]])
    for (const revision of ["2", "5"]) {
      const { status, out, err } = await world.run(...command, "--revision", revision);
      expect([command, status, out]).toEqual([command, 4, ""]);
      expect(err).toContain(`revision ${revision}`);
    }
});

describe("get", () => {
  test("prints a line for each of several keys, and names the missing ones", async () => {
    const world = await users();
    expect(await world.run("get", "z", "user/a")).toEqual({ status: 0, out: "z\t4\nuser/a\t1\n", err: "" });
    expect(await world.run("get", "z", "no", "a b")).toEqual({
      status: 1,
      out: "z\t4\n",
      err: 'key not found: no\nkey not found: "a b"\n',
    });
    expect((await world.run("get", "z", "user/a", "-o", "json")).out).toBe(
      '{"key":"z","value":"4","created":4,"modified":4,"count":1}\n' +
        '{"key":"user/a","value":"1","created":1,"modified":1,"count":1}\n',
    );
  });

  test("prints the values of a prefix", async () => {
    expect((await (await users()).run("get", "--prefix", "user/")).out).toBe("1\n2\n3\n");
  });

  test("reads at a revision", async () => {
    const world = await worldOf(["a", "old"], ["a", "new"]);
    expect((await world.run("get", "a")).out).toBe("new\n");
    expect((await world.run("get", "--revision", "1", "a")).out).toBe("old\n");
  });

  test("refuses flags that do not fit together", async () => {
    const golden: [args: string[], message: string][] = [
      [["a", "--prefix", "b"], "get found a key and --prefix; give only one of them"],
      [["a", "b", "--raw"], "--raw works with one key, found 2"],
      [["a", "b", "--stale"], "--stale works with one key or with --prefix, found 2 keys"],
      [["a", "--stale", "--revision", "1"], "--stale and --revision cannot be used together for one key"],
    ];
    for (const [args, message] of golden)
      expect(await new World().run("get", ...args)).toMatchObject({
        status: 2,
        out: "",
        err: expect.stringContaining(message),
      });
  });
});

test("history prints the versions of a key, the newest first", async () => {
  const world = await worldOf(["a", "1"], ["b", "x"], ["a", "2"]);
  await world.client.delete("a");
  expect(await world.run("history", "a")).toEqual({
    status: 0,
    out: "4\tdelete\n3\tput\t2\n1\tput\t1\n",
    err: "",
  });
  expect((await world.run("history", "a", "--limit", "1")).out).toBe("4\tdelete\n");
  expect((await world.run("history", "a", "--revision", "2")).out).toBe("1\tput\t1\n");
  expect((await world.run("history", "a", "--limit", "2", "-o", "json")).out).toBe(
    '{"key":"a","type":"delete","revision":4}\n' +
      '{"key":"a","value":"2","created":1,"modified":3,"count":2,"type":"put","revision":3}\n',
  );
  expect(await world.run("history", "no")).toEqual({ status: 1, out: "", err: "key not found\n" });
});

describe("a conditional write", () => {
  test("is made when its condition is true, and otherwise ends with status 1", async () => {
    const world = await worldOf(["a", "1"]);
    const golden: [args: string[], err: string][] = [
      [["put", "--if-absent", "a", "2"], "not stored: the key exists\n"],
      [["put", "--if-revision", "0", "a", "2"], "not stored: the key exists\n"],
      [["put", "--if-revision", "7", "a", "2"], "not stored: the key was not last changed at revision 7\n"],
      [["cas", "a", "2", "3"], "not stored: the key does not have the expected value\n"],
      [["cas", "b", "", "3"], "not stored: the key does not have the expected value\n"],
    ];
    for (const [args, err] of golden) expect(await world.run(...args)).toEqual({ status: 1, out: "", err });
    expect(world.client.database.revision).toBe(1);
    for (const args of [
      ["put", "--if-absent", "b", "1"],
      ["put", "--if-revision", "0", "c", "1"],
      ["put", "--if-revision", "1", "a", "2"],
      ["cas", "a", "2", "@3"],
    ])
      expect(await world.run(...args)).toEqual({ status: 0, out: "OK\n", err: "" });
    expect((await world.run("list")).out).toBe("a\t@3\nb\t1\nc\t1\n");
  });

  test("has one condition", async () => {
    const { status, err } = await new World().run("put", "--if-absent", "--if-revision", "3", "a", "1");
    expect([status, err]).toEqual([2, expect.stringContaining("cannot be used together")]);
  });
});

test("increment prints the sum, and refuses what is no number", async () => {
  const world = await worldOf(["text", "x"], ["max", "9223372036854775807"]);
  expect(await world.run("increment", "n")).toEqual({ status: 0, out: "1\n", err: "" });
  expect((await world.run("increment", "n", "-5")).out).toBe("-4\n");
  expect((await world.run("increment", "n", "+9007199254740993", "-o", "json")).out).toBe(
    '{"key":"n","value":"9007199254740989"}\n',
  );
  expect(await world.run("increment", "text")).toMatchObject({
    status: 1,
    out: "",
    err: expect.stringContaining("the present value is not a decimal number"),
  });
  expect(await world.run("increment", "max")).toMatchObject({
    status: 1,
    out: "",
    err: expect.stringContaining("the sum does not fit into 64 bits"),
  });
  for (const by of ["x", "1.5", "", "9223372036854775808"])
    expect(await world.run("increment", "n", by)).toMatchObject({
      status: 2,
      err: expect.stringContaining(`increment found "${by}" as the number to add`),
    });
});

test("increment says that the value ends with a newline", async () => {
  const world = await worldOf(["n", "5\n"]);
  expect(await world.run("increment", "n")).toMatchObject({
    status: 1,
    err: expect.stringContaining("the value ends with a newline"),
  });
});

test("an empty --end is refused, because it is most often a variable that was not set", async () => {
  const world = await users();
  for (const command of ["list", "export"])
    expect(await world.run(command, "--end", "")).toMatchObject({
      status: 2,
      out: "",
      err: expect.stringContaining("--end is empty"),
    });
});

test("put -o json prints the new revision, also of a conditional write", async () => {
  const world = new World();
  const put = async (...args: string[]) =>
    JSON.parse((await world.run("put", "a", "1", "-o", "json", ...args)).out);
  expect(await put("--if-absent")).toEqual({ ok: true, revision: 1 });
  expect(await put()).toEqual({ ok: true, revision: 2 });
  expect(await put("--if-revision", "2")).toEqual({ ok: true, revision: 3 });
});

describe("delete --prefix", () => {
  test("does not say that nothing was changed, after it has removed some keys", async () => {
    const world = await users();
    const text =
      "5000 keys of the range were deleted, and then the call failed; repeat it to delete the rest";
    const last = unchanged("not-done", "Deadline", "delete the range", "no server answered");
    world.client.deleteRange = () => Promise.reject(incomplete(last, 5000));
    expect(await world.run("delete", "--prefix", "user/", "--yes")).toEqual({
      status: 5,
      out: "",
      err: `kvraft: ${text}: Cannot delete the range: no server answered\n`,
    });
  });

  test("prints how many keys it has removed", async () => {
    const world = await users();
    expect(await world.run("delete", "--prefix", "user/")).toEqual({ status: 0, out: "3\n", err: "" });
    expect(await world.run("delete", "--prefix", "user/")).toEqual({ status: 0, out: "0\n", err: "" });
    expect((await world.run("list")).out).toBe("z\t4\n");
  });

  test("asks at a terminal, and --yes answers", async () => {
    const world = await users();
    world.stdin.isTerminal = true;
    for (const answer of ["", "n", "no", "x"]) {
      world.answers.push(answer);
      expect(await world.run("delete", "--prefix", "user/")).toEqual({
        status: 1,
        out: "",
        err: "Delete 3 keys that begin with user/? [y/N] nothing was deleted\n",
      });
    }
    world.answers.push(" Yes");
    expect((await world.run("delete", "--prefix", "user/a")).out).toBe("1\n");
    expect((await world.run("delete", "--prefix", "user/", "--yes")).out).toBe("2\n");
  });

  test("never deletes all keys because a variable of a script is empty", async () => {
    const world = await users();
    for (const [args, problem] of [
      [["--prefix", ""], "write --all"],
      [["--prefix", "", "--yes"], "write --all"],
      [["--all"], "add --yes"],
      [["--all", "--prefix", "user/", "--yes"], "only one of them"],
      [["--all", "user/a", "--yes"], "only one of them"],
    ]) {
      const { status, err } = await world.run("delete", ...args);
      expect([status, err]).toEqual([2, expect.stringContaining(problem)]);
    }
    expect(world.client.records.size).toBe(4);
    expect((await world.run("delete", "--all", "--yes")).out).toBe("4\n");
  });
});

test("compact prints the oldest revision that can be read", async () => {
  const world = await users();
  expect((await world.run("compact", "2")).out).toBe("2\n");
  expect((await world.run("compact", "-o", "json")).out).toBe('{"oldestRevision":4}\n');
  expect((await world.run("compact", "2")).status).toBe(1);
  expect((await world.run("compact", "0")).status).toBe(2);
  expect((await world.run("compact", "x")).status).toBe(2);
  expect((await world.run("compact", "9")).status).toBe(1);
  for (const [revision, problem] of [
    ["2", "revision 2 is gone"],
    ["9", "there is no revision 9 yet"],
  ] as const)
    expect((await world.run("compact", revision)).err).toBe(
      `kvraft: Cannot compact the history: ${problem}\n`,
    );
});
