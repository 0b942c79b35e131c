import { expect, test } from "bun:test";
import { EventLog } from "../../../src/kv/history/event-log.ts";
import { toUtf8 } from "../../../src/lib/bytes.ts";
import { TextStore } from "../leveldb/text-store.ts";

test("the search for an old revision reads none of the large values that follow the events in each run", () => {
  const db = new TextStore();
  const clocks = { clockMs: 0, wallOffsetMs: 0 };
  const events = new EventLog(db.store, clocks);
  const value = "v".repeat(1_000_000);
  for (let revision = 2; revision <= 7; revision++) {
    clocks.clockMs = revision * 1_000_000;
    db.put(`k${revision}`, value, revision);
    events.put(revision, toUtf8(`${revision}`), value.length);
    // Other keys keep the share of garbage low, so that few runs are merged.
    for (let key = 0; key < 2000; key++) db.put(`k${revision}/${key}`, "small", revision);
    events.save(revision);
    db.flush();
  }
  expect(db.runFiles.length).toBeGreaterThan(3);
  db.tables.bytesRead = 0;
  for (let revision = 2; revision <= 7; revision++)
    expect(events.findLast(2, 9, ({ timeMs }) => timeMs <= revision * 1_000_000).next().value).toBe(revision);
  expect(db.tables.bytesRead).toBeLessThan(value.length);
});
