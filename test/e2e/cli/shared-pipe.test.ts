import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { binary, cleanEnvironment } from "../../support/processes/binary.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp, temporaryDirectory, track } from "../../support/processes/processes.ts";

// Goal: the other programs of a script find the outputs that they share with kvraft as they were.

let cluster: Cluster;
beforeAll(async () => {
  cluster = await Cluster.start({ nodes: 1 });
  await cluster.client().put("small", "value");
  await cluster.client().put("large", "x".repeat(200_000));
});
afterAll(cleanUp);

async function shell(script: string): Promise<string> {
  const env = cleanEnvironment({ KVRAFT_ENDPOINTS: cluster.endpoints, kvraft: binary });
  return await track(
    Bun.spawn(["sh", "-c", script], { env, cwd: temporaryDirectory(), stdout: "pipe" }),
  ).stdout.text();
}

describe.if(process.platform === "linux")("a pipe", () => {
  const printFlags = "grep flags /proc/self/fdinfo/1";
  const blocking = /^flags:\s+01\n$/;

  test.each(["get small", "get large", "get missing", "list", "status", "snapshot save backup", "nonsense"])(
    "still blocks after kvraft %s",
    async (args) => {
      expect(await shell(`("$kvraft" ${args} 2>&1; echo; ${printFlags}) | tail -1`)).toMatch(blocking);
    },
  );

  test("blocks for the command under a lock", async () => {
    expect(await shell(`"$kvraft" lock door -- ${printFlags} 2>&1 | tail -1`)).toMatch(blocking);
  });

  test("takes the whole log of a server, and still blocks", async () => {
    await using other = new Cluster({ nodes: 1 });
    const user = `"$kvraft" -e ${other.endpoints} --timeout 30s put a 1 > /dev/null`;
    const server = `"$kvraft" server ${other.servers[0].configPath} --exit-with-stdin 2>&1`;
    const lines = (await shell(`(${user}; true) | (${server}; ${printFlags}) | cat`)).split(/(?<=\n)/);
    expect(lines.at(-2)).toContain("stopping: stdin ended");
    expect(lines.at(-1)).toMatch(blocking);
  });

  test("gives a late reader all of a long output, and then that of the next program", async () => {
    const commands = `"$kvraft" get large; "$kvraft" export --prefix large 2> /dev/null; head -c 300000 /dev/zero`;
    const bytes = await shell(`(${commands}) > file; wc -c < file; (${commands}) | (sleep 1; wc -c)`);
    const [inFile, inPipe] = bytes.split("\n").map(Number);
    expect(inFile).toBeGreaterThan(700_000);
    expect(inPipe).toBe(inFile);
  });

  // dd sets the mode, and ends when the pipe is full. `Bun.spawn` would make a pipe of this process blocking again.
  const fillWithoutBlocking = "dd if=/dev/zero oflag=nonblock 2> /dev/null";
  const dropFilling = "tr -d '\\0'";

  test("that is full and does not block gets each value before its newline", async () => {
    const writer = `${fillWithoutBlocking}; touch full; "$kvraft" get small; echo $? > status`;
    const reader = `until [ -e full ]; do sleep 0.05; done; sleep 0.1; ${dropFilling}`;
    for (let round = 0; round < 5; round++)
      expect(await shell(`(${writer}) | (${reader}); cat status`)).toBe("value\n0\n");
  });

  // The two writes of `get` rarely overtake each other, so a program makes many.
  test("that is full and does not block gets many short writes in their order", async () => {
    const lines = Array.from({ length: 200 }, (_, index) => `${index}\n`);
    const program = join(temporaryDirectory(), "write.ts");
    await Bun.write(
      program,
      `import { openOutput } from ${JSON.stringify(import.meta.resolve("../../../src/cli/main/process-output.ts"))};
      const output = openOutput(1, true, console.error);
      for (const line of ${JSON.stringify(lines)}) output.write(line);
      await Bun.write("begun", "");
      await output.written();`,
    );
    const writer = `${fillWithoutBlocking}; "${process.execPath}" ${program}`;
    const reader = `until [ -e begun ]; do sleep 0.05; done; ${dropFilling}`;
    expect(await shell(`(${writer}) | (${reader})`)).toBe(lines.join(""));
  });

  test("whose reader has gone is no error", async () => {
    const late = `(sleep 0.2; "$kvraft" export 2> /dev/null; echo $? > status) | true; cat status`;
    expect(await shell(late)).toBe("0\n");
  });
});

test("output goes to its place in a shared file", async () => {
  const path = join(temporaryDirectory(), "output");
  await shell(`(echo first; "$kvraft" get small; echo third) > ${path}; "$kvraft" get small >> ${path}`);
  expect(readFileSync(path, "utf8")).toBe("first\nvalue\nthird\nvalue\n");
});
