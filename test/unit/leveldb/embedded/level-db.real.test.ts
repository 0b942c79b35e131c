import { afterAll, expect, test } from "bun:test";
import { readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { ClassicLevel } from "classic-level";
import { LevelDB, WriteBatch } from "../../../../src/leveldb/embedded/embedded-level-db.ts";
import { KvraftLevel } from "../../../../src/leveldb/embedded/kvraft-level.ts";
import { cleanUp, temporaryDirectory } from "../../../support/processes/processes.ts";
import { failureOf } from "../text-store.ts";
import { entriesOf, Machine } from "./machine.ts";

afterAll(cleanUp);

const create = { createIfMissing: true };
const codeOf = (run: () => unknown) => failureOf(run).code;
const rejectionOf = (promise: Promise<unknown>) =>
  promise.then(
    () => undefined,
    (error) => error,
  );

test("open and destroy respect the lock, and destroy keeps other files", () => {
  const directory = temporaryDirectory();
  expect(codeOf(() => LevelDB.open(directory))).toBe("NOT_FOUND");
  const database = LevelDB.open(directory, create);
  database.put("k", "v");
  const names = readdirSync(directory);
  expect([codeOf(() => LevelDB.open(directory)), codeOf(() => LevelDB.destroy(directory))]).toEqual([
    "LOCKED",
    "LOCKED",
  ]);
  expect(readdirSync(directory)).toEqual(names);
  database.close();
  expect(codeOf(() => LevelDB.open(directory, { errorIfExists: true }))).toBe("EXISTS");
  writeFileSync(`${directory}/other.wal`, "");
  LevelDB.destroy(directory);
  expect(readdirSync(directory)).toEqual(["other.wal"]);
});

test("a directory of Google's LevelDB stays as it is", async () => {
  const directory = temporaryDirectory();
  const classic = new ClassicLevel(directory);
  await classic.put("k", "v");
  await classic.close();
  const names = readdirSync(directory);
  expect([codeOf(() => LevelDB.open(directory, create)), codeOf(() => LevelDB.destroy(directory))]).toEqual([
    "FORMAT",
    "FORMAT",
  ]);
  expect(readdirSync(directory)).toEqual(names);
});

test.each([
  "writeBufferSize",
  "cacheSize",
  "blockSize",
  "maxFileSize",
  "maxOpenFiles",
  "filterBitsPerKey",
  "compression",
  "comparator",
])("a wrong %s is refused by its name, and nothing is created", (name) => {
  const machine = new Machine();
  const { code, message } = failureOf(() => machine.open({ [name]: -1 }));
  expect([code, machine.disk.files().size]).toEqual(["INVALID_ARGUMENT", 0]);
  expect(message).toContain(name);
});

test("a caller may change the bytes that it has passed or got", () => {
  using database = new Machine().open();
  const bytes = Buffer.from("k");
  database.put(bytes, bytes);
  bytes.fill(0);
  for (const _ of ["in memory", "in a cached block"]) {
    database.get("k")!.fill(0);
    using iterator = database.newIterator();
    iterator.seekToLast();
    iterator.key().fill(0);
    iterator.value().fill(0);
    expect([database.getText("k"), iterator.keyText(), iterator.valueText()]).toEqual(["k", "k", "k"]);
    database.compactRange();
  }
});

test("mistakes of the caller are errors with a code, and change nothing", () => {
  const database = new Machine().open();
  const released = database.getSnapshot();
  database.releaseSnapshot(released);
  const mistakes = [
    () => database.get(1 as never),
    () => database.put("k", undefined as never),
    () => database.write([] as never),
    () => database.put("k", new Uint8Array(128 * 1024 * 1024)),
    () => database.get("k", { snapshot: released }),
    () => database.newIterator({ snapshot: new Machine().open().getSnapshot() }),
    () => database.newIterator().key(),
    () => database.newIterator().next(),
    () => LevelDB.destroy(""),
  ];
  for (const mistake of mistakes) expect(codeOf(mistake), `${mistake}`).toBe("INVALID_ARGUMENT");
  database.put("a", "1");
  expect(entriesOf(database)).toEqual([["a", "1"]]);
  database.close();
  for (const call of [
    () => database.get("a"),
    () => database.write(new WriteBatch()),
    () => database.compactRange(),
  ])
    expect(codeOf(call)).toBe("CLOSED");
});

test("a large key and a large value survive the log and a flush", () => {
  const machine = new Machine();
  const [key, value] = ["k".repeat(200_000), "ü".repeat(3_000_000)];
  machine.open().put(key, value);
  machine.crash("kill");
  expect(machine.open().getText(key) === value).toBe(true);
});

async function filledLevel(): Promise<KvraftLevel> {
  const level = new KvraftLevel(temporaryDirectory());
  await level.batch(
    Array.from({ length: 5000 }, (_, at) => ({
      type: "put",
      key: `key number ${at}`,
      value: `value ${at}.`,
    })),
  );
  await level.compactRange("a", "z");
  return level;
}

test("KvraftLevel supports what its page says, and reports the lock as classic-level does", async () => {
  await using level = new KvraftLevel(temporaryDirectory());
  const flags =
    "permanence seek implicitSnapshots explicitSnapshots has getSync createIfMissing errorIfExists deferredOpen streams";
  expect(level.supports).toMatchObject({
    ...Object.fromEntries(flags.split(" ").map((flag) => [flag, true])),
    signals: { iterators: true },
    encodings: { buffer: true, utf8: true, view: true, json: true },
  });
  await level.open();
  expect((await rejectionOf(new KvraftLevel(level.location).open())).cause.code).toBe("LEVEL_LOCKED");
});

test("close waits for clear, and compactRange then frees the space", async () => {
  await using level = await filledLevel();
  expect(await level.approximateSize("a", "z")).toBeGreaterThan(100_000);
  await Promise.all([level.clear(), level.close()]);
  await level.open();
  expect(await level.keys().all()).toEqual([]);
  await level.compactRange("a", "z");
  expect(await level.approximateSize("a", "z")).toBe(0);
});

test("a corrupt file is LEVEL_CORRUPTION for a get and for each further read of an iterator", async () => {
  await using level = await filledLevel();
  await level.close();
  const path = `${level.location}/${readdirSync(level.location).find((name) => name.endsWith(".run"))}`;
  writeFileSync(path, readFileSync(path, "latin1").replace("value 3000.", "VALUE 3000."), "latin1");
  await level.open();
  const iterator = level.iterator();
  for (const read of [
    () => level.get("key number 3000"),
    () => iterator.nextv(5000),
    () => iterator.next(),
  ]) {
    const { code, message } = await rejectionOf(read());
    expect(`${code} ${message}`).toMatch(/^LEVEL_CORRUPTION .*\.run.*repair/);
  }
});

test("a loop of awaited calls lets the event loop turn", async () => {
  await using level = await filledLevel();
  const iterator = level.iterator();
  for (const call of [() => level.put("k", "v"), () => level.get("k"), () => iterator.next()]) {
    let hasTurned = false;
    setImmediate(() => {
      hasTurned = true;
    });
    for (let count = 0; count < 2000; count++) await call();
    expect(hasTurned, `${call}`).toBe(true);
  }
});

test("destroy, repair and open keep a file of another program whose name looks like a run", () => {
  for (const content of ["", "#!/bin/sh\n".repeat(1000)])
    for (const state of ["no database", "whole", "no MANIFEST", "foreign MANIFEST"]) {
      const directory = temporaryDirectory();
      const hasDatabase = state === "whole" || state === "no MANIFEST";
      if (hasDatabase) {
        using database = LevelDB.open(directory, create);
        database.put("k", "v");
        database.compactRange();
      }
      writeFileSync(`${directory}/20260101.run`, content);
      if (state === "whole") LevelDB.open(directory).close();
      if (state === "no MANIFEST") rmSync(`${directory}/MANIFEST`);
      if (state === "no database") expect(codeOf(() => LevelDB.repair(directory))).toBe("NOT_FOUND");
      if (state === "foreign MANIFEST") {
        writeFileSync(`${directory}/MANIFEST`, "lib/Example.pm\n");
        expect(codeOf(() => LevelDB.destroy(directory))).toBe("FORMAT");
        rmSync(`${directory}/MANIFEST`);
      }
      LevelDB.destroy(directory);
      expect(readdirSync(directory), state).toEqual(["20260101.run"]);
    }
});

test("clear is ordered with the writes before and after it, although none is awaited", async () => {
  const directory = temporaryDirectory();
  const database = new KvraftLevel(directory);
  const keys = Array.from({ length: 30_000 }, (_, at) => `key${String(at).padStart(20, "0")}`);
  await database.batch(keys.map((key) => ({ type: "put", key, value: "old" })));
  const last = keys.at(-1)!;
  await Promise.all([
    database.put("before", "1", { sync: true }),
    database.clear(),
    database.put(last, "new"),
    database.put("x1", "1", { sync: true }),
    database.clear({ gte: "x" }),
    database.put("x2", "1"),
    database.put("x2", "2"),
    database.close(),
  ]);
  await database.open();
  expect(await database.iterator().all()).toEqual([
    [last, "new"],
    ["x2", "2"],
  ]);
  await database.close();
});
