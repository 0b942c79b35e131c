import { expect, test } from "bun:test";
import { EventLog } from "../../../src/kv/history/event-log.ts";
import { type Bytes, emptyBytes, toUtf8 } from "../../../src/lib/bytes.ts";
import { ByteWriter } from "../../../src/lib/codec.ts";
import { encodeCommand, featureLevelCommand } from "../../../src/wire/command.ts";
import { nobody } from "../../../src/wire/command-head.ts";
import type { LogCommand } from "../../../src/wire/log-command.ts";
import { MapStore } from "../../support/state/map-store.ts";
import { Replica } from "../../support/state/replica.ts";

function encoded(command: LogCommand): Bytes {
  const writer = new ByteWriter();
  encodeCommand(writer, command);
  return writer.take();
}

/** Returns how many microseconds of processor time the work takes. */
function costOf(work: () => void): number {
  const before = process.cpuUsage();
  work();
  const { user, system } = process.cpuUsage(before);
  return user + system;
}

test("the leader finds an old revision without a look at deleted keys, of which there may be millions", () => {
  const replica = new Replica();
  replica.apply(featureLevelCommand(2));
  const head = { ...nobody, session: undefined };
  const all = { start: emptyBytes, end: undefined };
  const plain = { continuesAfterFailure: false, comparisons: [], ifFalse: [] };
  for (let round = 0; round < 6; round++) {
    const puts = Array.from({ length: 5_000 }, (_, at) => {
      const key = toUtf8(`${round} ${at}`);
      return { type: "put", key, value: emptyBytes, returnsPrevious: false } as const;
    });
    const clear = { type: "delete-range", range: all, returnsPrevious: false } as const;
    for (const ifTrue of [puts, [clear]])
      replica.apply(encoded({ type: "transaction", ...head, timeMs: 1, transaction: { ...plain, ifTrue } }));
  }
  for (let second = 1; second <= 100; second++)
    replica.apply(
      encoded({ type: "put", ...head, timeMs: second * 1000, key: toUtf8("z"), value: emptyBytes }),
    );
  const iterator = replica.db.newIterator();
  const passing = costOf(() => iterator.seek(toUtf8("k")));
  iterator.close();
  let revision = 0;
  const find = () => {
    revision = replica.machine.revisionAt(50_000).next().value;
  };
  // The best round counts, because the compiler and the garbage collector add their time to some rounds.
  const finding = Math.min(...Array.from({ length: 5 }, () => costOf(find)));
  // A row of events begins with the first put, and the next one a minute later.
  expect(revision).toBe(14);
  expect(finding).toBeLessThan(passing / 2);
  replica.db.close();
});

/** Returns the time of the row of each revision. The wall time is corrected by 1 ms before the third. */
function rowTimes({ featureLevel = 8, restarts = false, sourceWallMs = undefined }) {
  const [store, clocks] = [new MapStore(), { clockMs: 0, wallOffsetMs: 0, featureLevel }];
  let log = new EventLog(store, clocks);
  return [100, 100, 101, 101].map((wallOffsetMs, at) => {
    Object.assign(clocks, { clockMs: 10 * at, wallOffsetMs });
    if (restarts) {
      log.save(at + 1);
      log = new EventLog(store, clocks);
      log.load(0);
    }
    log.sourceWallMs = sourceWallMs && sourceWallMs + at;
    log.put(at + 2, toUtf8("k"), 0);
    return log.authorOf(at + 2).wallMs;
  });
}

test.each([false, true])(
  "a correction of the wall time ends a row from level 8 on (restarts: %p)",
  (restarts) => {
    expect(rowTimes({ restarts })).toEqual([100, 100, 121, 121]);
    // A member of 0.8.0 must write the same rows.
    expect(rowTimes({ restarts, featureLevel: 7 })).toEqual([100, 100, 100, 100]);
  },
);

test("a standby's own clock ends no row, which has the time of the source", () => {
  expect(rowTimes({ sourceWallMs: 500 })).toEqual([500, 500, 500, 500]);
});
