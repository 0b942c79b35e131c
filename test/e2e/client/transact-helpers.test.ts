// Each program is a process of its own, because the test runner takes every unhandled rejection for itself.
import { afterAll, expect, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";

afterAll(cleanUp);

const library = join(import.meta.dir, "../../../src/client/kv-client.ts");

/** A compaction fails both reads of the first attempt. `reads` is the text of an expression that gives their results. */
const programWith = (endpoints: string, reads: string, ending: string): string => `
  import { makeKVClient } from ${JSON.stringify(library)};
  const listeners = () => process.eventNames().map((name) => [name, process.listenerCount(name)]).join();
  const before = listeners();
  const client = makeKVClient("${endpoints}");
  let [attempts, finished] = [0, 0];
  const result = await client.transact(async (tx) => {
    await tx.get("a");
    if (++attempts === 1) await client.compact(await client.put("b", "1"));
    const helper = async (key) => await tx.get(key).finally(() => finished++);
    return ${reads};
  });
  console.log(JSON.stringify([attempts, finished, result, listeners() === before]));
  ${ending}`;

test("a failed attempt installs no listener, and a helper that nobody awaits is an ordinary unhandled rejection", async () => {
  await using cluster = await Cluster.start({ nodes: 1 });
  const directory = temporaryDirectory();
  const run = async (reads: string, ending = "await client.close();") => {
    writeFileSync(join(directory, "app.ts"), programWith(cluster.endpoints, reads, ending));
    const child = Bun.spawn([process.execPath, join(directory, "app.ts")], { stderr: "pipe" });
    return [await child.exited, await child.stdout.text(), await child.stderr.text()];
  };
  const together = 'Promise.all(["a", "b"].map(helper))';
  const printed = '[2,4,[null,"1"],true]\n';
  expect(await run(together)).toEqual([0, printed, ""]);
  const inTurn = (read: string) =>
    `(async (first, second) => [await first, await second])(${read}("a"), ${read}("b"))`;
  expect(await run(inTurn("tx.get"))).toEqual([0, '[2,0,[null,"1"],true]\n', ""]);
  expect(await run(inTurn("helper"))).toEqual([
    1,
    expect.any(String),
    expect.stringContaining("ErrCompacted"),
  ]);
  expect(await run(together, 'Promise.reject(new Error("own")); await client.close();')).toEqual([
    1,
    printed,
    expect.stringContaining("own"),
  ]);
  expect(await run(together, "client.transact((tx) => Promise.all([tx.count(), client.close()]));")).toEqual([
    1,
    printed,
    expect.stringContaining("Closed"),
  ]);
});
