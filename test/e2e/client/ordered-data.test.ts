import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { binary, cleanEnvironment } from "../../support/processes/binary.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp, track } from "../../support/processes/processes.ts";

// The commands for ranges, counters and transactions, on a real server. test/unit/cli has the tests of their details.

const keyCount = 25_000;
const nameOf = (at: number): string => `many/${String(at).padStart(6, "0")}`;

let cluster: Cluster;
beforeAll(async () => {
  cluster = await Cluster.start({ nodes: 1 });
  const lines = Array.from(
    { length: keyCount },
    (_, at) => `{"key":"${nameOf(at)}","value":"value ${at}"}\n`,
  );
  writeFileSync(join(cluster.directory, "many.jsonl"), lines.join(""));
  expect(await cluster.cli(["import", "many.jsonl"])).toMatchObject({
    stdout: `imported ${keyCount} keys\n`,
    stderr: "",
    code: 0,
  });
});
afterAll(async () => {
  await cluster?.[Symbol.asyncDispose]();
  await cleanUp();
});

/** Runs a line of shell in which `kvraft` is the binary, with the cluster as its default. */
async function shell(line: string): Promise<{ stdout: string; stderr: string; code: number }> {
  const child = track(
    Bun.spawn(["bash", "-c", `set -o pipefail; kvraft() { "${binary}" "$@"; }\n${line}`], {
      stdin: "ignore",
      stdout: "pipe",
      stderr: "pipe",
      cwd: cluster.directory,
      env: cleanEnvironment({ KVRAFT_ENDPOINTS: cluster.endpoints }),
    }),
  );
  const [stdout, stderr] = await Promise.all([child.stdout.text(), child.stderr.text()]);
  return { stdout, stderr, code: await child.exited };
}

describe("list", () => {
  test("prints all keys of a range in order, over many pages", async () => {
    const { stdout, stderr, code } = await cluster.cli(["list", "many/"]);
    expect([stderr, code]).toEqual(["", 0]);
    const lines = Array.from({ length: keyCount }, (_, at) => `${nameOf(at)}\tvalue ${at}\n`);
    expect(stdout === lines.join("")).toBe(true);
    const reverse = await cluster.cli(["list", "many/", "--keys", "--reverse", "--limit", "10001"]);
    const names = lines.map((_, at) => `${nameOf(at)}\n`).toReversed();
    expect(reverse.stdout === names.slice(0, 10_001).join("")).toBe(true);
    expect((await cluster.cli(["list", "--count", "many/01"])).stdout).toBe("10000\n");
  });

  test("ends at once without an error when its reader has enough", async () => {
    expect(await shell("kvraft list many/ | head -n 1")).toEqual({
      stdout: `${nameOf(0)}\tvalue 0\n`,
      stderr: "",
      code: 0,
    });
    const full = await shell("kvraft list many/ > /dev/full");
    expect([full.code, full.stderr]).toEqual([5, expect.stringContaining("Cannot write to stdout")]);
  });
});

test("an export is imported again as it was, also through pipes", async () => {
  await shell('head -c 100000 /dev/urandom > v; kvraft put "$(printf "bin\\377\\n")x" @v');
  const { stdout, stderr, code } = await shell(
    "kvraft list | cksum && kvraft export all.jsonl && kvraft delete --all --yes && kvraft list --count && " +
      "gzip < all.jsonl | gzip -d | kvraft import - && kvraft list | cksum",
  );
  expect([stderr, code]).toEqual(["", 0]);
  const lines = stdout.trimEnd().split("\n");
  const keys = keyCount + 1;
  expect(lines.slice(1, -1)).toEqual([`exported ${keys} keys`, `${keys}`, "0", `imported ${keys} keys`]);
  expect(lines.at(-1)).toBe(lines[0]!);
  expect(readFileSync(join(cluster.directory, "all.jsonl"), "utf8").split("\n")).toHaveLength(keys + 1);
});

test("counters, conditional writes and transactions change what they say, or nothing", async () => {
  const run = async (...args: string[]) => {
    const { stdout, stderr, code } = await cluster.cli(args);
    return [code, stdout || stderr];
  };
  expect(await run("increment", "n", "-7")).toEqual([0, "-7\n"]);
  expect(await run("put", "--if-absent", "n", "1")).toEqual([1, "not stored: the key exists\n"]);
  expect(await run("cas", "n", "-7", "8")).toEqual([0, "OK\n"]);
  expect(await run("cas", "n", "-7", "9")).toEqual([1, expect.stringContaining("not stored")]);
  expect(await run("put", "--if-revision", "1", "n", "9")).toEqual([
    1,
    expect.stringContaining("not stored"),
  ]);
  const { modified } = JSON.parse((await cluster.cli(["get", "n", "-o", "json"])).stdout);
  expect(await run("put", "--if-revision", `${modified}`, "n", "9")).toEqual([0, "OK\n"]);
  expect(await run("get", "n", nameOf(3), "no")).toEqual([1, `n\t9\n${nameOf(3)}\tvalue 3\n`]);
  const text = "if value n = 9\nthen\nincrement n\nput done yes\nelse\nget n\n";
  expect(await cluster.cli(["txn"], { stdin: text })).toMatchObject({ stdout: "10\nOK\n", code: 0 });
  expect(await cluster.cli(["txn"], { stdin: text })).toMatchObject({ stdout: "n\t10\n", code: 1 });
});

test("old values can be read until they are compacted", async () => {
  for (const value of ["1", "2"]) await cluster.cli(["put", "old", value]);
  await cluster.cli(["delete", "old"]);
  await cluster.cli(["put", "old", "3"]);
  const history = await cluster.cli(["history", "old"]);
  const rows = history.stdout
    .trimEnd()
    .split("\n")
    .map((line) => line.split("\t"));
  expect(rows.map(([, ...row]) => row)).toEqual([["put", "3"], ["delete"], ["put", "2"], ["put", "1"]]);
  const [newest, deleted, second, first] = rows.map(([revision]) => revision!);
  expect(await cluster.cli(["get", "old", "--revision", second!])).toMatchObject({ stdout: "2\n" });
  expect(await cluster.cli(["get", "old", "--revision", deleted!])).toMatchObject({ stdout: "", code: 1 });
  expect(await cluster.cli(["list", "old", "--revision", first!])).toMatchObject({ stdout: "old\t1\n" });
  expect(await cluster.cli(["compact", second!])).toMatchObject({ stdout: `${second}\n`, code: 0 });
  expect(await cluster.cli(["get", "old", "--revision", second!])).toMatchObject({ stdout: "2\n" });
  expect(await cluster.cli(["get", "old", "--revision", first!])).toMatchObject({
    stdout: "",
    code: 4,
    stderr: expect.stringContaining(
      `Revision ${first} is not kept any more; the oldest one that can be read is ${second}`,
    ),
  });
  expect(await cluster.cli(["compact", first!])).toMatchObject({ stdout: "", code: 1 });
  expect(await cluster.cli(["compact"])).toMatchObject({ stdout: `${newest}\n`, code: 0 });
  expect(await cluster.cli(["history", "old"])).toMatchObject({ stdout: `${newest}\tput\t3\n` });
});

describe("bad input", () => {
  const txn = (stdin: string) => cluster.cli(["txn"], { stdin });

  test("that the servers refuse ends with status 4, and what fails when it is applied with status 1", async () => {
    await cluster.cli(["put", "text", "x"]);
    await cluster.cli(["put", "max", "9223372036854775807"]);
    for (const [args, code, message] of [
      [["list", "--revision", "9007199254740991"], 4, "does not exist yet"],
      [["get", "text", "--revision", "9007199254740991"], 4, "does not exist yet"],
      [["increment", "text"], 1, "not a decimal number"],
      [["increment", "max"], 1, "does not fit into 64 bits"],
    ] as const)
      expect(await cluster.cli([...args])).toMatchObject({
        stdout: "",
        code,
        stderr: expect.stringContaining(message),
      });
  });

  test("a transaction that is too large changes nothing, but delete --prefix has no limit", async () => {
    const tooMany = await txn("put done no\ndelete --prefix many/\n");
    expect([tooMany.code, tooMany.stdout]).toEqual([1, ""]);
    expect(tooMany.stderr).toContain("nothing was changed: it visits more than 10000 keys");
    for (const key of ["big1", "big2", "big3"])
      await cluster.cli(["put", key], { stdin: new Uint8Array(6 * 1024 * 1024) });
    const tooLarge = await txn("increment n\nget big1\nget big2\nget big3\n");
    expect([tooLarge.code, tooLarge.stdout]).toEqual([1, ""]);
    expect(tooLarge.stderr).toContain("returns more than 16 MiB");
    expect(await cluster.cli(["get", "done", "n"])).toMatchObject({ stdout: "done\tyes\nn\t10\n" });
    expect(await cluster.cli(["delete", "--prefix", "many/"])).toMatchObject({
      stdout: `${keyCount}\n`,
      code: 0,
    });
    expect(await cluster.cli(["list", "--count", "many/"])).toMatchObject({ stdout: "0\n" });
  });

  test("a mistake in line 7 of a transaction is named, and nothing is sent", async () => {
    const { stdout, stderr, code } = await txn("put done no\n\n\n\n\n\npt a 1\n");
    expect([stdout, code]).toEqual(["", 2]);
    expect(stderr).toBe(
      'kvraft: Cannot read the transaction: line 7: Unknown command "pt"; did you mean "put"?\n',
    );
    expect(await cluster.cli(["get", "done"])).toMatchObject({ stdout: "yes\n" });
  });
});
