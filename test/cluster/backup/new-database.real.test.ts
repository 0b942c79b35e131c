// Goal: a database that is empty by accident is noticed, and its backups are not mistaken for the real ones.
import { afterAll, expect, test } from "bun:test";
import { cleanUp } from "../../support/state/directories.ts";
import { Site } from "./site.ts";

afterAll(cleanUp);

const warning = "has backups of another cluster";

test("a new database warns of another cluster's backups, and the choice among them counts keys", async () => {
  const old = new Site(1, {}, {}, { count: 1 });
  const { store } = old;
  for (const key of ["a", "b"]) await old.put(key);
  await old.settle();
  const [saved, name] = [await store.restore(), old.status.last];
  old.destroy();
  await store.run(1000);

  const restored = await old.restoredFrom(2, saved);
  await restored.settle();
  await restored.put("c");
  await restored.settle();
  const newest = restored.status.last;
  restored.destroy();
  await store.run(1000);

  const empty = new Site(3, {}, {}, { count: 1, store });
  await empty.settle();
  await empty.restart();
  await empty.settle();
  expect([old, restored, empty].map((site) => site.count(warning))).toEqual([0, 0, 1]);
  expect(empty.lines.find((line) => line.includes(warning))).toContain(newest);

  const question = await store.restore().catch(({ message }) => message);
  const lineOf = (file) => question.split("\n").find((line) => line.includes(file));
  expect(lineOf(name)).toMatch(/, \d keys?\b/);
  expect(lineOf(newest)).toMatch(/, 2 keys and then \d+ writes?, /);
  expect(lineOf(empty.status.last)).toContain(", 0 keys, saved by");
});
