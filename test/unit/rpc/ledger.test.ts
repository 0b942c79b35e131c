import { expect, test } from "bun:test";
import { Prng } from "../../../src/env/prng.ts";
import { ByteWriter } from "../../../src/lib/codec.ts";
import { Connection } from "../../../src/rpc/connection.ts";
import { beginFrame, endFrame, frameKind } from "../../../src/rpc/frame.ts";
import { Account, type Holder, Ledger } from "../../../src/rpc/memory/ledger.ts";
import { Reservation } from "../../../src/rpc/memory/reservation.ts";
import { freedBytesMax } from "../../../src/rpc/wire-limits.ts";
import { ManualClock } from "../../support/simulated/memory-net.ts";

class FakeHolder implements Holder {
  readonly memory = new Reservation();
  isCut = false;
  readonly #account: Account;

  constructor(account: Account) {
    this.#account = account;
    account.add(this);
  }

  terminate(): void {
    this.isCut = true;
    this.memory.release();
    this.#account.delete(this);
  }
}

test("over the limit the links that hold the most are cut off, and no more links than necessary", () => {
  let collections = 0;
  const account = new Account("clients", 1_000, () => collections++);
  const holders = Array.from({ length: 10 }, () => new FakeHolder(account));
  holders.forEach((holder, at) => {
    holder.memory.resize(20 * at);
  });
  expect(account.bytes).toBe(900);
  holders[0]!.memory.resize(120);
  // The sum is 1,020. Without the largest part, 180, it is below seven eighths of the limit.
  expect(holders.map(({ isCut }) => isCut)).toEqual([...new Array(9).fill(false), true]);
  expect(account.bytes).toBe(840);
  expect(collections).toBe(1);
});

test("the garbage collector runs after much memory was freed, and not after small pieces", () => {
  let collections = 0;
  const account = new Account("clients", 1_000_000_000, () => collections++);
  const holder = new FakeHolder(account);
  for (let count = 0; count < freedBytesMax / 1_000; count++)
    for (const bytes of [2_000, 0]) holder.memory.resize(bytes);
  expect(collections).toBe(0);
  for (let count = 0; count < 5; count++)
    for (const bytes of [freedBytesMax / 2, 0]) holder.memory.resize(bytes);
  expect(collections).toBe(2);
});

test("for random changes the sum is correct and stays below the limit", () => {
  const prng = new Prng(7);
  const account = new Account("clients", 5_000);
  let holders = Array.from({ length: 30 }, () => new FakeHolder(account));
  for (let step = 0; step < 3_000; step++) {
    prng.pick(holders).memory.resize(prng.int(0, 900));
    holders = holders.map((holder) => (holder.isCut ? new FakeHolder(account) : holder));
    expect(account.bytes).toBe(holders.reduce((sum, { memory }) => sum + memory.bytes, 0));
    expect(account.bytes).toBeLessThanOrEqual(5_000);
  }
});

test("over the limit of all ports, the fullest port gives way, although another has the largest connection", () => {
  const clock = new ManualClock();
  const ledger = new Ledger(clock, 1_600);
  const [quiet, full] = [0, 1].map(() => new Account("clients", 1_000, undefined, ledger));
  const large = new FakeHolder(quiet);
  for (let count = 0; count < 10; count++) new FakeHolder(full).memory.resize(100);
  large.memory.resize(600);
  clock.run(1);
  expect(ledger.bytes).toBe(1_600);
  large.memory.resize(700);
  clock.run(1);
  expect([quiet.bytes, full.bytes, ledger.bytes]).toEqual([700, 700, 1_400]);
});

test("in any order of reserving, resizing and releasing, an account has the bytes of the live reservations", () => {
  const prng = new Prng(11);
  const account = new Account("clients", 2 ** 30);
  const isLive = (one) => one === undefined || (!one.isReleased && isLive(one.parent));
  for (let round = 0; round < 50; round++) {
    const holder = new FakeHolder(account);
    const all = [{ memory: holder.memory, bytes: 0 }];
    for (let step = 0; step < 60; step++) {
      const [one, dice, bytes] = [prng.pick(all), prng.int(0, 9), prng.int(0, 900) / 7];
      if (dice < 5) all.push({ parent: one, memory: one.memory.reserve(bytes), bytes });
      else if (dice < 8) Object.assign(one, { bytes }).memory.resize(bytes);
      else Object.assign(one, { isReleased: true }).memory.release();
      expect(account.bytes).toBe(all.filter(isLive).reduce((sum, each) => sum + Math.ceil(each.bytes), 0));
    }
    holder.terminate();
  }
});

/** A connection on a socket that takes at most `room` bytes. */
function connect(account: Account) {
  const clock = new ManualClock();
  const closings: string[] = [];
  const socket = {
    remote: "client:1",
    room: 0,
    write(bytes: Uint8Array, from = 0, to = bytes.length) {
      const count = Math.min(to - from, this.room);
      this.room -= count;
      return count;
    },
    shutdown() {},
    terminate() {},
  };
  const connection = new Connection(
    clock,
    socket,
    { frame() {}, closed: (_, closing) => closings.push(closing.text) },
    { side: "accepted" },
  );
  connection.establish();
  connection.link.countIn(account);
  return { clock, closings, socket, connection };
}

function request(bytes: number): Uint8Array {
  const output = new ByteWriter();
  const start = beginFrame(output, frameKind.request, 1, 1);
  output.raw(new Uint8Array(bytes));
  endFrame(output, start);
  return output.take();
}

test("a connection counts unfinished frames and unread replies until they are complete or read", () => {
  const account = new Account("clients", 100_000_000);
  const { clock, connection, socket } = connect(account);
  const idle = account.bytes;
  connection.link.data(request(100_000).subarray(0, 60_000));
  expect(account.bytes - idle).toBeGreaterThanOrEqual(60_000);
  connection.link.data(request(100_000).subarray(60_000));
  expect(account.bytes).toBe(idle);
  connection.begin(frameKind.reply, 1, 1)!.raw(new Uint8Array(400_000));
  connection.end();
  connection.flush();
  expect(account.bytes - idle).toBeGreaterThan(390_000);
  socket.room = 1_000_000;
  connection.link.drain();
  expect(account.bytes).toBe(idle);
  const first = connection.memory.reserve(300);
  expect(account.bytes - idle).toBe(300);
  first.release();
  expect(account.bytes).toBe(idle);
  const late = connection.memory.reserve(70);
  connection.link.data(request(100_000).subarray(0, 60_000));
  connection.terminate({ cause: "lost", text: "enough" });
  clock.run(1);
  expect(account.bytes).toBe(0);
  late.release();
  expect(account.bytes).toBe(0);
});

test("a frame without progress is cut off, and a slow frame is not", () => {
  const { clock, closings, connection } = connect(new Account("clients", 100_000_000));
  const bytes = request(10_000);
  connection.checkProgress(1_000);
  connection.link.data(bytes.subarray(0, 500));
  connection.checkProgress(1_000);
  connection.link.data(bytes.subarray(500, 1_500));
  connection.checkProgress(1_000);
  // The frame is complete, and the next one has as many bytes as the old one had. That is progress.
  connection.link.data(bytes.subarray(1_500));
  connection.link.data(bytes.subarray(0, 1_501));
  connection.checkProgress(1_000);
  expect(connection.isOpen).toBe(true);
  connection.link.data(bytes.subarray(1_501, 2_500));
  connection.checkProgress(1_000);
  clock.run(1);
  expect(closings).toEqual(["a frame has stalled after 2500 bytes"]);
});
