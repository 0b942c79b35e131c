import { expect, test } from "bun:test";
import { EventLog } from "../../../src/kv/history/event-log.ts";
import { toUtf8 } from "../../../src/lib/bytes.ts";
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
