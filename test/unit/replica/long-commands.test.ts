import { expect, test } from "bun:test";
import { decodeRows } from "../../../src/leveldb/install/row-chunk.ts";
import { filesOf } from "../../../src/leveldb/manifest.ts";
import { type Bytes, emptyBytes, toUtf8 } from "../../../src/lib/bytes.ts";
import { ByteWriter } from "../../../src/lib/codec.ts";
import { encodeCommand, featureLevelCommand } from "../../../src/wire/command.ts";
import { nobody } from "../../../src/wire/command-head.ts";
import type { TxnOperation } from "../../../src/wire/transaction/transaction.ts";
import { repetitions } from "../../support/repetitions.ts";
import { Replica } from "../../support/state/replica.ts";
import { Bench, ids, put } from "./driver-bench.ts";

// Goal: a transaction that takes longer than a turn of the event loop holds up neither heartbeats nor a state transfer, and
// what stands behind it in the log is applied after it.

function transaction(...ifTrue: TxnOperation[]): Bytes {
  const writer = new ByteWriter();
  const body = { continuesAfterFailure: false, comparisons: [], ifTrue, ifFalse: [] };
  encodeCommand(writer, { type: "transaction", ...nobody, timeMs: 1, session: undefined, transaction: body });
  return writer.take();
}

function manyPuts(count: number): Bytes {
  const puts = Array.from({ length: count }, (_, at) => {
    return { type: "put", key: toUtf8(`k${at}`), value: emptyBytes, returnsPrevious: false } as const;
  });
  return transaction(...puts);
}

const clear = transaction({
  type: "delete-range",
  range: { start: emptyBytes, end: undefined },
  returnsPrevious: false,
});

/** A single node with 5,000 keys, which has begun to delete them all, with a put behind it, when `run` returns. */
function benchWithLongCommand(): Bench {
  const bench = new Bench(1, undefined, 16 << 20);
  bench.lead();
  bench.run(5);
  bench.driver.propose(manyPuts(5_000));
  bench.run(20);
  expect(bench.machine.revision).toBe(2);
  bench.take();
  // Each look at the clock takes so long that a turn has time for two slices.
  bench.clock.costMs = 4;
  bench.driver.propose(clear);
  bench.driver.propose(put("after"));
  bench.clock.run(0);
  bench.disk.run();
  return bench;
}

test("a long transaction takes several turns, and what stands behind it in the log waits", () => {
  const bench = benchWithLongCommand();
  const { index } = bench.driver.applied;
  let turns = 0;
  bench.iterationEnded = () => {
    if (bench.driver.applied.index > index) return;
    turns++;
    expect(bench.machine.get(toUtf8("k0"))).toBeDefined();
    expect(bench.machine.get(toUtf8("after"))).toBeUndefined();
  };
  bench.run(100);
  expect(turns).toBeGreaterThan(5);
  expect(bench.take()).toEqual([`applied ${index + 1} OK`, `applied ${index + 2} OK`]);
  expect(bench.machine.get(toUtf8("k0"))).toBeUndefined();
  expect(bench.machine.get(toUtf8("after"))).toBeDefined();
  expect(bench.machine.revision).toBe(4);
});

/** Lets a few turns pass, so that the long command has begun. */
function runTurns(bench: Bench, count: number): void {
  let turns = 0;
  bench.iterationEnded = () => {
    if (++turns >= count) bench.driver.applier.beginInstall(Number.MAX_SAFE_INTEGER);
  };
  bench.run(20);
  bench.iterationEnded = () => {};
}

test("a long transaction waits while another state is swapped in, and goes on when nothing comes of it", () => {
  const bench = benchWithLongCommand();
  const { index } = bench.driver.applied;
  runTurns(bench, 3);
  expect(bench.driver.applied.index).toBe(index);
  bench.driver.applier.abandonInstall();
  // The entries that wait lead the state there by themselves.
  expect(bench.driver.applier.beginInstall(index + 2)).toBe(false);
  bench.run(100);
  expect(bench.take()).toEqual([`applied ${index + 1} OK`, `applied ${index + 2} OK`]);
});

test("another state takes the place of one in which a long transaction was not finished", () => {
  const source = new Replica();
  for (let at = 0; at < 50; at++) source.apply(put(`other${at}`));
  source.flush();
  const bench = benchWithLongCommand();
  runTurns(bench, 3);
  const install = bench.store.beginInstall({
    consumed: () => {},
    installed: () =>
      bench.driver.applier.installed({ incoming: ids.slice(0, 1), outgoing: [], learners: [] }),
    refused: (error) => {
      throw error;
    },
  });
  const scan = source.db.scanDurable();
  for (let rows = scan.read(4096); rows !== undefined; rows = scan.read(4096)) install.add(rows);
  install.finish({ sequence: scan.sequence, applied: scan.applied });
  bench.run(100);
  expect(bench.failure).toBeUndefined();
  expect(bench.driver.applied.index).toBe(50);
  expect(bench.machine.revision).toBe(source.machine.revision);
  expect(bench.machine.hash).toBe(source.machine.hash);
  expect(bench.machine.get(toUtf8("k0"))).toBeUndefined();
  expect(bench.take().filter((event) => event.startsWith("applied"))).toEqual([]);
  bench.clock.costMs = 0;
  bench.run(2_000);
  expect(bench.driver.propose(put("next"))).toMatchObject({ ok: true });
  bench.run(20);
  expect(bench.machine.get(toUtf8("next"))).toBeDefined();
  scan.close();
  source.db.close();
});

test("a node that stops during a long transaction stores the state before it, and applies it at the next start", () => {
  const bench = benchWithLongCommand();
  const { index } = bench.driver.applied;
  let turns = 0;
  bench.iterationEnded = () => {
    if (++turns === 3) bench.driver.stop();
  };
  bench.run(20);
  expect(bench.driver.applied.index).toBe(index);
  bench.driver.applier.flushStore();
  expect(bench.store.applied.index).toBe(index);
  const again = new Bench(1, bench.disk.kill(), 16 << 20);
  expect(again.machine.get(toUtf8("k0"))).toBeDefined();
  again.run(1_000);
  expect(again.machine.get(toUtf8("k0"))).toBeUndefined();
  expect(again.machine.get(toUtf8("after"))).toBeDefined();
});

/** A single node that deletes 9,000 keys in one revision. It calls `meanwhile` once, when it has written a part of that. */
function benchWithLargeDeletion(meanwhile: (bench: Bench) => void): Bench {
  const bench = new Bench(1, undefined, 16 << 20);
  bench.lead();
  bench.run(5);
  for (const command of [featureLevelCommand(5), manyPuts(9_000)]) bench.driver.propose(command);
  bench.run(20);
  bench.clock.costMs = 4;
  let turns = 0;
  bench.iterationEnded = () => {
    if (bench.machine.isWriting && ++turns === 3) meanwhile(bench);
  };
  bench.driver.propose(
    transaction({ type: "clear", range: { start: emptyBytes, end: undefined }, returnsPrevious: false }),
  );
  bench.run(1_000);
  expect(turns).toBeGreaterThanOrEqual(3);
  return bench;
}

test("a stop during a large deletion flushes no part of it, and the next start applies all of it", () => {
  const bench = benchWithLargeDeletion(({ driver }) => driver.stop());
  bench.driver.applier.flushStore();
  expect(bench.store.applied.index).toBe(0);
  const again = new Bench(1, bench.disk.kill(), 16 << 20);
  again.run(1_000);
  expect([again.machine.revision, [...again.machine.eventsFrom(3)].length]).toEqual([3, 9_000]);
});

test("a flush that becomes due during a large deletion comes after it", () => {
  const { store, driver, machine } = benchWithLargeDeletion((bench) => bench.driver.applier.sealUpTo(1));
  expect([machine.revision, store.applied]).toEqual([3, driver.applied]);
});

test("a large deletion ends under full back-pressure, which only the flush after it can lower", () => {
  const { machine } = benchWithLargeDeletion(({ store }) =>
    Object.defineProperty(store, "pressure", { value: 1 }),
  );
  expect(machine.revision).toBe(3);
});

const smallMemtableBytes = 256 << 10;

/** A single node with a small memtable, which begins to delete 3 MB of names when it next runs. */
function benchThatSpills(): Bench {
  const bench = new Bench(1, undefined, smallMemtableBytes);
  bench.lead();
  bench.run(5);
  const put = (at: number): TxnOperation => {
    return {
      type: "put",
      key: toUtf8(`${at}`.padEnd(12_500, "k")),
      value: emptyBytes,
      returnsPrevious: false,
    };
  };
  for (const command of [
    featureLevelCommand(5),
    transaction(...Array.from({ length: 240 }, (_, at) => put(at))),
  ])
    bench.driver.propose(command);
  bench.run(200);
  bench.clock.costMs = 4;
  bench.driver.propose(
    transaction({ type: "clear", range: { start: emptyBytes, end: undefined }, returnsPrevious: false }),
  );
  return bench;
}

function expectDeleted({ machine, store, driver }: Bench): void {
  expect([machine.revision, [...machine.eventsFrom(3)].length]).toEqual([3, 240]);
  expect(machine.countKeys(emptyBytes, 1_000).count).toBe(0);
  expect([store.state.runs.spillCount, store.state.runs.preparedBytes]).toEqual([0, 0]);
  expect(store.applied.index).toBeGreaterThan(driver.applied.index - 2);
}

test("a large deletion spills, waits for a slow worker, and shows no part of itself in MANIFEST or in a copy", () => {
  const bench = benchThatSpills();
  const { store, machine } = bench;
  const keysOfCopy = (): number => {
    const scan = store.scanDurable();
    const rows = [...decodeRows(scan.read(1 << 24)!)];
    scan.close();
    return rows.filter(({ key }) => key.length > 10_000).length;
  };
  bench.iterationEnded = () => {
    bench.isWorkerHeld ||= store.state.runs.spillCount >= 3;
  };
  bench.run(1_000);
  const { memtableBytes, sealedBytes, runs } = store.state;
  expect([machine.isWriting, store.canSeal, runs.manifest.sequence, keysOfCopy()]).toEqual([
    true,
    false,
    2,
    240,
  ]);
  expect(memtableBytes + sealedBytes).toBeLessThan(3 * (smallMemtableBytes + 2 ** 20));
  expect(runs.preparedBytes).toBeGreaterThan(3 * smallMemtableBytes);
  bench.iterationEnded = () => {};
  bench.releaseWorker();
  bench.run(3_000);
  expectDeleted(bench);
});

test("a node that is killed at any step of a deletion that spills gets the same hash, and keeps no spill", () => {
  const whole = benchThatSpills();
  let steps = 0;
  whole.iterationEnded = () => {
    if (whole.machine.isWriting || whole.store.state.runs.spillCount > 0) steps++;
  };
  whole.run(3_000);
  expect(steps).toBeGreaterThan(8);
  // A new leader adds an entry.
  whole.machine.applyNoop(whole.driver.applied.index + 1);
  for (let step = 1; step <= steps; step += step < steps - 2 ? Math.ceil(steps / repetitions(4, 100)) : 1) {
    const bench = benchThatSpills();
    let left = step;
    bench.iterationEnded = () => {
      if ((bench.machine.isWriting || bench.store.state.runs.spillCount > 0) && --left === 0) {
        bench.driver.stop();
        bench.isWorkerHeld = true;
      }
    };
    bench.run(3_000);
    const again = new Bench(1, bench.disk.kill(), smallMemtableBytes);
    again.run(3_000);
    expectDeleted(again);
    expect(again.machine.hash, `step ${step}`).toBe(whole.machine.hash);
    const named = filesOf(again.store.state.runs.manifest).length;
    expect(again.disk.list("store").filter((name) => name.endsWith(".run"))).toHaveLength(named);
  }
});

test("a spill that finds no space keeps the earlier ones, and the deletion ends when there is space", () => {
  const bench = benchThatSpills();
  const allow = (bytes: number): void =>
    bench.store.allowSpace({ bytes, fileBytes: Infinity, isTight: false });
  bench.iterationEnded = () => void (bench.store.state.runs.spillCount === 2 && allow(0));
  bench.run(1_000);
  bench.iterationEnded = () => {};
  expect([bench.machine.isWriting, bench.store.waitsForSpace.has("flush")]).toEqual([true, true]);
  expect(bench.store.state.runs.spillCount).toBeGreaterThan(0);
  for (let round = 0; round < 20 && bench.store.applied.index < 4; round++) {
    allow(1 << 30);
    bench.run(500);
  }
  expectDeleted(bench);
});
