import { expect, test } from "bun:test";
import { EventLog } from "../../../src/kv/history/event-log.ts";
import { withoutAuthors } from "../../../src/kv/history/event-reader.ts";
import { eventRowKey } from "../../../src/kv/history/event-row.ts";
import { decodeRows, writeRow } from "../../../src/leveldb/install/row-chunk.ts";
import { decodeRecord, encodeRecord } from "../../../src/leveldb/record.ts";
import { toUtf8 } from "../../../src/lib/bytes.ts";
import { ByteWriter } from "../../../src/lib/codec.ts";
import { rowsAtLevel } from "../../../src/replica/older-client-rows.ts";
import { MapStore } from "../../support/state/map-store.ts";

const principals = [7, 7, 0x7fff_fffe, 0, 0, 7, 7];

/** Writes a revision for each principal. With `restarts`, a new log loads the row before each. */
function logAt(featureLevel, restarts = false) {
  const [store, clocks] = [new MapStore(), { clockMs: 0, wallOffsetMs: 5, featureLevel }];
  let log = new EventLog(store, clocks);
  for (const [at, principal] of principals.entries()) {
    if (restarts) {
      log.save(at + 1);
      log = new EventLog(store, clocks);
      log.load(0);
    }
    log.principal = principal;
    log.put(at + 2, toUtf8("k"), 0);
  }
  return log;
}

test("an author takes at most five bytes where it changes, and a restart writes the same row", () => {
  const [old, log] = [logAt(7), logAt(8)];
  expect(log.copyOpenRow().row.length - old.copyOpenRow().row.length).toBe(1 + 5 + 1 + 1);
  expect(logAt(8, true).copyOpenRow()).toEqual(log.copyOpenRow());
  expect(principals.map((_, at) => log.authorOf(at + 2).principal)).toEqual(principals);
  expect(old.authorOf(2)).toEqual({ principal: 0, wallMs: 5 });
});

test("a client of level 7 gets rows of events without authors", () => {
  const [old, found] = [logAt(7).copyOpenRow(), logAt(8).copyOpenRow()];
  expect(withoutAuthors(found)).toEqual(old.row);
  const chunk = new ByteWriter();
  const record = encodeRecord({
    value: found.row,
    created: 8,
    count: 1,
    isComplete: true,
    isTombstone: false,
  });
  writeRow(chunk, { key: eventRowKey(found.place), sequence: 8, record });
  const [row] = decodeRows(rowsAtLevel(chunk.take(), 7));
  expect(decodeRecord(row.record).value).toEqual(old.row);
});
