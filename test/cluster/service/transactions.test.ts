import { expect, test } from "bun:test";
import { type Bytes, toUtf8 } from "../../../src/lib/bytes.ts";
import { ByteReader, ByteWriter } from "../../../src/lib/codec.ts";
import { method } from "../../../src/rpc/method.ts";
import { mayForward } from "../../../src/rpc/request.ts";
import { encodeCommand } from "../../../src/wire/command.ts";
import { nobody } from "../../../src/wire/command-head.ts";
import type { LogCommand } from "../../../src/wire/log-command.ts";
import { visitedKeysMax } from "../../../src/wire/state-limits.ts";
import type { Transaction, TxnOperation } from "../../../src/wire/transaction/transaction.ts";
import { decodeTransactionResult } from "../../../src/wire/transaction/transaction-result.ts";
import { type Machine, World } from "../../support/simulated/world.ts";
import { RawClient, type RawReply } from "./raw-client.ts";

// Goal: clients can propose transactions, and a refused one appends nothing to the log.
// Method: whole servers in memory, and a client that sends encoded commands.

async function started(
  count: number,
  limits?: World["limits"],
): Promise<{ world: World; client: RawClient }> {
  const world = new World(count, 1, limits);
  world.start();
  await world.until(() => world.leader !== undefined, "a leader");
  await world.run(200);
  return { world, client: new RawClient(world, world.leader!) };
}

async function answered(world: World, ...replies: RawReply[]): Promise<string[]> {
  await world.until(() => replies.every((reply) => reply.status !== undefined), "all are answered");
  return replies.map((reply) => reply.status!);
}

function transactionOf(...ifTrue: TxnOperation[]): Transaction {
  return { continuesAfterFailure: false, comparisons: [], ifTrue, ifFalse: [] };
}

function commandOf(transaction: Transaction, session?: LogCommand["session"]): Bytes {
  const writer = new ByteWriter();
  encodeCommand(writer, { type: "transaction", timeMs: 0, session, ...nobody, transaction });
  return writer.take();
}

const put = (key: string, value: string): TxnOperation => ({
  ...{ type: "put", key: toUtf8(key), value: toUtf8(value), returnsPrevious: false },
});
const add = (key: string, by: bigint): TxnOperation => ({ type: "add", key: toUtf8(key), by });
const remove = (key: string): TxnOperation => ({ type: "delete", key: toUtf8(key), returnsPrevious: false });
const get = (key: string): TxnOperation => ({ type: "get", key: toUtf8(key) });

async function lastIndex(world: World, machine: Machine): Promise<number> {
  const status = new RawClient(world, machine).call(method.status, 1000, () => {});
  await answered(world, status);
  return JSON.parse(status.value!).lastIndex;
}

test("a transaction is applied as a whole and returns the results of its operations, also through a follower", async () => {
  const { world, client } = await started(3);
  const follower = world.machines.find((machine) => machine !== world.leader)!;
  const transaction = transactionOf(put("a", "1"), add("n", 5n), get("a"));
  const replies = [
    client.propose(commandOf(transaction)),
    new RawClient(world, follower).propose(commandOf(transaction), mayForward),
  ];
  expect(await answered(world, ...replies)).toEqual(["OK", "OK"]);
  const results = replies.map(({ payload }) => decodeTransactionResult(new ByteReader(payload), transaction));
  expect(results.map(({ isTrue }) => isTrue)).toEqual([true, true]);
  expect(results.map(({ results: [, sum] }) => Number(sum!.sum)).sort()).toEqual([10, 5]);
  expect(replies.map(({ revision }) => revision).sort()).toEqual([2, 3]);
  await world.stop();
});

test("a failure that apply decides is done: it has a status, and the repeated command gets the same one", async () => {
  const { world, client } = await started(1);
  await answered(world, client.put("text", "x"), client.put("big", "9223372036854775807"));
  const cases: [TxnOperation, string][] = [
    [add("text", 1n), "ErrNotNumber"],
    [add("big", 1n), "ErrOverflow"],
    [{ type: "put", key: toUtf8("no"), value: undefined, returnsPrevious: false }, "ErrNoKey"],
  ];
  const bornMs = client.serverTimeMs;
  let sequence = 0;
  for (const [operation, status] of cases) {
    const session = { name: "s", sequence: ++sequence, acknowledged: 0, bornMs };
    const command = commandOf(transactionOf(put("changed", "1"), operation), session);
    expect(await answered(world, client.propose(command))).toEqual([status]);
    await answered(world, client.put("text", "1"), client.put("big", "1"), client.put("no", "1"));
    expect(await answered(world, client.propose(command))).toEqual([status]);
    await answered(world, client.put("text", "x"), client.put("big", "9223372036854775807"));
    await answered(world, client.propose(commandOf(transactionOf(remove("no")))));
  }
  expect(await answered(world, client.get("changed"))).toEqual(["ErrNoKey"]);
  await world.stop();
});

test("a repeated transaction gets its old results; those over 1 KiB only for ten seconds, and nothing is applied twice", async () => {
  const { world, client } = await started(1);
  await answered(world, client.put("large", "x".repeat(1100)));
  const bornMs = client.serverTimeMs;
  const session = (sequence: number) => ({ name: "s", sequence, acknowledged: 0, bornMs });
  const small = transactionOf(add("n", 1n));
  const smallCommand = commandOf(small, session(1));
  const sumOf = ({ payload }: RawReply) =>
    decodeTransactionResult(new ByteReader(payload), small).results[0]!.sum;
  const first = client.propose(smallCommand);
  await answered(world, first);
  await answered(world, client.put("n", "100"));
  const again = client.propose(smallCommand);
  expect(await answered(world, again)).toEqual(["OK"]);
  expect([sumOf(first), sumOf(again)]).toEqual([1n, 1n]);
  expect(again.revision).toBe(first.revision);

  const large = commandOf(transactionOf(add("n", 1n), get("large")), session(2));
  expect(await answered(world, client.propose(large))).toEqual(["OK"]);
  expect(await answered(world, client.propose(large))).toEqual(["OK"]);
  await world.run(10_100);
  expect(await answered(world, client.propose(large))).toEqual(["ErrResultGone"]);
  const n = client.get("n");
  await answered(world, n);
  expect(n.value).toBe("101");
  await world.stop();
});

test("long keys and values are refused in every place of a transaction, and append nothing", async () => {
  const { world, client } = await started(1, { keyBytes: 8, valueBytes: 16 });
  const before = await lastIndex(world, world.leader!);
  const [longKey, longValue] = ["k".repeat(9), "v".repeat(17)];
  const equal = { subject: "created", relation: "equal", operand: 0 } as const;
  const inFalse = { ...transactionOf(), ifFalse: [put("a", longValue)] };
  const cases: Transaction[] = [
    transactionOf(put(longKey, "1")),
    transactionOf(put("a", longValue)),
    transactionOf(add(longKey, 1n)),
    transactionOf(get(longKey)),
    transactionOf(remove(longKey)),
    transactionOf({ type: "transaction", transaction: transactionOf(put("a", "1"), put("a", longValue)) }),
    transactionOf({ type: "transaction", transaction: inFalse }),
    { ...transactionOf(), comparisons: [{ ...equal, keys: toUtf8(longKey) }] },
    inFalse,
  ];
  const replies = cases.map((transaction) => client.propose(commandOf(transaction)));
  expect(new Set(await answered(world, ...replies))).toEqual(new Set(["ErrTooLarge"]));
  expect(replies[1]!.text).toContain("The value has 17 bytes, at most 16 are allowed");
  expect(await lastIndex(world, world.leader!)).toBe(before);
  const allowed = transactionOf(put("k".repeat(8), "v".repeat(16)));
  expect(await answered(world, client.propose(commandOf(allowed)))).toEqual(["OK"]);
  await world.stop();
});

test("a transaction that cannot be decoded appends nothing, and neither does one that is nested too deep", async () => {
  const { world, client } = await started(1);
  const before = await lastIndex(world, world.leader!);
  const valid = commandOf(transactionOf(put("a", "1")));
  let nested = transactionOf(put("a", "1"));
  for (let depth = 0; depth < 8; depth++)
    nested = transactionOf({ type: "transaction", transaction: nested });
  const many = transactionOf(...Array.from({ length: 2 * visitedKeysMax + 1 }, () => get("a")));
  const cases = [valid.subarray(0, -1), new Uint8Array([...valid, 0]), commandOf(nested), commandOf(many)];
  const replies = cases.map((command) => client.propose(command));
  expect(new Set(await answered(world, ...replies))).toEqual(new Set(["NoKeyValue"]));
  expect(replies[2]!.text).toContain("nested more than 8 deep");
  expect(await lastIndex(world, world.leader!)).toBe(before);
  await world.stop();
});

test("a transaction that visits too many keys is done with ErrTooMuch, and changes nothing", async () => {
  const { world, client } = await started(1);
  const slice = (from: number) =>
    transactionOf(...Array.from({ length: visitedKeysMax / 2 }, (_, at) => put(`k${from + at}`, "v")));
  for (const from of [0, visitedKeysMax / 2, visitedKeysMax])
    expect(await answered(world, client.propose(commandOf(slice(from))))).toEqual(["OK"]);
  const range = { start: toUtf8("k"), end: undefined };
  const all = transactionOf({ type: "delete-range", range, returnsPrevious: false });
  expect(await answered(world, client.propose(commandOf(all)))).toEqual(["ErrTooMuch"]);
  expect(await answered(world, client.get("k0"))).toEqual(["OK"]);
  await world.stop();
});
