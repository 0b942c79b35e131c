import { afterAll, beforeAll, expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { binary, cleanEnvironment } from "./binary.ts";
import { Cluster } from "./cluster.ts";
import { cleanUp, temporaryFolder } from "./processes.ts";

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
  return await Bun.spawn(["sh", "-c", script], { env, stdout: "pipe" }).stdout.text();
}

for (const args of ["get small", "get large", "get missing", "list", "status", "nonsense"])
  test.skipIf(process.platform !== "linux")(`a pipe still blocks after kvraft ${args}`, async () => {
    const output = await shell(`("$kvraft" ${args} 2>&1; echo; grep flags /proc/self/fdinfo/1) | tail -1`);
    expect(output).toMatch(/^flags:\s+01\n$/);
  });

test("short output goes to its place in a shared file", async () => {
  const path = join(temporaryFolder(), "output");
  await shell(`(echo first; "$kvraft" get small; echo third) > ${path}; "$kvraft" get small >> ${path}`);
  expect(readFileSync(path, "utf8")).toBe("first\nvalue\nthird\nvalue\n");
});
