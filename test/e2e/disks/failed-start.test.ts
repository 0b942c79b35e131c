import { afterAll, expect, test } from "bun:test";
import { readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp } from "../../support/processes/processes.ts";

afterAll(cleanUp);

test("the error of a failed start is the last line, also after warnings that exceed the rate limit", async () => {
  await using cluster = await Cluster.start({ nodes: 1 });
  await cluster.client().put("key", "value");
  await cluster.kill9(0);
  const data = cluster.dataDir(0);
  // The store opens first, and warns of each unfinished file. Then the damaged log ends the start.
  for (let number = 900; number < 930; number++) writeFileSync(join(data, "store", `000${number}.run`), "");
  for (const name of readdirSync(join(data, "log")))
    if (name.endsWith(".log")) writeFileSync(join(data, "log", name), "damaged", { flag: "r+" });
  cluster.restart(0);
  expect(await cluster.servers[0]!.ended()).not.toBe(0);
  const [summary, last] = cluster.logOf(0).trimEnd().split("\n").slice(-2);
  expect(last).toMatch(/ error .*\.log/);
  expect(summary).toMatch(/a crash has left .*\(and \d+ more\)/);
});
