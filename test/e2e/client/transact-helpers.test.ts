// Each program is a process of its own, because the test runner takes every unhandled rejection for itself.
import { afterAll, expect, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";

afterAll(cleanUp);

const library = join(import.meta.dir, "../../../src/client/kv-client.ts");

/** Nobody awaits the second helper of the first attempt. */
const programWith = (endpoints: string, ending: string): string => `
  import { makeKVClient } from ${JSON.stringify(library)};
  const client = makeKVClient("${endpoints}");
  let [attempts, finished] = [0, 0];
  const result = await client.transact(async (tx) => {
    await tx.get("a");
    if (++attempts === 1) await client.compact(await client.put("b", "1"));
    const [first, second] = ["a", "b"].map(async (key) => await tx.get(key).finally(() => finished++));
    return [await first, await second];
  });
  console.log(JSON.stringify([attempts, finished, result]));
  ${ending}`;

test("the rejected read of a helper does not end the process, but every other rejection does", async () => {
  await using cluster = await Cluster.start({ nodes: 1 });
  const directory = temporaryDirectory();
  const run = async (ending: string) => {
    writeFileSync(join(directory, "app.ts"), programWith(cluster.endpoints, ending));
    const child = Bun.spawn([process.execPath, join(directory, "app.ts")], { stderr: "pipe" });
    return [await child.exited, await child.stdout.text(), await child.stderr.text()];
  };
  const printed = '[2,4,[null,"1"]]\n';
  expect(await run("await client.close();")).toEqual([0, printed, ""]);
  expect(await run('Promise.reject(new Error("own")); await client.close();')).toEqual([
    1,
    printed,
    expect.stringContaining("own"),
  ]);
  expect(await run("client.transact((tx) => Promise.all([tx.count(), client.close()]));")).toEqual([
    1,
    printed,
    expect.stringContaining("Closed"),
  ]);
});
