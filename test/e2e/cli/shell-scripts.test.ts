import { afterAll, beforeAll, expect, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { KVClient } from "kvraft";
import { binary, cleanEnvironment, kvraft } from "../../support/processes/binary.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp, track } from "../../support/processes/processes.ts";

// Goal: a script does what it says with any text and any answer, or it stops.

let cluster: Cluster;
let client: KVClient;
beforeAll(async () => {
  cluster = await Cluster.start({ nodes: 1 });
  client = cluster.client({ timeoutMs: 20_000 });
});
afterAll(cleanUp);

const run = (args: string[], stdin = "") =>
  kvraft(["-e", cluster.endpoints, ...args], { stdin, cwd: cluster.directory });

function shell(script: string) {
  const env = cleanEnvironment({ KVRAFT_ENDPOINTS: cluster.endpoints, kvraft: binary });
  return track(Bun.spawn(["bash", "-c", script], { env, stdout: "pipe" }));
}

test.each([
  "cas owner bob carol",
  "put --if-absent owner bob",
  "put --if-revision 1 owner bob",
  "txn\nif missing owner\nput owner bob\nend",
  "txn\nif missing owner\nput owner bob\nelse\nget owner\nend",
  "lock job -- false",
  "lease renew 00000000000000ab",
])("a script for repl stops with status 1 after %j, unless it has --keep-going", async (lines) => {
  await client.put("owner", "alice");
  await client.delete("next");
  const script = `${lines}\nput next 1\n`;
  expect(await run(["repl"], script)).toMatchObject({
    code: 1,
    stderr: expect.stringContaining("stopped at line 1"),
  });
  expect(await client.get("next")).toBeUndefined();
  expect([(await run(["repl", "--keep-going"], script)).code, await client.get("next")]).toEqual([0, "1"]);
});

test("a script for repl continues after a missing key, and after an else that writes", async () => {
  const lines = ["get none", "ttl none", "history none", "delete none", "expire none 1h", "persist none"];
  const script = [
    ...lines,
    "user show none",
    "role show none",
    "txn",
    "if exists none",
    "put branch then",
    "else",
    "put branch else",
    "end",
    "get branch",
  ];
  expect(await run(["repl"], script.join("\n"))).toMatchObject({
    code: 0,
    stdout: expect.stringMatching(/else\n$/),
  });
});

test("after --, put refuses a value that could mean a file or stdin, and --value= is always the text", async () => {
  writeFileSync(join(cluster.directory, "notes"), "private");
  for (const value of ["@notes", "-"])
    for (const words of [
      ["--", "text", value],
      ["text", "--", value],
    ])
      expect(await run(["put", ...words], "input")).toMatchObject({
        code: 2,
        stderr: expect.stringContaining("--value="),
      });
  expect(await client.get("text")).toBeUndefined();
  for (const value of ["@notes", "-", "", "--", "--json", "-h", "--help", "-0", "=a"]) {
    expect((await run(["put", `--value=${value}`, "--", "text"], "input")).code).toBe(0);
    expect(await client.get("text")).toBe(value);
  }
  for (const [words, key, value] of [
    [["text", "@notes"], "text", "private"],
    [["text", "-"], "text", "input"],
    [["--", "-"], "-", "input"],
    [["--", "@key", "-x"], "@key", "-x"],
    [["text", "-0"], "text", "-0"],
  ] as const)
    expect([(await run(["put", ...words], "input")).code, await client.get(key)]).toEqual([0, value]);
});

test("list -0 passes any key through xargs, and stops at a zero byte", async () => {
  const keys = ["z/a\tb", "z/c\nd", 'z/"e', "z/f g/h", Buffer.from("z/\xff", "latin1")];
  for (const key of keys) await client.put(key, "1\n");
  expect((await run(["list", "z/", "-0", "--limit", "2"])).stdout).toBe('z/"e\x001\n\0z/a\tb\x001\n\0');
  expect((await run(["list", "z/f", "--null", "--depth", "1"])).stdout).toBe("z/f g/\0\0");
  expect(await shell("$kvraft list z/ --keys -0 | xargs -0 $kvraft delete --").stdout.text()).toBe(
    `${keys.length}\n`,
  );
  await client.put("z/a", "\0");
  await client.put("z/b\0owner", "");
  expect(await run(["list", "z/", "-0"])).toMatchObject({ code: 2, stdout: "" });
  expect(await run(["list", "z/", "-0", "--keys"])).toMatchObject({ code: 2, stdout: "z/a\0" });
  expect((await run(["list", "7a2f61", "-0", "--hex"])).stdout).toBe("7a2f61\x0000\0");
  for (const flag of ["--count", "--json"]) expect((await run(["list", "-0", flag])).code).toBe(2);
});

test("each command of a watch, and of a lock in a script, gets the caller's open files", async () => {
  const from = await client.put("event", "1");
  for (let more = 0; more < 19; more++) await client.put("event", "1");
  const write = `sh -c 'echo written >&9 || echo closed'`;
  const watch = shell(`exec $kvraft watch event --from ${from} --exec ${write} 9>&1`);
  let output = "";
  for await (const chunk of watch.stdout) {
    output += Buffer.from(chunk);
    if (output.match(/^(written|closed)$/gm)?.length === 20) break;
  }
  watch.kill();
  expect(output.match(/^written$/gm)).toHaveLength(20);
  expect(await shell(`$kvraft repl 9>&1 <<<"lock job -- ${write}"`).stdout.text()).toBe("written\n");
});
