import { expect, test } from "bun:test";
import { ImportJob } from "../../../src/cli/import/import-job.ts";
import { jsonLines } from "../../../src/cli/import/json-reader.ts";
import { Reading } from "../../../src/cli/import/reading.ts";
import { chunksOf } from "../../../src/cli/input.ts";
import { toUtf8 } from "../../../src/lib/bytes.ts";
import { World } from "../../support/simulated/world.ts";

test("the last line of a key wins, also when an earlier batch is too large and is repeated line by line", async () => {
  const world = new World(1, 1, { keyBytes: 100, valueBytes: 1000 });
  world.start();
  const client = world.client();
  const lineOf = (key: string, value: string) => `${JSON.stringify({ key, value })}\n`;
  const filler = Array.from({ length: 499 }, (_, at) => lineOf(`filler ${at}`, "x".repeat(900)));
  const text = [lineOf("twice", "old"), ...filler, lineOf("twice", "new")].join("");
  const entries = jsonLines(chunksOf(toUtf8(text)), new Reading({ from: 1 }));
  await world.wait(new ImportJob(client, 5000, 1).run(entries, () => {}));
  expect(await world.wait(Promise.all([client.get("twice"), client.count({})]))).toEqual(["new", 500]);
  await world.stop();
});
