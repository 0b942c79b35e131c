import { afterEach, expect, test } from "bun:test";
import { toUtf8 } from "../../../src/lib/bytes.ts";
import { ByteReader } from "../../../src/lib/codec.ts";
import { method } from "../../../src/rpc/method.ts";
import { mayForward } from "../../../src/rpc/request.ts";
import { expireCommand, joinedRenewCommand, renewCommand } from "../../../src/wire/command.ts";
import { decodeLeasePage, leasesRead } from "../../../src/wire/lease/lease-read.ts";
import { decodePage } from "../../../src/wire/range-read.ts";
import { renewalsMax, ttlMsMax } from "../../../src/wire/state-limits.ts";
import type { TxnOperation } from "../../../src/wire/transaction/transaction.ts";
import { decodeTransactionResult } from "../../../src/wire/transaction/transaction-result.ts";
import { type Machine, World } from "../../support/simulated/world.ts";
import {
  bytesOf,
  commandOf,
  grant,
  head,
  leaseId,
  put,
  renewedIn,
  transactionOf,
} from "../../support/state/timed-replica.ts";
import { RawClient, type RawReply } from "./raw-client.ts";

// Goal: leases and keys end at their time and not before, whatever happens to the leader.
// Method: whole servers in memory and in virtual time, and clients that send encoded commands.

const lease = leaseId(1);
const key = toUtf8("a");
let world: World;

afterEach(() => world.stop());

async function start(count = 3, prepare = (_: Machine) => {}): Promise<RawClient> {
  world = new World(count);
  for (const machine of world.machines) prepare(machine);
  world.start();
  return nextLeader();
}

async function nextLeader(old?: Machine): Promise<RawClient> {
  await world.until(() => world.leader !== undefined && world.leader !== old, "a leader");
  await world.run(60);
  return new RawClient(world, world.leader!);
}

async function answer(reply: RawReply): Promise<RawReply> {
  await world.until(() => reply.status !== undefined, "an answer");
  return reply;
}

async function run(client: RawClient, ...operations: TxnOperation[]): Promise<RawReply["status"]> {
  return (await answer(client.propose(commandOf(operations)))).status;
}

async function remainingMs(client: RawClient): Promise<number | undefined> {
  const { payload } = await answer(client.range(leasesRead(lease), mayForward));
  return decodeLeasePage(new ByteReader(payload)).leases[0]?.remainingMs;
}

async function lastIndex(client: RawClient): Promise<number> {
  return JSON.parse((await answer(client.call(method.status, 1000, () => {}))).value!).lastIndex;
}

function follower(): Machine {
  return world.machines.find((machine) => machine.isRunning && machine !== world.leader)!;
}

test("a change of the leader neither restarts a lease nor shortens it", async () => {
  let client = await start();
  await run(client, grant(lease, 4_000), put("a", { lease }));
  for (let round = 0; round < 2; round++) {
    await world.run(1_000);
    const beforeMs = (await remainingMs(client))!;
    const [old, other] = [world.leader!, follower()];
    // For longer than the lease has left, there is no majority.
    old.crash();
    other.mute(true);
    await world.run(3_500);
    other.mute(false);
    client = await nextLeader();
    world.start();
    expect(await remainingMs(client)).toBeWithin(beforeMs - 100, beforeMs + 100);
  }
  await world.run((await remainingMs(client))! - 30);
  expect((await answer(client.get("a"))).status).toBe("OK");
  await world.run(60);
  expect((await answer(client.get("a"))).status).toBe("ErrNoKey");
});

test("a stuck former leader does not end a lease that its successor has renewed", async () => {
  const first = await start();
  const old = world.leader!;
  await run(first, grant(lease, 200), put("a", { lease }));
  const before = await lastIndex(first);
  old.mute(true);
  await world.run(250);
  const status = first.call(method.status, 1000, () => {});
  const client = await nextLeader(old);
  old.mute(false);
  // The old leader has proposed the end of the lease, and could not commit it.
  expect(JSON.parse((await answer(status)).value!).lastIndex).toBe(before + 1);
  for (let round = 0; round < 20; round++, await world.run(80))
    expect(renewedIn((await answer(client.propose(renewCommand([lease])))).payload)).toEqual([200]);
  expect(await remainingMs(first)).toBeGreaterThan(0);
  expect((await answer(client.get("a"))).status).toBe("OK");
});

test("a leader that cannot commit does not fill its log with clock commands while a lease exists", async () => {
  const client = await start();
  await run(client, grant(lease, 60_000));
  for (const machine of world.machines) machine.isDiskHung = machine !== world.leader;
  client.propose(renewCommand([lease]));
  const before = await lastIndex(client);
  await world.run(2_000);
  expect((await lastIndex(client)) - before).toBeLessThan(30);
  for (const machine of world.machines) machine.isDiskHung = false;
});

test("a renewal that follows a revocation is never acknowledged", async () => {
  const client = await start();
  await run(client, grant(lease, 10_000));
  const revoked = client.propose(commandOf([{ type: "revoke", lease }]));
  const renewed = await answer(client.propose(renewCommand([lease])));
  expect([revoked.status, renewedIn(renewed.payload)]).toEqual(["OK", [0]]);
});

test("a renewal gets no answer before a majority has stored it", async () => {
  const client = await start();
  await run(client, grant(lease, 10_000));
  for (const machine of world.machines) machine.isDiskHung = machine !== world.leader;
  const renewed = client.propose(renewCommand([lease]));
  await world.run(200);
  expect(renewed.status).toBeUndefined();
  for (const machine of world.machines) machine.isDiskHung = false;
  expect(renewedIn((await answer(renewed)).payload)).toEqual([10_000]);
});

test("the renewals of one turn share a log entry, and each gets its own answer, also through a follower", async () => {
  const client = await start();
  const numbers = Array.from({ length: 50 }, (_, at) => 1 + at);
  await run(client, ...numbers.map((number) => grant(leaseId(number), 1_000 * number)));
  for (const via of [client, new RawClient(world, follower())]) {
    const before = await lastIndex(client);
    const replies = numbers.map((number) =>
      via.propose(renewCommand([leaseId(99), leaseId(number)]), mayForward),
    );
    for (const [at, reply] of replies.entries())
      expect(renewedIn((await answer(reply)).payload)).toEqual([0, 1_000 * (at + 1)]);
    // The network delivers the requests in several pieces, so they arrive in several turns.
    expect(await lastIndex(client)).toBeWithin(before + 1, before + numbers.length / 2);
  }
  const large = [1, 2].map(() => client.propose(renewCommand(new Array(renewalsMax).fill(lease))));
  for (const reply of large) expect(renewedIn((await answer(reply)).payload)).toHaveLength(renewalsMax);
});

test("a put-if-absent right after the time to live succeeds", async () => {
  const client = await start(1);
  const comparisons = [{ subject: "created", relation: "equal", keys: key, operand: 0 }] as const;
  const ifTrue = [put("a", { expiry: { ttlMs: 57 } }), { type: "get", key } as const];
  // The expiry of the key "clock" shows when the servers have refused to put the key.
  const ifFalse = [
    put("clock", { expiry: { ttlMs: 10_000 } }),
    { type: "get", key: toUtf8("clock") } as const,
  ];
  const transaction = { ...transactionOf(ifTrue), comparisons, ifFalse };
  const replies: RawReply[] = [];
  for (; replies.length < 500; await world.run(1))
    replies.push(client.propose(bytesOf({ type: "transaction", ...head, transaction })));
  let expires = 0;
  for (const reply of replies) {
    const { isTrue, results } = decodeTransactionResult(
      new ByteReader((await answer(reply)).payload),
      transaction,
    );
    const found = results[1]!.record!.expires!;
    expect(isTrue).toBe(found - (isTrue ? 57 : 10_000) >= expires);
    if (isTrue) expires = found;
  }
});

test("while the cluster is down, the time of a key passes and the time of a lease does not", async () => {
  await run(await start(1), grant(lease, 1_000), put("a", { lease }), put("b", { expiry: { ttlMs: 1_000 } }));
  world.machines[0]!.crash();
  await world.run(2_000);
  world.start();
  const client = await nextLeader();
  expect([(await answer(client.get("a"))).status, (await answer(client.get("b"))).status]).toEqual([
    "OK",
    "ErrNoKey",
  ]);
});

test("a leader whose wall clock is a day ahead expires no key", async () => {
  const client = await start();
  await run(client, put("a", { expiry: { ttlMs: 5_000 } }));
  world.leader!.clock!.skewMs = 86_400_000;
  await world.run(2_500);
  expect((await answer(client.get("a"))).status).toBe("OK");
});

test("a backlog of expired keys is worked off without any client, and then the log rests", async () => {
  const client = await start(1);
  await run(client, ...Array.from({ length: 5_000 }, (_, at) => put(`key${at}`, { expiry: { ttlMs: 10 } })));
  await world.run(200);
  const [page, before] = [await answer(client.range({ keys: [toUtf8("key999")] })), await lastIndex(client)];
  expect(decodePage(new ByteReader(page.payload), "records").count).toBe(0);
  await world.run(500);
  expect(await lastIndex(client)).toBe(before);
});

test("bad times, ids and renewals are refused with the reason, and append nothing", async () => {
  const client = await start(1);
  const before = await lastIndex(client);
  const session = { name: "s", sequence: 1, acknowledged: 0, bornMs: client.serverTimeMs };
  const renewals = [{ principal: 0, ids: new Uint8Array(8) }];
  const badTimes = [0, 9, ttlMsMax + 1].flatMap((ttlMs) => [
    grant(lease, ttlMs),
    put("a", { expiry: { ttlMs } }),
  ]);
  for (const [command, text] of [
    ...badTimes.map((operation) => [commandOf([operation]), "wanted 10 ms to 10 years"] as const),
    [commandOf([put("a", { expiry: { atMs: Number.MAX_SAFE_INTEGER } })]), "invalid timestamp"],
    [commandOf([grant(leaseId(0), 1_000)]), "stands for no lease"],
    [renewCommand([]), "0 bytes of ids"],
    [renewCommand(new Array(renewalsMax + 1).fill(lease)), `more than ${renewalsMax} leases`],
    [joinedRenewCommand([]), "one list of ids"],
    [bytesOf({ type: "renew", ...head, session, renewals }), "no session"],
    [expireCommand(0, 2 ** 50, 100), "Clients cannot propose"],
  ] as const)
    expect(await answer(client.propose(command))).toMatchObject({
      status: "NoKeyValue",
      text: expect.stringContaining(text),
    });
  for (const wrong of [{ keys: [key] }, { isReverse: true }, { revision: 1 }])
    expect((await answer(client.range({ ...leasesRead(), ...wrong }))).status).toBe("NoKeyValue");
  expect(await lastIndex(client)).toBe(before);
});

test("a repeated grant or revocation gets its first result, and a new one fails", async () => {
  const client = await start(1);
  await lastIndex(client);
  const bornMs = client.serverTimeMs;
  const statuses: unknown[] = [];
  for (const [at, operation] of [grant(lease, 10_000), { type: "revoke", lease } as const].entries()) {
    const session = { name: "s", sequence: 1 + at, acknowledged: 0, bornMs };
    const command = bytesOf({
      type: "transaction",
      ...head,
      session,
      transaction: transactionOf([operation]),
    });
    for (const each of [command, command, commandOf([operation])])
      statuses.push((await answer(client.propose(each))).status);
  }
  expect(statuses).toEqual(["OK", "OK", "ErrLeaseExists", "OK", "OK", "ErrNoLease"]);
  expect(await run(client, put("b"), put("a", { lease }))).toBe("ErrNoLease");
  expect((await answer(client.get("b"))).status).toBe("ErrNoKey");
});
