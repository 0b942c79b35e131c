import { afterAll, expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { binary, cleanEnvironment } from "../../support/processes/binary.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { freePorts } from "../../support/processes/ports.ts";
import { cleanUp, temporaryDirectory, track } from "../../support/processes/processes.ts";

// Goal: an input over a limit is refused in a few words and with little memory, and the largest legal one passes.

afterAll(cleanUp);

const mebibyte = 1024 * 1024;
const memoryBytesMax = 400 * mebibyte;
/**
 * By default, the runtime collects and compiles beside the program, and returns freed memory after a delay. The peak would
 * then depend on which thread gets a processor.
 */
const steadyRuntime = {
  MIMALLOC_PURGE_DELAY: "0",
  BUN_JSC_useConcurrentGC: "0",
  BUN_JSC_useConcurrentJIT: "0",
};
const path = join(temporaryDirectory(), "input");
const nobody = `127.0.0.1:${freePorts(1)[0]}`;

/** Writes `head`, then `unit` for about `mebibytes`, then `tail`. Runs the binary with that as stdin and as FILE. */
async function run(
  words: string,
  [head, unit, tail = ""]: readonly string[],
  mebibytes: number,
  endpoints = nobody,
) {
  const count = Math.floor((mebibytes * mebibyte) / unit!.length);
  await Bun.write(path, Buffer.from(head + unit!.repeat(count) + tail, "latin1"));
  const child = track(
    Bun.spawn([binary, ...words.replace("FILE", path).split(" ")], {
      stdin: Bun.file(path),
      stdout: "ignore",
      stderr: "pipe",
      env: cleanEnvironment({ ...steadyRuntime, KVRAFT_ENDPOINTS: endpoints }),
    }),
  );
  // The peak that `wait` reports would include the memory of this process, from before the `exec`.
  let peakBytes = 0;
  const cap = setInterval(() => {
    try {
      const status = readFileSync(`/proc/${child.pid}/status`, "utf8");
      peakBytes = Math.max(peakBytes, 1024 * Number(/^VmHWM:\s*(\d+)/m.exec(status)?.[1] ?? 0));
    } catch {
      // The process has ended.
    }
    if (peakBytes > memoryBytesMax) child.kill("SIGKILL");
  }, 5);
  const [stderr, code] = await Promise.all([child.stderr.text(), child.exited]);
  clearInterval(cap);
  expect(peakBytes).toBeLessThan(memoryBytesMax);
  expect(stderr.length).toBeLessThan(50_000);
  return { stderr, code };
}

const check = "server FILE --check-config";

test.each([
  ["a value in a text", "txn", ["put a ", "x"], 100, 4, "transaction is too large"],
  [
    "many values in a text",
    "txn FILE",
    ["", `put a ${"x".repeat(9000)}\n`],
    100,
    4,
    "transaction is too large",
  ],
  ["many words", "txn", ["put ", "a "], 100, 2, "more than 100000 words"],
  ["many flags in one word", "txn", ["put -", "a"], 10, 2, "Unknown flag -a"],
  ["a long unknown word", "txn", ["", "a"], 10, 2, "Unknown command"],
  [
    "a value in JSON",
    "txn",
    ['{"then":[{"type":"put","key":"a","value":"', "x", '"}]}'],
    100,
    4,
    "too large",
  ],
  ["many values in JSON", "txn", ['{"then":[', "[],", "1]}"], 40, 2, "values in the JSON"],
  ["blanks in JSON", "txn", ["{", " ", "x}"], 100, 2, "not valid JSON"],
  ["escapes in JSON", "txn", ['{"a":"', "\\n", '"}'], 40, 2, 'unknown field "a"'],
  ["escapes in a broken string", "txn", ['{"a":"', "\\n", '\\x"}'], 40, 2, "not valid JSON"],
  [
    "many short strings of escapes",
    "txn",
    ['{"a":[', `"${"\\n".repeat(31)}",`, "1]}"],
    24,
    2,
    'unknown field "a"',
  ],
  ["a mistake after many values", "txn", ['{"a":[', "[],", "1]}"], 1.1, 2, 'unknown field "a"'],
  ["a wrong byte after many lines", "txn", ["{", "\n", "\xff\n}"], 50, 2, "line 52428801: found bytes"],
  ["a value", "put a", ["", "x"], 100, 4, "value is too large"],
  ["digits with blanks", "put 61 @FILE --hex", ["", "61 "], 100, 4, "value is too large"],
  ["a record", "import FILE", ['{"key":"a","value":"', "x", '"}'], 100, 4, "line 1: The record is too large"],
  ["an open quote in .env", "import FILE", ['A="', "NAME=some value\n"], 140, 2, "is not closed"],
  [
    "an endless property",
    "import - --format properties",
    ["a=", `${"x".repeat(60)}\\\n`],
    100,
    4,
    "too large",
  ],
  ["a YAML value of many lines", "import -", ["a: |\n", "  some text\n"], 70, 2, "too large"],
  ["a deep record", "import -", ["", "["], 40, 2, "values in the JSON"],
  ["a line of a script", "repl", ["put a ", "x"], 100, 4, "line is too large"],
  ["a transaction of a script", "repl", ["txn\n", "put a b\n"], 100, 2, "more than 20000 conditions"],
  ["a password", "user add a", ["", "x"], 100, 2, "longer than 1026 bytes"],
  ["a deep configuration", check, ["a: ", "["], 0.9, 2, "more than 10000 words"],
  ["a configuration of mistakes", check, ["a: [", ",", "]"], 0.9, 2, "more than 10000 words"],
  [
    "a client's configuration of escapes",
    "get a -c FILE",
    ['a: "', "\\q", '"'],
    0.9,
    2,
    "more than 10000 words",
  ],
  ["a short configuration of mistakes", check, ["a: [", ",\n ", "]"], 0.005, 2, "more problems)"],
])("a huge input is refused under a memory cap: %s", async (_, words, input, mebibytes, code, text) => {
  expect(await run(words, input, mebibytes)).toEqual({ code, stderr: expect.stringContaining(text) });
});

test("the largest value passes in every form under the memory cap", async () => {
  await using cluster = await Cluster.start({ nodes: 1 });
  const client = cluster.client({ timeoutMs: 60_000 });
  const value = Buffer.alloc(8 * mebibyte, 0xff);
  for (const [words, input, mebibytes] of [
    ["txn", ["put a ", "\xff"], 8],
    ["repl", ['put a "', "\\xff", '"'], 32],
    ["txn --hex", ["put 61 ", "ff"], 16],
    ["txn", ['{"then":[{"type":"put","key":"a","valueHex":"', "ff", '"}]}'], 16],
    ["import -", ['{"key":"a","valueHex":"', "ff", '"}'], 16],
  ] as const) {
    expect(await run(`${words} --timeout 1m`, input, mebibytes, cluster.endpoints)).toEqual({
      code: 0,
      stderr: "",
    });
    expect(value.equals((await client.getBytes("a"))!)).toBe(true);
    await client.delete("a");
  }
});
