import { afterAll, expect, mock, test } from "bun:test";
import { closeSync, mkdtempSync, openSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { cachedRead } from "../../../src/env/tables/cached-read.ts";
import { systemCalls } from "../../../src/env/tables/page-reads.ts";
import { SqliteTables } from "../../../src/env/tables/sqlite-tables.ts";
import { ColdRead } from "../../../src/lib/cold-read.ts";
import { isCorruption } from "../../../src/lib/corrupt-file.ts";

const directory = mkdtempSync(join(tmpdir(), "kvraft-page-reads-"));
afterAll(() => rmSync(directory, { recursive: true }));
const path = join(directory, "1.run");
const blocks = Array.from({ length: 40 }, (_, at) => new Uint8Array(at === 20 ? 900_000 : 4000).fill(at));
const builder = new SqliteTables().begin(path);
for (const block of blocks) builder.add(block);
builder.finish();

/** Opens the file with other system calls, and forbids waiting. */
function opened(calls) {
  const tables = new SqliteTables(8, { ...systemCalls, ...calls });
  const table = tables.open(path);
  tables.cold.mayWait = false;
  return table;
}

async function whenWarm(read) {
  for (let waits = 0; ; waits++)
    try {
      return { found: read(), waits };
    } catch (error) {
      if (!(error instanceof ColdRead)) throw error;
      await new Promise((resume) => error.whenFetched(resume));
    }
}

const onlyHeaderIsCached = (descriptor, bytes, position) =>
  position === 0 ? systemCalls.read(descriptor, bytes, 0) : -1;

test("blocks that are not in memory are fetched on another thread, a large one in few steps", async () => {
  const read = mock(systemCalls.read);
  const table = opened({ readCached: onlyHeaderIsCached, read });
  read.mockClear();
  expect(await whenWarm(() => table.block(3))).toEqual({ found: blocks[3], waits: 1 });
  expect(await whenWarm(() => table.block(20))).toEqual({ found: blocks[20], waits: 2 });
  expect(read).toHaveBeenCalledTimes(0);
  table.close();
});

test("where the system does not tell what it has in memory, two slow reads end the reading on this thread", async () => {
  const read = mock((...all) => {
    Bun.sleepSync(2);
    return systemCalls.read(...all);
  });
  const table = opened({ readCached: () => -1, read });
  read.mockClear();
  table.block(0);
  table.block(1);
  expect((await whenWarm(() => table.block(2))).found).toEqual(blocks[2]);
  expect(read).toHaveBeenCalledTimes(2);
  table.close();
});

test("a fetch that fails is repeated on this thread, which reports the error", async () => {
  let isBroken = false;
  const read = (...all) => {
    if (isBroken) throw Object.assign(new Error("bad sector"), { code: "EIO" });
    return systemCalls.read(...all);
  };
  const table = opened({
    readCached: onlyHeaderIsCached,
    read,
    readLater: (_, __, ___, done) => setImmediate(done, 0),
  });
  isBroken = true;
  const error = await whenWarm(() => table.block(3)).catch((thrown) => thrown);
  expect([error.code, isCorruption(error)]).toEqual(["IO_ERROR", true]);
  table.close();
});

test("a file that is closed during a fetch keeps its descriptor until the end of the fetch", async () => {
  const counts = [];
  const readLater = (descriptor, bytes, position, done) =>
    setImmediate(() => done(counts[counts.push(systemCalls.read(descriptor, bytes, position)) - 1]));
  const table = opened({ readCached: onlyHeaderIsCached, readLater });
  const reads = [3, 4].map((number) => whenWarm(() => counts.length > 0 || table.block(number)));
  table.close();
  await Promise.all(reads);
  expect(counts).toEqual([4096, 4096]);
});

test("the system's call gives the bytes of the file, or says that it cannot", async () => {
  const [descriptor, bytes] = [openSync(path, "r"), new Uint8Array(8192)];
  const count = cachedRead(descriptor, bytes, 4096);
  if (count !== -1)
    expect(bytes.subarray(0, count)).toEqual((await Bun.file(path).bytes()).subarray(4096, 4096 + count));
  closeSync(descriptor);
  expect(cachedRead(descriptor, bytes, 0)).toBe(-1);
});
