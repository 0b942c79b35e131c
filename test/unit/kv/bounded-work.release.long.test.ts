import { afterAll, expect, test } from "bun:test";
import { TransactionSteps } from "../../../src/kv/transaction/transaction-steps.ts";
import { KeySet } from "../../../src/kv/users/key-set.ts";
import { MergingIterator } from "../../../src/leveldb/read/merging-iterator.ts";
import { Store } from "../../../src/leveldb/store.ts";
import { fromHex, toUtf8 } from "../../../src/lib/bytes.ts";
import { ByteReader, ByteWriter } from "../../../src/lib/codec.ts";
import {
  bytesOfCommand,
  compactCommand,
  expireCommand,
  featureLevelCommand,
  joinedRenewCommand,
  sessionlessPut,
  sweepCommand,
  usersCommand,
} from "../../../src/wire/command.ts";
import { writeHead } from "../../../src/wire/command-head.ts";
import { rangeOfPrefix } from "../../../src/wire/key-range.ts";
import { queryOf } from "../../../src/wire/query.ts";
import * as limits from "../../../src/wire/state-limits.ts";
import { decodeTransactionResult } from "../../../src/wire/transaction/transaction-result.ts";
import { isThorough } from "../../support/repetitions.ts";
import { eachSeed } from "../../support/seed.ts";
import {
  bytesOf,
  commandOf,
  grant,
  head,
  leaseId,
  put,
  TimedReplica,
  transactionOf,
} from "../../support/state/timed-replica.ts";

const putCommand = (key, value) => bytesOfCommand(sessionlessPut(key, value));

// Goal: the work of a command has a bound, however it repeats its parts, and all replicas reach a limit at the same place.
// Method: count the calls and bytes that cost time, below the state machine, and stop a command that exceeds its bound.

let [work, workMax] = [0, Infinity];
let lastSteps;
const restorers = [
  ...["next", "seek"].map((name) => [MergingIterator.prototype, name, () => 1]),
  [MergingIterator.prototype, "compareKey", (_, iterator) => iterator.key().length >> 12],
  ...["get", "getHead", "getWholeHead", "put", "delete"].map((name) => [Store.prototype, name, () => 1]),
  [Store.prototype, "getRecord", (record) => 1 + (record?.value.length >> 13)],
  [ByteWriter.prototype, "bytes", (_, __, bytes) => bytes.length >> 13],
  [Buffer, "compare", (_, __, one, other) => Math.min(one.length, other.length) >> 14],
  [KeySet.prototype, "has", () => 1],
  [
    TransactionSteps.prototype,
    "run",
    (_, steps) => {
      lastSteps = steps;
      return 0;
    },
  ],
].map(([owner, name, costOf]) => {
  const original = owner[name];
  owner[name] = function (a, b, c, d) {
    const result = original.call(this, a, b, c, d);
    work += costOf(result, this, a, b);
    if (work > workMax) throw new Error(`the command has done more than ${workMax} units of work`);
    return result;
  };
  return () => (owner[name] = original);
});
afterAll(() => restorers.map((restore) => restore()));

/** Reaching `effortMax` takes ten seconds and more. So, except with SLOW=1, everything is this many times as dear. */
const scale = isThorough ? 1 : 128;
const effortBound = (3 * limits.effortMax) / scale;

function statusWithin(bound, replica, command) {
  const prices = { ...limits.effortOf };
  for (const name of Object.keys(prices)) limits.effortOf[name] *= scale;
  [work, workMax] = [0, bound];
  try {
    return replica.propose(command).status;
  } finally {
    workMax = Infinity;
    Object.assign(limits.effortOf, prices);
  }
}

const range = rangeOfPrefix(toUtf8("k"));
const lease = leaseId(1);
const mebibytes = (count) => new Uint8Array(count << 20);
const nameOf = (at) => `k${100_000 + at}`;
const times = (count, make) => Array.from({ length: count }, (_, at) => make(at));
const query = (fields) => ({ type: "query", query: queryOf(range, { reads: "count", ...fields }) });
const get = (name) => ({ type: "get", key: toUtf8(name) });
const remove = (name) => ({ type: "delete", key: toUtf8(name), returnsPrevious: false });
const nested = (operations, more) => ({
  type: "transaction",
  transaction: { ...transactionOf(operations), ...more },
});
/** Nearly as many parts as a transaction may have. */
const most = (make) => times(limits.transactionPartsMax - 100, make);

function fill(replica, prng, fields) {
  const count = prng.int(3_000, 4_000);
  replica.run(...times(count, (at) => put(nameOf(at), fields)));
  if (prng.chance(1, 2)) replica.flush();
  return count;
}

/** Each prepares a state, and returns the operations, their status, and the bound of their work. */
const worstTransactions = {
  "keys that are newer than the revision"(replica, prng) {
    fill(replica, prng);
    return [most(() => query({ revision: 1 })), "ErrTooMuch", effortBound];
  },
  "keys that were deleted at the revision, and put again"(replica, prng) {
    fill(replica, prng);
    const { revision } = replica.run({ type: "clear", range, returnsPrevious: false });
    fill(replica, prng);
    return [most(() => query({ revision })), "ErrTooMuch", effortBound];
  },
  "old tombstones in a gap with late ones"(replica, prng) {
    const count = fill(replica, prng);
    const late = times(3, (at) => `${nameOf(1_000 * at + prng.int(20, 900))}+`);
    replica.run(...times(count, (at) => remove(nameOf(at))), ...late.map((name) => put(name)));
    const revisions = late.map((name) => replica.run(remove(name)).revision - 1);
    replica.run(query());
    return [times(2_000, () => query({ revision: prng.pick(revisions) })), "OK", 4 * count + 2_000 * 40];
  },
  "overdue keys"(replica, prng) {
    replica.run(grant(lease, 100));
    fill(replica, prng, prng.pick([{ lease }, { expiry: { ttlMs: 100 } }]));
    replica.nowMs += 100;
    const kinds = [query(), { type: "range", range, reads: "keys", limit: 1 }, { type: "clear", range }];
    return [most(() => prng.pick(kinds)), "ErrTooMuch", effortBound];
  },
  "long keys"(replica, prng) {
    const puts = times(50, (at) => put(nameOf(at).padEnd(65_000, ".")));
    replica.run(...puts.splice(0, prng.pick([0, 50])));
    return [[...puts, ...most(() => query())], "ErrTooMuch", effortBound];
  },
  "sorts of its own values"() {
    const puts = times(2, (at) => put(nameOf(at), { value: mebibytes(7) }));
    return [[...puts, ...most(() => query({ reads: "heads", sortBy: "value" }))], "ErrTooMuch", effortBound];
  },
  "results that are taken back"() {
    const failing = times(4_900, () => nested([get("k"), put("missing", { value: undefined })]));
    const operations = [put("k", { value: mebibytes(15) }), nested(failing, { continuesAfterFailure: true })];
    return [operations, isThorough ? "OK" : "ErrTooMuch", effortBound];
  },
  "large values that it has deleted"(replica) {
    replica.run(...times(2, (at) => put(nameOf(at), { value: mebibytes(4) })));
    const operations = times(limits.visitedKeysMax - 1, (at) => (at < 2 ? remove : get)(nameOf(at % 2)));
    return [operations, "OK", 2 * limits.visitedKeysMax];
  },
  "live keys in comparisons and ranges"(replica, prng) {
    fill(replica, prng);
    const comparisons = [{ subject: "count", relation: "equal", keys: range, operand: 1 }];
    const kinds = [nested([], { comparisons }), { type: "range", range, reads: "records", limit: 0 }];
    return [times(9_000, () => prng.pick(kinds)), "ErrTooMuch", 3 * limits.visitedKeysMax];
  },
  "large values in comparisons"(replica) {
    replica.run(...times(2, (at) => put(nameOf(at), { value: mebibytes(4) })));
    const comparisons = most(() => ({
      subject: "value",
      relation: "not-equal",
      keys: range,
      operand: toUtf8(""),
    }));
    return [[nested([], { comparisons })], "ErrTooMuch", (2 * limits.readBytesMax) >> 13];
  },
  "clears and revocations that are taken back"(replica, prng) {
    replica.run(grant(lease, 100));
    fill(replica, prng, { lease });
    const kinds = [{ type: "revoke", lease }, { type: "clear", range }, query()];
    const failing = times(6_000, () => nested([prng.pick(kinds), put("missing", { value: undefined })]));
    return [[nested(failing, { continuesAfterFailure: true })], "ErrTooMuch", 2 * limits.scannedKeysMax];
  },
};

test.each(Object.keys(worstTransactions))(
  "a transaction does bounded work with %s",
  (name) => {
    eachSeed(isThorough ? 1 : 2, (prng) => {
      const replica = new TimedReplica(6);
      const [operations, status, bound] = worstTransactions[name](replica, prng);
      expect(statusWithin(bound, replica, commandOf([put("written"), ...operations]))).toBe(status);
      expect(replica.machine.get(toUtf8("written")) !== undefined).toBe(status === "OK");
      replica.db.close();
    });
  },
  600_000,
);

test("at level 5, a transaction that passes many newer keys applies as it was released", () => {
  eachSeed(1, (prng) => {
    const replica = new TimedReplica(5);
    const count = Math.ceil(limits.effortMax / scale / fill(replica, prng)) + 1;
    const command = () => commandOf(times(count, () => query({ revision: 1 })));
    expect(statusWithin(Infinity, replica, command())).toBe("OK");
    replica.propose(featureLevelCommand(6));
    expect(statusWithin(Infinity, replica, command())).toBe("ErrTooMuch");
  });
}, 600_000);

test("the work of the other commands does not follow the size of the state", () => {
  eachSeed(1, (prng) => {
    const replica = new TimedReplica(6);
    for (const first of [0, 10_000, 20_000])
      replica.run(
        ...times(10_000, (at) => put(nameOf(first + at), { expiry: { ttlMs: prng.int(10, 100) } })),
      );
    replica.run(...times(1_000, (at) => remove(nameOf(at))));
    const { rows } = replica.machine.findOutdated(undefined, () => true);
    replica.nowMs += 100;
    for (const [command, bound] of [
      [putCommand(toUtf8(nameOf(5_000)), toUtf8("")), 10],
      [bytesOf({ type: "delete", ...head, key: toUtf8(nameOf(5_001)) }), 10],
      [sweepCommand(0, rows), 6 * limits.sweptRowsMax],
      [expireCommand(0, replica.wallMs, limits.expireCountMax), 5 * limits.expireCountMax],
      [compactCommand(0, 0), 10],
      [bytesOf({ type: "clock", ...head, wallMs: 2e12 }), 10],
      [bytesOf({ type: "boots", ...head, boots: new Map() }), 10],
      [featureLevelCommand(6), 10],
      [usersCommand({ type: "add-role", role: "r" }), 10],
    ])
      expect(["OK", "ErrNoKey"]).toContain(statusWithin(bound, replica, command));
  });
});

test("renewals check the keys of a lease once for each user", () => {
  eachSeed(1, (prng) => {
    const replica = new TimedReplica(6);
    replica.run(grant(lease, 100));
    const count = fill(replica, prng, { lease });
    for (const at of times(13, String))
      replica.propose(usersCommand({ type: "add-user", user: at, hash: "" }));
    replica.propose(usersCommand({ type: "grant-role", user: "12", role: "admin" }));
    replica.propose(usersCommand({ type: "enable" }));
    const command = joinedRenewCommand(
      times(limits.renewalsMax, (at) => ({ principal: 1 + (at % 12), ids: fromHex(lease) })),
    );
    const author = {
      principal: 13,
      userGeneration: 1,
      permissionRevision: replica.machine.users.meta.revision,
    };
    writeHead(command, replica.nowMs, author);
    work = 0;
    expect([replica.apply(command).status, work]).toEqual(["OK", 12 * count]);
  });
});

test("queries of the past find the right keys and spend the same effort, whatever a replica's files and gaps are", () => {
  eachSeed(isThorough ? 40 : 4, (prng) => {
    const replicas = times(3, () => new TimedReplica(6));
    const [, merged, cold] = replicas;
    cold.isCold = true;
    const [live, changedAt, states] = [new Set(), new Map(), [undefined, new Set()]];
    for (let step = 0; step < 40; step++) {
      const [first, isPut] = [prng.int(0, 600), step === 0 || prng.chance(2, 5)];
      const names = times(prng.pick([1, 1, 30, 400]), (at) => nameOf(first + at)).filter(
        (name) => isPut || live.has(name),
      );
      for (const replica of replicas) replica.run(...names.map((name) => (isPut ? put(name) : remove(name))));
      const { revision, compactRevision } = cold.machine;
      for (const name of names) {
        changedAt.set(name, revision);
        live[isPut ? "add" : "delete"](name);
      }
      states[revision] = new Set(live);
      const floor = prng.chance(1, 6) ? prng.int(compactRevision, revision) : compactRevision;
      for (const replica of replicas) replica.propose(compactCommand(floor, 0));
      merged.flush();
      merged.db.compactRange();
      if (prng.chance(1, 3)) cold.flush();
      if (prng.chance(1, 8)) cold.restart(cold.log);
      const revisions = times(6, () => prng.pick([revision, prng.int(floor, revision)]));
      const operations = revisions.map((at) => query({ revision: at }));
      const { laterKey, keyByte } = limits.effortOf;
      let effort = 0;
      for (const at of revisions)
        for (const [name, last] of changedAt)
          if (states[at].has(name)) effort += 8 * keyByte;
          else if (last > at) effort += 8 * keyByte + laterKey;
      for (const replica of replicas) {
        const { results } = decodeTransactionResult(
          new ByteReader(replica.run(...operations).payload),
          transactionOf(operations),
        );
        expect([results.map(({ count }) => count), lastSteps.effort]).toEqual([
          revisions.map((at) => states[at].size),
          effort,
        ]);
      }
    }
  });
});
