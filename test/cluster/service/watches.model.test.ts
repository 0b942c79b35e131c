import { expect, spyOn, test } from "bun:test";
import { selectionOf, type WatchOptions } from "../../../src/client/watch/watch-options.ts";
import type { Prng } from "../../../src/env/prng.ts";
import { shareMs } from "../../../src/env/scheduler.ts";
import { type Bytes, fromUtf8, toUtf8 } from "../../../src/lib/bytes.ts";
import { ByteWriter } from "../../../src/lib/codec.ts";
import { KvraftError } from "../../../src/lib/error.ts";
import { Reservation } from "../../../src/rpc/memory/reservation.ts";
import { Authorizer } from "../../../src/service/access/authorizer.ts";
import { crowdMin, gatherMs, recentBytesMax, restMs } from "../../../src/service/watch/watch-limits.ts";
import type { Watcher, WatchSink } from "../../../src/service/watch/watcher.ts";
import { Watches } from "../../../src/service/watch/watches.ts";
import { compactCommand, encodeCommand, featureLevelCommand } from "../../../src/wire/command.ts";
import { nobody } from "../../../src/wire/command-head.ts";
import { minClusterLevel } from "../../../src/wire/feature-level.ts";
import type { EventPage } from "../../../src/wire/history/watch-messages.ts";
import type { TxnOperation } from "../../../src/wire/transaction/transaction.ts";
import { repetitions } from "../../support/repetitions.ts";
import { eachSeed } from "../../support/seed.ts";
import { ManualClock } from "../../support/simulated/memory-net.ts";
import { Replica } from "../../support/state/replica.ts";

// Goal: each watcher gets exactly its events, whenever it reads, within the limits of time and memory.
// Method: the watches of one node on the real store, without a protocol. A list of all changes is the model.

interface Change {
  readonly revision: number;
  readonly key: string;
  readonly value: string | undefined;
  readonly previous: string | undefined;
}

/** Each look at this clock takes time, so that the time limits of pages and turns are reached. */
class SlowClock extends ManualClock {
  lookMs = 0.01;

  override monotonicMs(): number {
    this.standStill(this.lookMs);
    return super.monotonicMs();
  }
}

class Scene {
  readonly clock = new SlowClock();
  readonly node = new Replica();
  readonly leader = new Replica();
  /** While this is true, only the leader applies commands. */
  isCutOff = false;
  isScheduled = false;
  readonly changes: Change[] = [];
  readonly values = new Map<string, string | undefined>();
  readonly watches = new Watches(
    {
      freshness: { isStranded: false },
      servedRole: { role: "primary" },
      ...{ clock: this.clock, machine: this.node.machine, config: { limits: { keyBytes: 1000 } } },
      driver: {
        schedule: () => {
          this.isScheduled = true;
        },
      },
      history: { inUse: { note: () => {} } },
    },
    {
      authorizer: new Authorizer(this.node.machine.users),
      afterBarrier: () => {},
    },
  );

  constructor() {
    this.apply(featureLevelCommand(minClusterLevel));
  }

  apply(command: Bytes): void {
    for (const replica of this.isCutOff ? [this.leader] : [this.leader, this.node]) {
      if (replica.db.isFull) replica.flush();
      replica.apply(command);
    }
  }

  /** Changes keys in one revision. An undefined value deletes its key. */
  write(values: Iterable<readonly [string, string | undefined]>): void {
    const revision = this.leader.machine.revision + 1;
    const operations: TxnOperation[] = [];
    for (const [key, value] of new Map(values)) {
      const previous = this.values.get(key);
      if ((value ?? previous) === undefined) continue;
      this.changes.push({ revision, key, value, previous });
      this.values.set(key, value);
      const common = { key: toUtf8(key), returnsPrevious: false };
      operations.push(
        value === undefined
          ? { type: "delete", ...common }
          : { type: "put", ...common, value: toUtf8(value) },
      );
    }
    const transaction = {
      continuesAfterFailure: false,
      comparisons: [],
      ifTrue: operations,
      ifFalse: [],
    };
    const writer = new ByteWriter();
    encodeCommand(writer, { ...nobody, timeMs: 0, session: undefined, type: "transaction", transaction });
    this.apply(writer.take());
  }

  transferState(): void {
    this.isCutOff = false;
    if (this.leader.applied === this.node.applied) return;
    this.leader.flush();
    this.node.takeStateOf(this.leader);
  }

  /** Runs turns until the readers have everything. */
  settle(readers: readonly Reader[]): void {
    do {
      this.isScheduled = false;
      this.watches.iterationEnds();
      for (const reader of readers) reader.read();
      this.clock.run(restMs);
    } while (this.isScheduled || this.watches.behindCount > 0);
  }
}

class Reader implements WatchSink {
  isBacklogged = false;
  readonly source = {
    isOpen: true,
    isBacklogged: () => this.isBacklogged,
    memory: new Reservation(),
  };
  readonly got: Change[] = [];
  upTo = 0;
  status: string | undefined;
  readonly watcher: Watcher | undefined;
  readonly #scene: Scene;
  readonly #options: WatchOptions;
  #hasUnread = false;

  constructor(scene: Scene, options: WatchOptions) {
    this.#scene = scene;
    this.#options = options;
    this.watcher = scene.watches.open(this, selectionOf(options), options.from!);
  }

  read(): void {
    this.#hasUnread = this.isBacklogged = false;
    this.#scene.watches.hasRoomAgain(this.source);
    if (this.watcher !== undefined) this.#scene.watches.resume(this.watcher);
  }

  page({ events, upTo }: EventPage): void {
    if (this.#hasUnread || this.isBacklogged) throw new Error("a page came that the reader cannot take");
    if (upTo < this.upTo || events.some(({ revision }) => revision <= this.upTo))
      throw new Error("a page goes back");
    for (const { revision, key, record, previous } of events)
      this.got.push({
        revision,
        key: fromUtf8(key),
        value: record && fromUtf8(record.value),
        previous: previous && fromUtf8(previous.value),
      });
    this.upTo = upTo;
    this.#hasUnread = events.length > 0;
  }

  progress(): void {}

  ended(status: string): void {
    this.status = status;
  }

  /** An open watch must have all its events in complete revisions. A compacted one must have them up to its last page. */
  check(): void {
    const { from, key, prefix = "", start = "", end = "~", types, previous } = this.#options;
    const wanted = this.#scene.changes
      .filter(({ revision }) => revision >= from! && (this.status === undefined || revision <= this.upTo))
      .filter((change) => (key ?? change.key) === change.key && change.key.startsWith(`${prefix}`))
      .filter((change) => change.key >= `${start}` && change.key < `${end}`)
      .filter(({ value }) => types?.includes(value === undefined ? "delete" : "put") ?? true)
      .map((change) => (previous ? change : { ...change, previous: undefined }));
    expect(this.got.filter(({ revision }) => revision <= this.upTo)).toEqual(wanted);
    if (this.status === undefined) return;
    expect(this.status).toBe("ErrCompacted");
    expect(this.upTo).toBeLessThan(this.#scene.node.machine.compactRevision);
  }
}

function drawKey(prng: Prng): string {
  const letters = Array.from({ length: prng.int(0, 4) }, () => prng.pick(["a", "b", "c", "\0"]));
  return (prng.chance(1, 8) ? "b".repeat(126) : "") + letters.join("");
}

function drawOptions(prng: Prng, revision: number): WatchOptions {
  const [start, end] = [drawKey(prng), drawKey(prng)].sort() as [string, string];
  return {
    ...prng.pick([
      {},
      { key: start },
      { key: end },
      { prefix: start },
      { prefix: end },
      { start },
      start < end ? { start, end } : {},
    ]),
    ...prng.pick([{}, {}, { types: ["put"] as const }, { types: ["delete"] as const }]),
    previous: prng.chance(1, 2),
    from: Math.max(1, revision + prng.int(-30, 5)),
  };
}

test("watchers get the events of the model through pauses, compactions and state transfers", () => {
  eachSeed(repetitions(6, 12, 2), (prng) => {
    const scene = new Scene();
    const { watches, clock, leader } = scene;
    clock.lookMs = prng.pick([0.01, 0.3]);
    const readers = [new Reader(scene, { from: 1 })];
    const drawValue = () =>
      prng.chance(1, 3) ? undefined : `${prng.u32()}`.padEnd(prng.chance(1, 30) ? 70_000 : 0);
    for (let step = 0; step < 300; step++) {
      const { revision } = leader.machine;
      scene.write(
        Array.from({ length: prng.chance(1, 20) ? 80 : prng.int(0, 3) }, () => [drawKey(prng), drawValue()]),
      );
      // Watchers with the same options share pages.
      const options = drawOptions(prng, revision);
      for (let count = prng.chance(1, 8) ? prng.int(1, 3) : 0; count > 0; count--)
        readers.push(new Reader(scene, options));
      clock.run(1);
      for (const reader of readers) if (prng.chance(1, 4)) reader.read();
      prng.pick(readers).isBacklogged = true;
      const { watcher } = prng.pick(readers);
      if (watcher !== undefined && prng.chance(1, 4)) watches.askProgress(watcher);
      if (readers.length > 9 && prng.chance(1, 20))
        watches.left(readers.splice(prng.int(0, 9), 1)[0]!.source);
      if (prng.chance(1, 100)) scene.apply(compactCommand(Math.max(1, revision - prng.int(0, 40)), 0));
      if (prng.chance(1, 60)) scene.isCutOff = true;
      else if (prng.chance(1, 8)) scene.transferState();
      if (prng.chance(1, 10)) clock.standStill(1000);
      watches.tick();
      for (let turns = prng.int(0, 6); turns > 0; turns--) watches.iterationEnds();
    }
    scene.transferState();
    scene.settle(readers);
    for (const reader of readers) reader.check();
    for (const reader of readers) watches.left(reader.source);
    expect([watches.count, readers.filter(({ source }) => source.memory.bytes !== 0).length]).toEqual([0, 0]);
  });
}, 60_000);

test("a watcher that never reads gets one page, and the recent events stay within their memory", () => {
  const scene = new Scene();
  const [quick, stuck] = [new Reader(scene, { from: 2, previous: true }), new Reader(scene, { from: 2 })];
  for (let count = 0; count < 12; count++) {
    scene.write([["key", `${count}`.padEnd(1 << 20)]]);
    scene.settle([quick]);
    expect(scene.watches.recentBytes).toBeLessThanOrEqual(recentBytesMax);
  }
  expect([quick.got.length, stuck.got.length]).toEqual([12, 1]);
  scene.settle([stuck]);
  stuck.check();
});

test("many watchers that are behind read the history once, in several turns", () => {
  const scene = new Scene();
  for (let at = 0; at < 500; at++) scene.write([[`k${at}`, "v"]]);
  const reads = spyOn(scene.node.machine, "eventsFrom");
  const readers = Array.from({ length: 500 }, (_, at) => new Reader(scene, { key: `k${at}`, from: 2 }));
  const servedCount = () => readers.filter(({ got }) => got.length === 1).length;
  scene.watches.iterationEnds();
  expect(servedCount()).toBeLessThan(100);
  scene.settle(readers);
  expect([servedCount(), reads.mock.calls.length]).toEqual([500, 1]);
});

test.each([
  ["a turn", 1, 8],
  ["10 ms", 10, 13],
  ["a group", gatherMs, 3],
])("watchers that resume %s apart share their passes over the history", (_, apartMs, passesMax) => {
  const scene = new Scene();
  const keys = Array.from({ length: 20 }, (_, at) => `${at}`.padEnd(900));
  for (let at = 0; at < 400; at++) scene.write([...keys, `k${at}`].map((key) => [key, "v"]));
  const { machine } = scene.node;
  const eventsFrom = machine.eventsFrom.bind(machine);
  const reads = spyOn(machine, "eventsFrom").mockImplementation((...place) => {
    scene.clock.standStill(shareMs.watchers);
    return eventsFrom(...place);
  });
  scene.settle([new Reader(scene, { key: "k", from: 2 })]);
  const windowsPerPass = reads.mock.calls.length;
  reads.mockClear();
  const readers = Array.from({ length: apartMs < gatherMs ? 200 : 20 }, (_, at) => {
    const reader = new Reader(scene, { key: `k${399 - at}`, from: 2 });
    scene.clock.run(apartMs);
    for (let turn = 0; turn < 2; turn++) scene.watches.iterationEnds();
    return reader;
  });
  scene.settle(readers);
  for (const reader of readers) reader.check();
  expect(reads.mock.calls.length).toBeLessThan(passesMax * windowsPerPass);
});

test("many watchers of one key read its value once, in several turns", () => {
  const scene = new Scene();
  const reads = spyOn(scene.node.machine, "getRecordAt");
  const readers = Array.from({ length: 500 }, () => new Reader(scene, { key: "k", from: 2 }));
  scene.settle(readers);
  scene.write([
    ["k", "v"],
    ["k2", "v"],
  ]);
  scene.watches.iterationEnds();
  expect(readers.at(-1)!.got.length).toBe(0);
  scene.settle(readers);
  expect([readers.at(-1)!.got.length, reads.mock.calls.length]).toEqual([1, 1]);
});

test("a value that the store cannot read ends the watch, and neither the node nor a compaction", () => {
  const scene = new Scene();
  const reader = new Reader(scene, { from: 2 });
  spyOn(scene.node.machine, "getRecordAt").mockImplementation(() => {
    throw new KvraftError("CORRUPTION", "a block is corrupt");
  });
  scene.write([["k", "v"]]);
  scene.settle([reader]);
  scene.apply(compactCommand(0, 0));
  expect([reader.status, scene.node.machine.compactRevision]).toEqual(["ErrLevelDB", 2]);
});

test("a connection gets at most 20,000 watches, and a node 100,000", () => {
  const scene = new Scene();
  const selection = selectionOf({});
  const counts = Array.from({ length: 6 }, () => {
    const reader = new Reader(scene, { from: 2 });
    for (let count = 0; count < 30_000 && reader.status === undefined; count++)
      scene.watches.open(reader, selection, 2);
    expect(reader.status).toBe("ErrBusy");
    return scene.watches.count;
  });
  expect(counts).toEqual([20_000, 40_000, 60_000, 80_000, 100_000, 100_000]);
});

test("a crowd of watchers gets the first change at once, and the next ones together after a rest", () => {
  const scene = new Scene();
  scene.clock.lookMs = 0;
  const crowd = Array.from({ length: crowdMin }, () => new Reader(scene, { prefix: "k", from: 2 }));
  const readers = [new Reader(scene, { key: "k", from: 2 }), ...crowd];
  for (const value of ["1", "2", "3"]) {
    scene.write([["k", value]]);
    scene.watches.iterationEnds();
    for (const reader of readers) reader.read();
  }
  expect(readers.map(({ got }) => got.length)).toEqual([3, ...crowd.map(() => 1)]);
  scene.settle(readers);
  for (const reader of readers) reader.check();
});

test("watchers that are behind at different revisions soon share their pages, also across turns", () => {
  const scene = new Scene();
  for (let at = 0; at < 1000; at++) scene.write([["k", "v".repeat(256)]]);
  const reads = spyOn(scene.node.machine, "getRecordAt");
  const readers = Array.from({ length: 40 }, (_, at) => new Reader(scene, { from: 2 + at }));
  scene.clock.lookMs = 0.1;
  scene.settle(readers);
  expect(readers.map(({ got }) => got.length)).toEqual(readers.map((_, at) => 1000 - at));
  expect(reads.mock.calls.length).toBeLessThan(40 * 128 + 1000);
});

test("one notice of room serves all blocked watchers of a connection, also if that takes many turns", () => {
  const scene = new Scene();
  const reader = new Reader(scene, { from: 2 });
  const pages = spyOn(reader, "page").mockImplementation(() => {});
  for (let count = 1; count < 50; count++) scene.watches.open(reader, selectionOf({}), 2);
  pages.mockClear();
  reader.isBacklogged = true;
  scene.write([["k", "v"]]);
  scene.settle([]);
  scene.clock.lookMs = shareMs.watchers / 10;
  reader.read();
  scene.watches.iterationEnds();
  expect(pages.mock.calls.length).toBeWithin(1, 50);
  scene.settle([]);
  expect(pages).toHaveBeenCalledTimes(50);
});
