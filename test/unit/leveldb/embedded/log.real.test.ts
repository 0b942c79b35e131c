import { expect, test } from "bun:test";
import { LevelDB, WriteBatch } from "../../../../src/leveldb/embedded/embedded-level-db.ts";
import { logFileOf, logRecordsOf, writeRecord } from "../../../../src/leveldb/embedded/log-record.ts";
import { toHex } from "../../../../src/lib/bytes.ts";
import { crc32 } from "../../../../src/lib/checksum.ts";
import { ByteWriter } from "../../../../src/lib/codec.ts";
import { eachSeed } from "../../../support/seed.ts";
import { failureOf } from "../text-store.ts";
import { directory, entriesOf, Machine } from "./machine.ts";

const sync = { sync: true };
const putOf = (key: string, value = "") => new WriteBatch().put(key, value);

test("a record has the documented bytes, counts only with its salt, and is refused in another format", async () => {
  const file = logFileOf("a", 1, 42);
  const record = { sequence: 2, synced: 1, payload: Uint8Array.of(0xab) };
  const writer = new ByteWriter();
  writeRecord(writer, record, file.salt);
  const source = await Bun.file("src/leveldb/embedded/log-record.ts").text();
  expect(/D7 77 {3}.*/.exec(source)![0].replaceAll(" ", "").toLowerCase()).toBe(toHex(writer.view()));
  expect([...logRecordsOf(writer.view(), file)]).toEqual([record]);
  expect([...logRecordsOf(writer.view(), { ...file, salt: 43 })]).toEqual([]);
  writer.memory[2] = 2;
  writer.setU32(28, crc32(writer.view().subarray(0, 28), file.salt));
  expect(failureOf(() => [...logRecordsOf(writer.view(), file)]).code).toBe("FORMAT");
});

test("a flipped bit in any write of a closed database is CORRUPTION, and the open changes nothing", () => {
  const machine = new Machine();
  const database = machine.open();
  for (const key of "abc") database.put(key, key);
  const path = machine.logPaths[0]!;
  const { length } = machine.disk.files().get(path)!;
  database.close();
  for (let offset = 0; offset < length; offset++) {
    machine.disk.flip(path, offset, offset % 8);
    const { code, message } = failureOf(() => machine.open());
    expect(`${code} ${message}`).toMatch(/^CORRUPTION .*\.wal": write \d was synced.*repair/);
    machine.disk.flip(path, offset, offset % 8);
  }
  expect(entriesOf(machine.open()).join(" ")).toBe("a,a b,b c,c");
});

test.each(["MANIFEST", "the oldest file of the log"])("the loss of %s is CORRUPTION", (lost) => {
  const machine = new Machine();
  const database = machine.open();
  for (const key of "ab") database.put(key, key.repeat(2000), sync);
  machine.crash("kill");
  machine.env.disk.remove(lost === "MANIFEST" ? `${directory}/MANIFEST` : machine.logPaths[0]!);
  expect(failureOf(() => machine.open()).code).toBe("CORRUPTION");
});

test("100 writers that each wait for 5 synced writes need 5 syncs", async () => {
  const machine = new Machine();
  const database = machine.open({ writeBufferSize: 1 << 20 });
  const before = machine.disk.counts.syncs;
  const writers = Array.from({ length: 100 }, async (_, writer) => {
    for (let write = 0; write < 5; write++) await database.writeAsync(putOf(`${writer} ${write}`), sync);
  });
  await machine.wait(Promise.all(writers));
  expect(machine.disk.counts.syncs - before).toBe(5);
  machine.crash("lost");
  expect(entriesOf(machine.open())).toHaveLength(500);
});

test("a synced write shows only after its sync, and later writes do not overtake it", async () => {
  const machine = new Machine();
  const database = machine.open();
  const first = database.writeAsync(putOf("k", "first"), sync);
  machine.timeline.runNext();
  const second = database.writeAsync(putOf("k", "second"));
  expect([machine.logPaths.length, database.get("k")]).toEqual([1, undefined]);
  await machine.wait(Promise.all([first, second]));
  expect(database.getText("k")).toBe("second");
  machine.crash("kill");
  expect(machine.open().getText("k")).toBe("second");
});

test("close finishes the writes that wait", async () => {
  const machine = new Machine();
  const database = machine.open();
  const write = database.writeAsync(putOf("k"), sync);
  database.close();
  await write;
  machine.crash("lost");
  expect(machine.open().has("k")).toBe(true);
});

test.each(["isFull", "failSyncs"] as const)(
  "after a failure no write succeeds until the next open: %s",
  async (fault) => {
    const machine = new Machine();
    const database = machine.open();
    database.put("a", "1", sync);
    const code = fault === "isFull" ? "NO_SPACE" : "IO_ERROR";
    machine.weather[fault] = true;
    expect(await machine.wait(database.writeAsync(putOf("b"), sync).catch((error) => error.code))).toBe(code);
    machine.weather[fault] = false;
    expect(failureOf(() => database.put("c", "3")).code).toBe(code);
    expect(entriesOf(database)).toEqual([["a", "1"]]);
    database.close();
    machine.open().put("c", "3", sync);
  },
);

test("writers wait for a slow worker, so the log has at most three files", async () => {
  const machine = new Machine();
  const database = machine.open();
  let filesMax = 0;
  for (let number = 0; number < 40; number++) {
    const batch = putOf(`${number}`, ".".repeat(600));
    if (number < 20) database.write(batch);
    else await machine.wait(database.writeAsync(batch));
    filesMax = Math.max(filesMax, machine.logPaths.length);
  }
  expect(filesMax).toBe(3);
});

test("programs that open, write and close at once do not pile up runs", () => {
  const machine = new Machine();
  for (let program = 0; program < 60; program++) {
    using database = machine.open();
    database.put(`${program}`, ".".repeat(2000));
    expect(Number(database.getProperty("kvraft.runs"))).toBeLessThan(30);
  }
});

test("a write behind a gap does not come back when a new write has filled the gap", () =>
  eachSeed(100, (_, seed) => {
    const machine = new Machine(seed);
    const database = machine.open();
    for (const key of ["first", "lost", "behind"]) database.put(key, ".".repeat(2000));
    machine.env.disk.remove(machine.logPaths[1]!);
    machine.crash("kept");
    machine.open().put("new", "");
    machine.crash("torn");
    expect(machine.open().has("behind")).toBe(false);
  }));

test("a small database opens without a flush, and an open on a full disk leaves no file behind", () => {
  const machine = new Machine();
  for (const key of "abc") {
    using database = machine.open();
    database.put(key, "");
  }
  const paths = machine.logPaths;
  machine.disk.stopAt("write", 0, () => {
    machine.weather.isFull = true;
  });
  expect([failureOf(() => machine.open()).code, machine.logPaths]).toEqual(["NO_SPACE", paths]);
  machine.weather.isFull = false;
  const database = machine.open();
  expect([entriesOf(database).length, database.getProperty("kvraft.runs")]).toEqual([3, "0"]);
});

test("whichever of two copies of a log is corrupt, a repair keeps all writes", () => {
  for (const damaged of [0, 1]) {
    const machine = new Machine();
    const database = machine.open();
    for (const key of "abc") database.put(key, "");
    database.close();
    const original = machine.disk.files();
    machine.open().close();
    machine.disk.load(original);
    machine.disk.flip(machine.logPaths[damaged]!, 0, 0);
    LevelDB.repair(directory, { env: machine.env });
    expect(entriesOf(machine.open())).toHaveLength(3);
  }
});
