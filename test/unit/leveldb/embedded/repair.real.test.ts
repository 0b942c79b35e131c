import { afterAll, expect, test } from "bun:test";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { LevelDB } from "../../../../src/leveldb/embedded/embedded-level-db.ts";
import { KvraftLevel } from "../../../../src/leveldb/embedded/kvraft-level.ts";
import { cleanUp, temporaryDirectory } from "../../../support/processes/processes.ts";
import { directory, entriesOf, Machine } from "./machine.ts";

afterAll(cleanUp);

test.each([1, 2, 3])(
  "a repair keeps the other writes of a log in which write %d is corrupt",
  async (lost) => {
    const location = temporaryDirectory();
    const database = LevelDB.open(location, { createIfMissing: true });
    const keys = ["key 1", "key 2", "key 3"];
    for (const key of keys) database.put(key, "value");
    database.close();
    expect(LevelDB.repair(location).isChanged).toBe(false);
    const path = `${location}/${readdirSync(location).find((name) => name.endsWith(".wal"))}`;
    const bytes = readFileSync(path);
    bytes[bytes.indexOf(`key ${lost}`)]! ^= 1;
    writeFileSync(path, bytes);
    expect(() => LevelDB.open(location)).toThrow("call repair()");
    expect((await KvraftLevel.repair(location)).lostWrites).toEqual([{ first: lost, last: lost }]);
    expect(readFileSync(`${path}.lost-1`)).toEqual(bytes);
    const level = new KvraftLevel(location);
    await level.put("later", "value");
    await level.close();
    await level.open();
    expect(await level.keys().all()).toEqual([...keys.toSpliced(lost - 1, 1), "later"]);
    await level.close();
    LevelDB.destroy(location);
    expect(readdirSync(location)).toEqual([]);
  },
);

test("without MANIFEST a repair finds all writes, wherever a flush was interrupted", () => {
  for (let steps = 1; steps <= 30; steps++) {
    const machine = new Machine();
    const database = machine.open({ maxFileSize: 1024, writeBufferSize: 65_536 });
    database.put("deleted", "value");
    database.compactRange();
    database.delete("deleted");
    // The flush writes the file with the newest write first.
    for (const key of "cba") database.put(key, key.repeat(1100));
    const entries = entriesOf(database);
    machine.dieAfter(steps);
    expect(() => database.compactRange()).toThrow();
    machine.crash("kill");
    machine.env.disk.remove(`${directory}/MANIFEST`);
    expect(LevelDB.repair(directory, { env: machine.env })).toMatchObject({
      isManifestLost: true,
      lostWrites: [],
    });
    machine.crash("lost");
    const repaired = machine.open({ paranoidChecks: true });
    repaired.compactRange();
    expect(entriesOf(repaired)).toEqual(entries);
  }
});

test("without MANIFEST a repair does not claim that compacted deletions are lost for certain", () => {
  const machine = new Machine();
  const database = machine.open();
  database.put("a", "value");
  database.delete("b");
  database.compactRange();
  database.put("c", "value");
  database.close();
  machine.env.disk.remove(`${directory}/MANIFEST`);
  expect(LevelDB.repair(directory, { env: machine.env }).text).toContain("may be no loss");
});
