// Goal: a mistake of a caller or an operator never loses data silently.
import { expect, test } from "bun:test";
import { replaceFile } from "../../../../src/env/disk/replace-file.ts";
import { LevelDB, WriteBatch } from "../../../../src/leveldb/embedded/embedded-level-db.ts";
import { toUtf8 } from "../../../../src/lib/bytes.ts";
import { contentOf } from "../directory-content.ts";
import { failureOf } from "../text-store.ts";
import { directory, entriesOf, Machine } from "./machine.ts";

test("destroy, repair and open leave the MANIFEST of another program alone", () => {
  const { env } = new Machine();
  env.disk.createFolder(directory);
  replaceFile(env.disk, directory, "MANIFEST", toUtf8("lib/Example.pm\n"));
  for (const use of [LevelDB.destroy, LevelDB.repair, LevelDB.open])
    expect(failureOf(() => use(directory, { env })).code).toBe("FORMAT");
  expect(env.disk.list(directory)).toEqual(["MANIFEST"]);
});

test("an open that refuses an old copy of MANIFEST does not remove the newer files first", () => {
  const machine = new Machine();
  const { env } = machine;
  const database = machine.open();
  const old = env.disk.read(`${directory}/MANIFEST`)!;
  database.put("flushed", "1");
  database.compactRange();
  database.put("logged", "2");
  database.close();
  replaceFile(env.disk, directory, "MANIFEST", old);
  const before = contentOf(env.disk, directory);
  expect(failureOf(() => machine.open()).code).toBe("CORRUPTION");
  expect(contentOf(env.disk, directory)).toEqual(before);
  env.disk.remove(`${directory}/MANIFEST`);
  LevelDB.repair(directory, { env });
  expect(entriesOf(machine.open())).toHaveLength(2);
});

test("unsynced writes behind a gap in the log are dropped with a message, and never with paranoid checks", async () => {
  const machine = new Machine();
  const database = machine.open();
  for (const key of "abcd") database.put(key, "v");
  machine.crash("kill");
  machine.env.disk.open(machine.logPaths[0]!, "write").write(50, toUtf8("damage"));
  expect(failureOf(() => machine.open({ paranoidChecks: true })).code).toBe("CORRUPTION");
  const line = Promise.withResolvers<string>();
  expect(entriesOf(machine.open({ infoLog: line.resolve }))).toEqual([["a", "v"]]);
  expect(await machine.wait(line.promise)).toContain("writes 2 to 4");
});

test("infoLog never runs inside a call of the database, so it may throw or use the database", async () => {
  const machine = new Machine();
  const called = Promise.withResolvers<boolean>();
  let isInside = true;
  const database = machine.open({ infoLog: () => called.resolve(isInside) });
  database.put("k", "v");
  database.compactRange();
  isInside = false;
  expect(await machine.wait(called.promise)).toBe(false);
});

test("an option that would be ignored at the cost of safety is refused", () => {
  const machine = new Machine();
  const wrong = {
    errorIfExists: "yes",
    paranoidChecks: 1,
    infoLog: "LOG",
    sync: true,
    readOnly: true,
    maxFileSize: 2,
  };
  for (const [name, value] of Object.entries(wrong))
    expect(failureOf(() => machine.open({ [name]: value })).message).toContain(`the option ${name}`);
  const database = machine.open();
  expect(() => database.put("k", "v", true as never)).toThrow("pass { sync: true }");
  expect(() => database.get("k", database.getSnapshot() as never)).toThrow("pass { snapshot }");
});

test("null is an open end of compactRange and stands for no snapshot, as in LevelDB", () => {
  const database = new Machine().open();
  database.put("k", "v");
  database.compactRange(null, null);
  expect([database.getProperty("kvraft.runs"), database.getText("k", { snapshot: null })]).toEqual([
    "1",
    "v",
  ]);
});

test("a put or a deletion that throws leaves no part of itself in the batch", () => {
  const moved = new Uint8Array(9);
  structuredClone(moved, { transfer: [moved.buffer] });
  const batch = new WriteBatch();
  expect(() => batch.put("k", moved)).toThrow();
  expect(() => batch.delete(moved)).toThrow();
  expect(batch.approximateSize).toBe(0);
});
