import { expect, test } from "bun:test";
import type { RunState } from "../../../src/leveldb/manifest.ts";
import { encodeRecord, valueOfRecord } from "../../../src/leveldb/record.ts";
import { BlockCache } from "../../../src/leveldb/run/block-cache.ts";
import { RunDirectory } from "../../../src/leveldb/run/run-directory.ts";
import { TableWriter } from "../../../src/leveldb/run/table-writer.ts";
import { concatBytes, toUtf8 } from "../../../src/lib/bytes.ts";
import { hashKey } from "../../../src/lib/key-hash.ts";
import { versionIn } from "./rows.ts";
import { directory, TextStore, text } from "./text-store.ts";

test("a file that was opened early stays open through a MANIFEST that does not name it yet", () => {
  const db = new TextStore();
  db.put("a", "1");
  db.flush();
  db.store.close();
  const unneeded: number[] = [];
  const runs = RunDirectory.open(
    db,
    directory,
    new BlockCache(0),
    () => {},
    (number) => unneeded.push(number),
  );
  const before = runs.manifest;
  const writer = new TableWriter(50, db.tables.begin(`${directory}/000050.run`));
  const key = toUtf8("b");
  const life = { isTombstone: false, isComplete: true, created: 2, count: 1 };
  const row = concatBytes([key, encodeRecord({ ...life, value: toUtf8("2") })]);
  writer.add(row, 0, key.length, row.length, 2);
  const { sample: _, ...file } = writer.finish();
  runs.prepare({ ...file, bytes: 1 });
  // A flush replaces MANIFEST in the middle of a merge's step, whose file is already complete.
  runs.follow({ ...before, sequence: 2 });
  expect(unneeded).toEqual([]);
  const run: RunState = { id: 51, parts: [{ file: { ...file, bytes: 1 }, from: undefined }] };
  runs.follow({ ...before, sequence: 2, runs: [run, ...before.runs] });
  const found = versionIn(runs.runs[0]!.tableOf(key, hashKey(key)), key, Infinity);
  expect(text(valueOfRecord(found!.record))).toBe("2");
  runs.follow(before);
  expect(unneeded).toEqual([50]);
  runs.close();
  expect(db.tables.openCount).toBe(0);
});
