/** Goal: a state that cannot be used is not fetched without end, and ends no process. */

import { expect, test } from "bun:test";
import { adminCalls, adminCallsById } from "../../../src/api/admin-calls.ts";
import { askOnce } from "../../../src/api/call.ts";
import { Prng } from "../../../src/env/prng.ts";
import { Scope } from "../../../src/env/tasks/scope.ts";
import { ByteReader, ByteWriter } from "../../../src/lib/codec.ts";
import { KvraftError } from "../../../src/lib/error.ts";
import { adminHandlersOf } from "../../../src/protocols/native/handlers.ts";
import type { NodeId } from "../../../src/raft/types.ts";
import { SnapshotFetch } from "../../../src/replica/snapshot-fetch.ts";
import { method } from "../../../src/rpc/method.ts";
import { encodeAnswerHead, encodeRefusal } from "../../../src/rpc/reply.ts";
import { decodeRequestHead } from "../../../src/rpc/request.ts";
import { Snapshots } from "../../../src/service/snapshots.ts";
import { statusNumber } from "../../../src/wire/result-status.ts";
import { ManualClock } from "../../support/simulated/memory-net.ts";

const [one, two] = ["1".repeat(16), "2".repeat(16)] as [NodeId, NodeId];

function askThrough(call) {
  return (from, ...asked) => askOnce({ call: (...attempt) => call(from, ...attempt) }, ...asked);
}

/** Returns a node whose source answers with the bytes that `write` writes. */
function fetching(write: (number: number, body: ByteWriter) => void) {
  const clock = new ManualClock();
  const asked: string[] = [];
  const lines: string[] = [];
  const events: string[] = [];
  const fetch = new SnapshotFetch({
    scope: new Scope(clock),
    config: { timings: { electionMinMs: electionMs } },
    space: { freeBytes: Infinity, lackedSnapshot: undefined },
    level: 1,
    store: {
      sequence: 50,
      beginInstall: () => ({
        isFinishing: false,
        add: () => {},
        finish: () => events.push("finish"),
        abandon: () => events.push("abandon"),
      }),
    },
    driver: { applied: { index: 5, term: 1 }, applier: { beginInstall: () => true } },
    peers: peersThrough((from: string, number: number) => {
      if (number === method.openSnapshot) asked.push(from);
      const body = new ByteWriter();
      write(number, body);
      return Promise.resolve({ ok: true, body: body.take() });
    }),
    log: (_, line: string) => lines.push(line),
    failed: (error: Error) => events.push(error.message),
    snapshotInstalled: () => {},
  });
  const offer = async (from: NodeId, ms: number): Promise<void> => {
    for (let passed = 0; passed < ms; passed += 50) {
      fetch.offered(from);
      await new Promise((resolve) => setImmediate(resolve));
      clock.run(50);
    }
  };
  return { asked, lines, events, offer };
}

test("a corrupt state is requested less and less often, but another source is asked at once", async () => {
  const { asked, lines, offer } = fetching((_, body) =>
    encodeRefusal(body, statusNumber("ErrLevelDB"), {
      retryable: false,
      wasProposed: false,
      leader: "",
      text: "a run is corrupt",
    }),
  );
  await offer(one, 60_000);
  expect(asked.length).toBeGreaterThan(5);
  expect(asked.length).toBeLessThan(15);
  expect(lines.length).toBe(asked.length);
  asked.length = 0;
  await offer(two, 50);
  expect(asked).toEqual([two]);
});

test("a newer state with a smaller revision is refused", async () => {
  const { lines, events, offer } = fetching((number, body) => {
    encodeAnswerHead(body, statusNumber("OK"), { term: 1, revision: 40 });
    if (number === method.openSnapshot)
      adminCalls.openSnapshot.response.write(body, {
        token: 1,
        index: 9,
        term: 1,
        revision: 40,
        bytes: 10,
        level: 1,
      });
    else
      adminCalls.readSnapshot.response.write(body, { rows: new Uint8Array(0), end: { rowCount: 0, crc: 0 } });
  });
  await offer(one, 50);
  expect(events).toEqual(["abandon"]);
  expect(lines.at(-1)).toContain("the offered state has revision 40, but this node already has revision 50");
});

test("a state with a higher level than this node supports is not fetched, and the node ends", async () => {
  const { events, offer } = fetching((_, body) => {
    encodeAnswerHead(body, statusNumber("OK"), { term: 1, revision: 60 });
    adminCalls.openSnapshot.response.write(body, {
      token: 1,
      index: 9,
      term: 1,
      revision: 60,
      bytes: 10,
      level: 2,
    });
  });
  await offer(one, 50);
  expect(events).toEqual([
    "Cannot use the state of the cluster: it has level 2, and this build supports levels up to 1; use a newer build",
  ]);
});

test("a state with a wrong checksum is dropped before anything is replaced", async () => {
  for (const [crc, wanted] of [
    [0, "finish"],
    [1, "abandon"],
  ] as const) {
    const { lines, events, offer } = fetching((number, body) => {
      encodeAnswerHead(body, statusNumber("OK"), { term: 1, revision: 60 });
      if (number === method.openSnapshot)
        adminCalls.openSnapshot.response.write(body, {
          token: 1,
          index: 9,
          term: 1,
          revision: 60,
          bytes: 10,
          level: 1,
        });
      else
        adminCalls.readSnapshot.response.write(body, { rows: new Uint8Array(0), end: { rowCount: 0, crc } });
    });
    await offer(one, 50);
    expect(events[0]).toBe(wanted);
    expect(lines.some((line) => line.includes("the checksum of the received rows is wrong"))).toBe(crc === 1);
  }
});

const electionMs = 300;

/**
 * Returns a transfer from the source `one`, with `pieceMs` milliseconds for each piece. The sources in `silent` never
 * answer.
 */
function slowFetching(pieceMs: number, pieceCount: number) {
  const clock = new ManualClock();
  const opened: { readonly from: string; readonly atMs: number }[] = [];
  const silent = new Set<string>();
  const gone = new Set<string>();
  const lines: string[] = [];
  let isFinished = false;
  const answer = (from: string, number: number, write: (body: ByteWriter) => void): Uint8Array => {
    const request = new ByteWriter();
    write(request);
    const body = new ByteWriter();
    encodeAnswerHead(body, statusNumber("OK"), { term: 1, revision: 60 });
    if (number === method.openSnapshot) {
      opened.push({ from, atMs: clock.monotonicMs() });
      adminCalls.openSnapshot.response.write(body, {
        token: 1,
        index: 9,
        term: 1,
        revision: 60,
        bytes: 10,
        level: 1,
      });
      return body.take();
    }
    const isLast = request.take().at(-1) === pieceCount - 1;
    adminCalls.readSnapshot.response.write(body, {
      rows: new Uint8Array(0),
      end: isLast ? { rowCount: 0, crc: 0 } : undefined,
    });
    return body.take();
  };
  const fetch = new SnapshotFetch({
    scope: new Scope(clock),
    config: { timings: { electionMinMs: electionMs } },
    space: { freeBytes: Infinity, lackedSnapshot: undefined },
    level: 1,

    store: {
      sequence: 50,
      beginInstall: () => ({
        isFinishing: false,
        add: () => {},
        finish: () => {
          isFinished = true;
        },
        abandon: () => {},
      }),
    },
    driver: { applied: { index: 5, term: 1 }, applier: { beginInstall: () => true } },
    peers: peersThrough(
      (from: string, number: number, write: (body: ByteWriter) => void, timeoutMs: number) =>
        new Promise((resolve) => {
          if (gone.has(from)) return resolve({ ok: false, reason: "lost", text: "it cannot be reached" });
          clock.after(pieceMs, () => {
            if (!silent.has(from)) resolve({ ok: true, body: answer(from, number, write) });
          });
          clock.after(timeoutMs, () => resolve({ ok: false, reason: "lost", text: "no answer" }));
        }),
    ),
    log: (_, line: string) => lines.push(line),
    snapshotInstalled: () => {},
  });
  /** Lets time pass. The leader of each moment offers the state with every heartbeat. */
  const run = async (ms: number, leader: () => NodeId | undefined): Promise<void> => {
    for (let passed = 0; passed < ms && !isFinished; passed += 10) {
      const from = leader();
      if (passed % 50 === 0 && from !== undefined) fetch.offered(from);
      await new Promise((resolve) => setImmediate(resolve));
      clock.run(10);
      await new Promise((resolve) => setImmediate(resolve));
    }
  };
  return { clock, opened, silent, gone, lines, run, isFinished: () => isFinished };
}

test("a transfer from a paused source starts again at the new leader within an election timeout", async () => {
  const { clock, opened, silent, run, isFinished } = slowFetching(20, 100);
  await run(500, () => one);
  silent.add(one);
  // There is no leader for a while, so there is no other source.
  await run(400, () => undefined);
  expect(opened.length).toBe(1);
  const electedMs = clock.monotonicMs();
  await run(5000, () => two);
  expect(opened.map(({ from }) => from)).toEqual([one, two]);
  expect(opened[1]!.atMs - electedMs).toBeLessThan(electionMs);
  expect(isFinished()).toBe(true);
});

test("a source that pauses before its first answer is replaced, too", async () => {
  const { clock, opened, silent, run, isFinished } = slowFetching(20, 10);
  silent.add(one);
  await run(100, () => one);
  const electedMs = clock.monotonicMs();
  await run(5000, () => two);
  expect(opened.map(({ from }) => from)).toEqual([two]);
  expect(opened[0]!.atMs - electedMs).toBeLessThan(2 * electionMs);
  expect(isFinished()).toBe(true);
});

test("a source that still answers is kept while the leadership changes, even if it is slow", async () => {
  for (const pieceMs of [20, 250, 800]) {
    const { clock, opened, run, isFinished } = slowFetching(pieceMs, 40);
    await run(pieceMs * 4, () => one);
    await run(60_000, () => (Math.floor(clock.monotonicMs() / 1000) % 2 === 0 ? two : one));
    expect([pieceMs, opened.map(({ from }) => from)]).toEqual([pieceMs, [one]]);
    expect(isFinished()).toBe(true);
  }
});

test("a slow source that has ended is replaced as fast as a fast one", async () => {
  const { clock, opened, gone, run, isFinished } = slowFetching(5_000, 4);
  await run(12_000, () => one);
  gone.add(one);
  await run(4_000, () => undefined);
  const electedMs = clock.monotonicMs();
  await run(60_000, () => two);
  expect(opened.map(({ from }) => from)).toEqual([one, two]);
  expect(opened[1]!.atMs - electedMs).toBeLessThan(electionMs + 5_000 + 100);
  expect(isFinished()).toBe(true);
});

/** Fetches 60 pieces from the real sender, over a link that loses some requests and replies. */
async function fetchOverLink(lostPercent: number, seed: number, delayMs = 10, fullAt = -1) {
  const [clock, prng, applied] = [new ManualClock(), new Prng(seed), { index: 9, term: 1 }];
  const seen = { pieces: [] as number[], underWayMax: 0, isFinished: false };
  let [next, underWay] = [0, 0];
  const read = () => (next < 60 ? new Uint8Array(100_000).fill(next++) : undefined);
  const scanDurable = () => ({
    applied,
    sequence: 60,
    bytes: 1,
    rows: 60,
    historyFloor: 1,
    read,
    close() {},
  });
  const replica = { store: { applied, scanDurable }, driver: { applied }, machine: { featureLevel: 1 } };
  const sender = new Snapshots(
    { ...replica, clock, config: { limits: { transferBytesPerSecond: 2e7 } } },
    () => undefined,
  );
  const call = (_from, number, write) =>
    new Promise((resolve) => {
      seen.underWayMax = Math.max(seen.underWayMax, ++underWay);
      const isLost = () => number === method.readSnapshot && prng.int(1, 100) <= lostPercent;
      const [request, reply] = [new ByteWriter(), new ByteWriter()];
      const end = (ok) =>
        void clock.after(delayMs, () => {
          underWay--;
          resolve({ ok, body: reply.take(), reason: "lost" });
        });
      if (isLost()) return end(false);
      write(request);
      const reader = new ByteReader(request.take());
      decodeRequestHead(reader);
      const { name, request: asked, response } = adminCallsById.get(number)!;
      adminHandlersOf({ snapshots: sender } as never, () => "")[name](asked.read(reader), {
        peer: two,
        remainingMs: 1000,
        answered(answer) {
          encodeAnswerHead(reply, statusNumber("OK"), { term: 1, revision: 60 });
          response.write(reply, answer);
          end(!isLost());
        },
        refused(status, text) {
          encodeRefusal(reply, statusNumber(status), {
            retryable: false,
            wasProposed: false,
            leader: "",
            text,
          });
          end(true);
        },
      });
    });
  const beginInstall = ({ consumed, refused }) => ({
    add(rows) {
      seen.pieces.push(rows[0]);
      if (rows[0] === fullAt) clock.after(0, () => refused(new KvraftError("NO_SPACE", "the disk is full")));
      consumed(rows.length);
    },
    finish() {
      seen.isFinished = true;
    },
    abandon() {},
  });
  const driver = { applied: { index: 5 }, applier: { beginInstall: () => true, abandonInstall() {} } };
  new SnapshotFetch({
    scope: new Scope(clock),
    config: { timings: { electionMinMs: electionMs } },
    space: { freeBytes: Infinity, lackedSnapshot: undefined },
    level: 1,
    peers: peersThrough(call),
    driver,
    store: { sequence: 50, keepHeads() {}, splitFiles() {}, beginInstall },
    log() {},
  } as never).offered(one);
  for (let turn = 0; turn < 3000 && !seen.isFinished; turn++) {
    await new Promise(setImmediate);
    clock.run(delayMs);
  }
  return seen;
}

const whole = { pieces: [...Array(60).keys()], isFinished: true };

test("a member asks ahead, but not on a slow link", async () => {
  expect(await fetchOverLink(0, 1)).toEqual({ ...whole, underWayMax: 4 });
  expect(await fetchOverLink(0, 1, 1500)).toEqual({ ...whole, underWayMax: 1 });
});

test("a transfer that asks ahead goes on after lost requests and replies", async () => {
  for (let seed = 1; seed <= 20; seed++)
    expect(await fetchOverLink(10, seed), `seed ${seed}`).toMatchObject(whole);
});

test("no piece is added after the store has found no space for an earlier one", async () => {
  expect(await fetchOverLink(0, 1, 10, 3)).toMatchObject({ pieces: [0, 1, 2, 3], isFinished: false });
});

function peersThrough(call) {
  return { ask: askThrough(call) };
}
