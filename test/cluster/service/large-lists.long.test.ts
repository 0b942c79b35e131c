// Goal: a large list of etcd's API is read once if memory allows, arrives intact either way, and stays within the budget.
// Method: a real member and a real budget. The test is the transport, so it decides when each client reads.
import { afterAll, beforeAll, expect, spyOn, test } from "bun:test";
import { defaultLimitsFor } from "../../../src/config/memory-defaults.ts";
import { Scope } from "../../../src/env/tasks/scope.ts";
import { decode } from "../../../src/etcd-format/wire/decode.ts";
import { encode } from "../../../src/etcd-format/wire/encode.ts";
import { fromUtf8, toUtf8 } from "../../../src/lib/bytes.ts";
import { answerRange } from "../../../src/protocols/etcd/kv/range.ts";
import { RowEncoder } from "../../../src/protocols/etcd/kv/row-encoder.ts";
import { callBytesMax, OutputBudget } from "../../../src/protocols/etcd/output-budget.ts";
import { Reservation } from "../../../src/rpc/memory/reservation.ts";
import { ownSource } from "../../../src/service/caller.ts";
import { queryOf } from "../../../src/wire/query.ts";
import { World } from "../../support/simulated/world.ts";

const mebibyte = 2 ** 20;
const keys = Array.from({ length: 120 }, (_, at) => `key${1000 + at}`);
const valueOfKey = (key) => Buffer.alloc(100_000, key);
const caller = { source: ownSource, timeoutMs: 5000, isGone: false };

let world: World;
const db = () => world.leader.server.services.member.db;
beforeAll(async () => {
  world = new World(1);
  world.start();
  await world.until(() => world.leader !== undefined, "a leader");
  for (const key of keys) await world.wait(db().put(caller, toUtf8(key), valueOfKey(key)));
});
afterAll(() => world.stop());

class ObservedBudget extends OutputBudget {
  bytes = 0;
  peakBytes = 0;

  constructor(memoryMebibytes) {
    super(new Scope(world.clock), defaultLimitsFor(memoryMebibytes * mebibyte, 8 * mebibyte));
  }

  add(bytes) {
    super.add(bytes);
    this.bytes += bytes;
    this.peakBytes = Math.max(this.peakBytes, this.bytes);
  }
}

/** Begins a list whose client reads nothing before `read`. */
function list(budget, options = {}) {
  const [parts, cleanups, reading] = [[], [], Promise.withResolvers()];
  const memory = new Reservation();
  let [announced, unsent] = [0, 0];
  const drain = () => {
    budget.add(-unsent);
    unsent = 0;
  };
  const call = {
    ...caller,
    source: { ...ownSource, memory },
    db: db(),
    budget,
    header: (revision) => ({ revision }),
    encode: (draft) => encode("RangeResponse", draft),
    atEnd: (cleanup) => cleanups.push(cleanup),
    begin: (bytes) => {
      announced = bytes;
    },
    write: (part) => {
      parts.push(part);
      unsent += part.length;
      budget.add(part.length);
    },
    room: async () => unsent > callBytesMax && reading.promise.then(drain),
  };
  const query = queryOf({ start: toUtf8("a"), end: toUtf8("z") }, options);
  const ended = answerRange(call, query, false).finally(() => {
    for (const cleanup of cleanups) cleanup();
  });
  const read = async () => {
    reading.resolve();
    await world.wait(ended);
    drain();
    const message = Buffer.concat(parts);
    const { kvs, count, more } = decode("RangeResponse", message);
    const isIntact = kvs.every(({ key, value }) => valueOfKey(fromUtf8(key)).equals(value));
    expect([message.length, isIntact, count, more]).toEqual([announced, true, 120n, "limit" in options]);
    return kvs.map(({ key }) => fromUtf8(key));
  };
  const cancel = async () => {
    reading.reject(new Error("cancelled"));
    await ended.catch(drain);
  };
  return { read, cancel, memory, unsentBytes: () => unsent };
}

const orders = [
  [{}, keys],
  [{ limit: 110 }, keys.slice(0, 110)],
  [{ isDescending: true }, keys.toReversed()],
  [{ sortBy: "modified", isDescending: true, limit: 110 }, keys.slice(10).reverse()],
];

test.each(orders)(
  "the list %j reads only those rows twice that exceed the spare memory",
  async (options, wanted) => {
    using added = spyOn(RowEncoder.prototype, "add");
    expect(await list(new ObservedBudget(2048), options).read()).toEqual(wanted);
    expect(added).toHaveBeenCalledTimes(wanted.length);
    added.mockClear();
    // 84 rows fill the spare 8 MiB.
    expect(await list(new ObservedBudget(256), options).read()).toEqual(wanted);
    expect(added).toHaveBeenCalledTimes(2 * wanted.length - 84);
  },
);

test.each([
  [256, 16],
  [2048, 64],
])("with %d MiB, a slow reader and eight lists at once take about %d MiB at most", async (memory, tight) => {
  const budget = new ObservedBudget(memory);
  const slow = list(budget);
  await world.run(500);
  const lists = [...orders, ...orders].map(([options, wanted]) => [list(budget, options), wanted]);
  await world.run(500);
  for (const [each, wanted] of [...lists, [slow, keys]]) expect(await each.read()).toEqual(wanted);
  // While memory is tight, each call may still fill its own backlog.
  expect(budget.peakBytes).toBeLessThan(tight * mebibyte + 9 * (callBytesMax + 100_100));
  expect(budget.bytes).toBe(0);
});

test.each([256, 2048])(
  "with %d MiB, slow readers hold up no other answer, and leave no memory",
  async (memory) => {
    const [budget, lists] = [new ObservedBudget(memory), []];
    while (lists.length < 6) {
      lists.push(list(budget));
      await world.run(500);
    }
    expect([budget.isTight, lists.at(-1).memory.bytes]).toEqual([false, 0]);
    for (const each of lists) expect(each.unsentBytes()).toBeLessThan(mebibyte);
    expect(lists.reduce((sum, each) => sum + each.memory.bytes + each.unsentBytes(), 0)).toBe(budget.bytes);
    for (const each of lists) await each.cancel();
    expect([budget.bytes, lists[0].memory.bytes]).toEqual([0, 0]);
  },
);
