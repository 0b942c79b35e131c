import { expect, test } from "bun:test";
import { Prng } from "../../../src/env/prng.ts";
import { fromUtf8, toUtf8 } from "../../../src/lib/bytes.ts";
import type { ByteWriter } from "../../../src/lib/codec.ts";
import { ClientEnd, type ClientEndOptions } from "../../../src/rpc/client-end.ts";
import { method } from "../../../src/rpc/method.ts";
import type { CallResult } from "../../../src/rpc/pending-calls.ts";
import {
  attemptEveryMs,
  backOffMaxMs,
  checkEveryMs,
  keepAliveEveryMs,
  keepAliveMissesMax,
  silentChecks,
} from "../../../src/rpc/wire-limits.ts";
import { ManualClock, MemoryNet } from "../../support/simulated/memory-net.ts";
import { chance, clientHello, EchoService, peerHello } from "./echo-service.ts";

/** The longest time from the last answer to the dial of a second connection. */
const noticedMs = (silentChecks + 1) * checkEveryMs;
/** The longest time from `heal` until a new connection has its hello answered. */
const redialledMs = attemptEveryMs + 20;

/** A server and a ClientEnd on a network in memory. The test advances the clock. */
class World {
  readonly clock = new ManualClock();
  readonly net = new MemoryNet(this.clock, new Prng(11));
  readonly service = new EchoService({}, this);
  readonly end: ClientEnd;
  readonly told: string[] = [];

  constructor(isPeer: boolean, options: ClientEndOptions = {}) {
    const { address } = this.service;
    this.end = new ClientEnd(this, address, isPeer ? peerHello : clientHello, {
      ...(isPeer ? { keepConnected: { chance } } : {}),
      onConnected: () => this.told.push("connected"),
      onLost: (_, wasSilent) => this.told.push(wasSilent ? "silent" : "lost"),
      onDialFailed: ({ kind }) => this.told.push(`dial: ${kind}`),
      ...options,
    });
    this.clock.run(20);
  }

  get port(): number {
    return this.service.listener.port;
  }

  /** Makes a call. The returned list gets the result when it is known. */
  async call(body: string, timeoutMs: number, methodNumber: number = method.get): Promise<string[]> {
    const shown: string[] = [];
    const write = (writer: ByteWriter) => writer.raw(toUtf8(body));
    void this.end.call(methodNumber, write, timeoutMs).then((result) => shown.push(resultOf(result)));
    await Promise.resolve();
    return shown;
  }

  /** Advances the clock and lets promises resolve. */
  async run(ms: number): Promise<void> {
    this.clock.run(ms);
    for (let turn = 0; turn < 3; turn++) await Promise.resolve();
  }

  async close(): Promise<void> {
    const closed = Promise.all([this.end.close(), this.service.listener.close()]);
    this.clock.run(60_000);
    await closed;
    expect(this.clock.pendingCount).toBe(0);
  }
}

function resultOf(result: CallResult): string {
  return result.ok ? fromUtf8(result.body) : `${result.reason} wasSent=${result.wasSent}`;
}

test.each([1_000, 5_000, 40_000, 3_600_000])(
  "a peer is connected again soon after a silence of %d ms",
  async (silenceMs) => {
    const world = new World(true);
    world.net.silence(world.port);
    await world.run(silenceMs);
    expect(world.told[0]).toBe("connected");
    // The loss is not reported yet, because the connection may answer again.
    expect(world.told.slice(1).every((what) => what === "dial: silence")).toBe(true);
    world.net.heal(world.port);
    await world.run(redialledMs);
    expect(world.told.slice(-2)).toEqual(["silent", "connected"]);
    expect(await world.call("hello", 1000)).toEqual([]);
    await world.close();
  },
);

test("a dial without an answer makes several attempts, and the next dial follows at once", async () => {
  const world = new World(true);
  world.net.silence(world.port);
  await world.run(100_000);
  const dials = world.told.filter((what) => what === "dial: silence").length;
  // Each dial takes 2 s. With a wait of up to a second after each there would be fewer dials.
  expect(dials).toBeGreaterThan(45);
  expect(dials).toBeLessThan(52);
  expect(backOffMaxMs).toBe(1000);
  await world.close();
});

test("both sides keep an idle connection that answers pings", async () => {
  for (const isPeer of [true, false]) {
    const world = new World(isPeer);
    if (!isPeer) world.end.connect();
    await world.run(3_600_000);
    expect(world.told).toEqual(["connected"]);
    expect(world.service.listener.connectionCount).toBe(1);
    expect(world.service.hellos).toHaveLength(1);
    await world.close();
  }
});

test("a client is served soon after a silence, and calls made during the silence are reported as not sent", async () => {
  const world = new World(false);
  const first = await world.call("first", 1000);
  await world.run(50);
  expect(first).toEqual(["first"]);
  world.net.silence(world.port);
  const before = await world.call("before", 30_000);
  await world.run(noticedMs);
  const meanwhile = await world.call("meanwhile", 2500);
  await world.run(5000);
  expect(meanwhile).toEqual(["unreachable wasSent=false"]);
  expect(before).toEqual([]);
  const last = await world.call("last", 2500);
  await world.run(100);
  world.net.heal(world.port);
  await world.run(redialledMs);
  expect(before).toEqual(["lost wasSent=true"]);
  expect(last).toEqual(["last"]);
  await world.close();
});

test("a client notices a silence also when each of its calls has a short timeout", async () => {
  const world = new World(false);
  await world.call("first", 1000);
  await world.run(50);
  world.net.silence(world.port);
  for (let count = 0; count < 20; count++) {
    await world.call("short", 150);
    await world.run(200);
  }
  world.net.heal(world.port);
  await world.run(60_000);
  const after = await world.call("after", 1000);
  await world.run(redialledMs);
  expect(after).toEqual(["after"]);
  await world.close();
});

test("a silent connection that answers before the second one does is kept, with its waiting calls", async () => {
  const world = new World(false);
  await world.call("first", 1000);
  await world.run(50);
  const speakAgain = world.net.silence(world.port);
  const before = await world.call("before", 30_000);
  await world.run(noticedMs + 50);
  const meanwhile = await world.call("meanwhile", 30_000);
  speakAgain();
  await world.run(20);
  expect([before, meanwhile]).toEqual([["before"], ["meanwhile"]]);
  world.net.heal(world.port);
  await world.run(10_000);
  expect(world.told).toEqual(["connected"]);
  expect(world.service.hellos).toHaveLength(1);
  await world.close();
});

test("a process that was stopped does not treat its peers as silent", async () => {
  const world = new World(true);
  for (let count = 0; count < 50; count++) {
    world.clock.standStill(3000 + 100 * count);
    await world.run(250);
  }
  expect(world.told).toEqual(["connected"]);
  expect(world.service.hellos).toHaveLength(1);
  await world.close();
});

test("a long call keeps waiting while the server answers pings", async () => {
  const world = new World(false);
  const call = await world.call("never answered", 60_000, method.put);
  await world.run(59_000);
  expect(call).toEqual([]);
  await world.run(1100);
  expect(call).toEqual(["deadline wasSent=true"]);
  expect(world.told).toEqual(["connected"]);
  await world.close();
});

test("a server drops a connection that answers no ping for a minute, and keeps other connections", async () => {
  const world = new World(false);
  world.end.connect();
  await world.run(30);
  world.net.silence(world.port);
  world.net.heal(world.port);
  const idle = new ClientEnd(world, world.service.address, clientHello);
  idle.connect();
  await world.run(keepAliveEveryMs * keepAliveMissesMax);
  expect(world.service.closings).toEqual([]);
  await world.run(keepAliveEveryMs * 2);
  expect(world.service.closings.map(({ cause }) => cause)).toEqual(["lost"]);
  expect(world.service.closings[0]!.text).toBe(
    "nothing came from it for 75 s, although it was asked for a sign",
  );
  await world.run(3_600_000);
  expect(idle.isConnected).toBe(true);
  expect(world.service.hellos).toHaveLength(2);
  void idle.close();
  await world.close();
});

test("close resolves at once during a silence", async () => {
  const world = new World(true);
  world.net.silence(world.port);
  await world.run(5000);
  let isClosed = false;
  void world.end.close().then(() => {
    isClosed = true;
  });
  await world.run(10);
  expect(isClosed).toBe(true);
  await world.run(keepAliveEveryMs * (keepAliveMissesMax + 1));
  await world.close();
});

test("check finds out whether an idle connection is silent, and calls onSilent", async () => {
  const world = new World(false);
  let silences = 0;
  world.end.onSilent = () => silences++;
  world.end.check();
  await world.run(20);
  await world.call("first", 1000);
  await world.run(10_000);
  world.end.check();
  await world.run(10_000);
  expect([silences, world.end.isReady]).toEqual([0, true]);
  world.net.silence(world.port);
  await world.run(60_000);
  expect([silences, world.end.isReady]).toEqual([0, true]);
  world.end.check();
  await world.run(noticedMs);
  expect([silences, world.end.isReady]).toEqual([1, false]);
  // No call waits, so the end does not dial before the next call.
  expect(world.told).toEqual(["connected"]);
  await world.close();
});
