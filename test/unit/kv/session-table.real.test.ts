import { expect, test } from "bun:test";
import { plainResult, type Result } from "../../../src/kv/result.ts";
import { type SessionRecords, SessionTable } from "../../../src/kv/session-table.ts";
import type { Bytes } from "../../../src/lib/bytes.ts";
import { DecodeError } from "../../../src/lib/codec.ts";
import type { SessionStamp } from "../../../src/wire/command-head.ts";
import {
  keptPayloadBytesMax,
  keptPayloadOverheadBytes,
  sessionLifeMs,
  sessionResultsMax,
  sessionsMax,
} from "../../../src/wire/state-limits.ts";
import { processorMs } from "../../support/processor-time.ts";

const noRecords: SessionRecords = { read: () => expect.unreachable(), write: () => expect.unreachable() };

const t0 = 1_000_000;
/** The user of all these sessions. */
const user = 7;

function stamp(name: string, sequence: number, acknowledged = 0, bornMs = t0): SessionStamp {
  return { name, sequence, acknowledged, bornMs };
}

function ok(revision: number): Result {
  return plainResult("OK", revision);
}

/** Applies a command that must be admitted. */
function apply(table: SessionTable, one: SessionStamp, index: number, clockMs = t0): void {
  expect(table.admit(one, user, clockMs)).toEqual({ kind: "apply" });
  table.record(one, user, index, clockMs, ok(index));
}

const ended = { kind: "refuse", status: "ErrSessionEnded" } as const;
const outOfOrder = { kind: "refuse", status: "ErrOutOfOrder" } as const;

test("a duplicate gets the original result, also much later", () => {
  const table = new SessionTable(noRecords);
  for (let sequence = 1; sequence <= 5; sequence++) apply(table, stamp("s", sequence), 10 + sequence);
  for (let sequence = 1; sequence <= 5; sequence++)
    expect(table.admit(stamp("s", sequence), user, t0 + sessionLifeMs)).toEqual({
      kind: "duplicate",
      result: ok(10 + sequence),
    });
});

test("only the command after the last one is applied: a gap is refused and changes nothing", () => {
  const table = new SessionTable(noRecords);
  expect(table.admit(stamp("s", 2), user, t0)).toEqual(outOfOrder);
  apply(table, stamp("s", 1), 1);
  expect(table.admit(stamp("s", 3), user, t0)).toEqual(outOfOrder);
  apply(table, stamp("s", 2), 2);
  apply(table, stamp("s", 3), 3);
});

test("acknowledged results are dropped, and a duplicate of such a command is refused and never applied", () => {
  const table = new SessionTable(noRecords);
  for (let sequence = 1; sequence <= 4; sequence++) apply(table, stamp("s", sequence), sequence);
  apply(table, stamp("s", 5, 3), 5);
  expect(table.admit(stamp("s", 3), user, t0)).toEqual(ended);
  expect(table.admit(stamp("s", 4), user, t0)).toEqual({ kind: "duplicate", result: ok(4) });
});

test("a late or repeated acknowledgement changes nothing", () => {
  const table = new SessionTable(noRecords);
  for (let sequence = 1; sequence <= 4; sequence++) apply(table, stamp("s", sequence), sequence);
  apply(table, stamp("s", 5, 4), 5);
  apply(table, stamp("s", 6, 2), 6);
  expect(table.admit(stamp("s", 5), user, t0)).toEqual({ kind: "duplicate", result: ok(5) });
});

test("the number of kept results is limited, and a further command must wait for an acknowledgement", () => {
  const table = new SessionTable(noRecords);
  for (let sequence = 1; sequence <= sessionResultsMax; sequence++)
    apply(table, stamp("s", sequence), sequence);
  const next = sessionResultsMax + 1;
  expect(table.admit(stamp("s", next), user, t0)).toEqual(outOfOrder);
  expect(table.admit(stamp("s", 1), user, t0)).toEqual({ kind: "duplicate", result: ok(1) });
  apply(table, stamp("s", next, 1), next);
  expect(restored(table).admit(stamp("s", 2), user, t0)).toEqual({ kind: "duplicate", result: ok(2) });
});

test("a session expires exactly one session life after its last command", () => {
  const table = new SessionTable(noRecords);
  apply(table, stamp("s", 1), 1);
  apply(table, stamp("s", 2), 2, t0 + sessionLifeMs);
  expect(table.admit(stamp("s", 3), user, t0 + 2 * sessionLifeMs)).toEqual({ kind: "apply" });
  expect(table.admit(stamp("s", 3), user, t0 + 2 * sessionLifeMs + 1)).toEqual(ended);
});

test("no retry opens an expired session again, not even its first command", () => {
  const table = new SessionTable(noRecords);
  apply(table, stamp("s", 1), 1);
  for (const later of [1, 2, sessionLifeMs, 1e12])
    expect(table.admit(stamp("s", 1), user, t0 + sessionLifeMs + later)).toEqual(ended);
});

test("a session that was born ahead of the log's time lives for a full life after its birth", () => {
  const table = new SessionTable(noRecords);
  const born = t0 + 50_000;
  apply(table, stamp("s", 1, 0, born), 1);
  expect(table.admit(stamp("s", 1, 0, born), user, born + sessionLifeMs).kind).toBe("duplicate");
  expect(table.admit(stamp("s", 1, 0, born), user, born + sessionLifeMs + 1)).toEqual(ended);
});

test("an evicted session is never opened again by its own retry, also after a restart", () => {
  const table = new SessionTable(noRecords, 0, 2);
  apply(table, stamp("a", 1, 0, t0), 1);
  apply(table, stamp("b", 1, 0, t0 + 1), 2);
  apply(table, stamp("c", 1, 0, t0 + 2), 3);
  expect(table.size).toBe(2);
  for (const one of [table, restored(table, 2)]) {
    expect(one.admit(stamp("a", 1, 0, t0), user, t0)).toEqual(ended);
    expect(one.admit(stamp("a", 2, 0, t0), user, t0)).toEqual(ended);
    expect(one.admit(stamp("b", 1, 0, t0 + 1), user, t0).kind).toBe("duplicate");
    expect(one.admit(stamp("d", 1, 0, t0 + 1), user, t0)).toEqual({ kind: "apply" });
  }
});

test("the session without a command for the longest time is evicted, not the oldest one", () => {
  const table = new SessionTable(noRecords, 0, 2);
  apply(table, stamp("a", 1), 1);
  apply(table, stamp("b", 1, 0, t0 + 1), 2);
  apply(table, stamp("a", 2), 3);
  apply(table, stamp("c", 1, 0, t0 + 2), 4);
  expect(table.admit(stamp("a", 3), user, t0)).toEqual({ kind: "apply" });
  expect(table.admit(stamp("b", 2, 0, t0 + 1), user, t0)).toEqual(ended);
});

test("expired sessions are removed before others are evicted, and keep no session from opening", () => {
  const table = new SessionTable(noRecords, 0, 2);
  const later = t0 + sessionLifeMs + 1;
  apply(table, stamp("a", 1), 1);
  apply(table, stamp("b", 1, 0, later - 10), 2, later - 10);
  apply(table, stamp("c", 1, 0, later - 20), 3, later);
  expect(table.size).toBe(2);
  expect(table.bornFloorMs).toBe(0);
});

test("two sessions with the same name differ by their birth", () => {
  const table = new SessionTable(noRecords);
  apply(table, stamp("s", 1), 1);
  expect(table.admit(stamp("s", 1, 0, t0 + 5), user, t0)).toEqual(ended);
  const later = t0 + sessionLifeMs + 1;
  apply(table, stamp("s", 1, 0, later), 2, later);
  expect(table.admit(stamp("s", 2), user, later)).toEqual(ended);
  expect(table.admit(stamp("s", 1, 0, later), user, later)).toEqual({ kind: "duplicate", result: ok(2) });
});

test("a session answers only the user who has opened it", () => {
  const table = new SessionTable(noRecords);
  apply(table, stamp("s", 1), 1);
  for (const one of [table, restored(table)])
    for (const sequence of [1, 2]) {
      expect(one.admit(stamp("s", sequence), user + 1, t0)).toEqual(ended);
      expect(one.admit(stamp("s", sequence), user, t0).kind).toBe(sequence === 1 ? "duplicate" : "apply");
    }
});

/** Records a command with a payload of this many bytes. */
function applyReturning(table: SessionTable, one: SessionStamp, index: number, bytes: number): void {
  expect(table.admit(one, user, t0)).toEqual({ kind: "apply" });
  table.record(one, user, index, t0, { ...ok(index), payload: new Uint8Array(bytes).fill(index) });
}

/** Returns what a duplicate of each command gets: the number of bytes, or "gone". */
function keptIn(table: SessionTable, ...stamps: SessionStamp[]): (number | string)[] {
  return stamps.map((one) => {
    const admission = table.admit(one, user, t0);
    if (admission.kind !== "duplicate") return admission.kind;
    const { status, payload } = admission.result;
    return status === "ErrResultGone" ? "gone" : payload.length;
  });
}

test("the payload of the oldest log entry of all sessions is dropped first, also after a restart", () => {
  // The limit allows three of these payloads.
  const room = 3 * (1000 + keptPayloadOverheadBytes);
  let table = new SessionTable(noRecords, 0, 10, room);
  const [a1, a2, a3, b1, b2] = [stamp("a", 1), stamp("a", 2), stamp("a", 3), stamp("b", 1), stamp("b", 2)];
  applyReturning(table, b1, 1, 1000);
  applyReturning(table, a1, 2, 1000);
  applyReturning(table, b2, 3, 1000);
  // After a restart the table reads "b" first, because of its activity. But of the next two payloads, "a" has the older
  // one.
  const records = table.takeChanges().map(({ name, record }) => ({ name, record: record! }));
  const again = new SessionTable(noRecords, 0, 10, room);
  again.load(records);
  for (table of [table, again]) {
    applyReturning(table, a2, 4, 1000);
    expect(keptIn(table, b1, a1, b2, a2)).toEqual(["gone", 1000, 1000, 1000]);
    applyReturning(table, a3, 5, 1000);
    expect(keptIn(table, b1, a1, b2, a2, a3)).toEqual(["gone", "gone", 1000, 1000, 1000]);
    expect(keptIn(restored(table), b1, a1, b2, a2, a3)).toEqual(["gone", "gone", 1000, 1000, 1000]);
  }
});

test("the payloads that a revocation drops stay gone after a restart, and later ones are kept", () => {
  const table = new SessionTable(noRecords, 0, 10, 1000 + keptPayloadOverheadBytes);
  applyReturning(table, stamp("a", 1), 1, 1000);
  table.takeChanges();
  table.dropPayloadsOf(new Set([user]));
  for (const each of [restored(table), table]) {
    expect(keptIn(each, stamp("a", 1))).toEqual(["gone"]);
    applyReturning(each, stamp("a", 2), 2, 1000);
    expect(keptIn(each, stamp("a", 2))).toEqual([1000]);
  }
});

test("a loss of rights reads no parked session, because all of them together would take seconds", () => {
  const stored = new Map<string, Bytes>();
  let reads = 0;
  const records: SessionRecords = {
    read: (name) => {
      reads++;
      return stored.get(name)!;
    },
    write: ({ name, record }) => void stored.set(name, record!),
  };
  const table = new SessionTable(records, 0, 10, 10_000, 0);
  applyReturning(table, stamp("a", 1), 1, 100);
  table.record(stamp("b", 1), user, 2, t0, { status: "ErrNoKey", revision: 2, payload: new Uint8Array(100) });
  table.dropPayloadsOf(new Set([user]));
  expect([stored.size, reads]).toEqual([2, 0]);
  expect(keptIn(table, stamp("a", 1), stamp("b", 1))).toEqual(["gone", 100]);
});

test("a payload that was acknowledged, or whose session has ended, takes no memory", () => {
  const table = new SessionTable(noRecords, 0, 2, 2 * (1000 + keptPayloadOverheadBytes));
  applyReturning(table, stamp("a", 1), 1, 1000);
  for (let sequence = 2; sequence <= 20; sequence++)
    applyReturning(table, stamp("a", sequence, sequence - 1), sequence, 1000);
  applyReturning(table, stamp("b", 1, 0, t0 + 1), 21, 1000);
  expect(keptIn(table, stamp("a", 20), stamp("b", 1, 0, t0 + 1))).toEqual([1000, 1000]);
  // The third session ends "b", which was quiet for the longest. The payload of "a" is older, and stays.
  apply(table, stamp("a", 21, 19), 22);
  applyReturning(table, stamp("c", 1, 0, t0 + 2), 23, 1000);
  expect(keptIn(table, stamp("a", 20), stamp("c", 1, 0, t0 + 2))).toEqual([1000, 1000]);
});

test("a payload is kept if it is not longer than the limit", () => {
  const table = new SessionTable(noRecords);
  applyReturning(table, stamp("a", 1), 1, keptPayloadBytesMax);
  applyReturning(table, stamp("a", 2), 2, keptPayloadBytesMax + 1);
  for (const one of [table, restored(table)])
    expect(keptIn(one, stamp("a", 1), stamp("a", 2))).toEqual([keptPayloadBytesMax, "gone"]);
});

test("a stored session with missing or additional bytes is refused", () => {
  const table = new SessionTable(noRecords);
  apply(table, stamp("s", 1), 1);
  applyReturning(table, stamp("s", 2), 300, 5);
  const record = table.takeChanges()[0]!.record!;
  for (let length = 0; length < record.length; length++)
    expect(() =>
      new SessionTable(noRecords).load([{ name: "s", record: record.subarray(0, length) }]),
    ).toThrow(DecodeError);
  const longer = new Uint8Array([...record, 0]);
  expect(() => new SessionTable(noRecords).load([{ name: "s", record: longer }])).toThrow(DecodeError);
});

test("a session that ends before it was stored leaves nothing to store", () => {
  const table = new SessionTable(noRecords, 0, 2);
  for (let at = 1; at <= 1_000; at++) apply(table, stamp(`s${at}`, 1, 0, t0 + at), at);
  expect(table.takeChanges().map(({ name }) => name)).toEqual(["s999", "s1000"]);
  expect(table.hasChanges).toBe(false);
});

test("the record of an ended session is deleted before a new session with its name is stored", () => {
  const table = new SessionTable(noRecords, 0, 1);
  apply(table, stamp("a", 1, 0, t0), 1);
  table.takeChanges();
  const later = t0 + sessionLifeMs + 1;
  apply(table, stamp("a", 1, 0, later), 2, later);
  expect(table.takeChanges(1)).toEqual([{ name: "a", record: undefined }]);
  expect(table.takeChanges(1)[0]!.record).toBeDefined();
  // The second session ends before it was stored, so only the record of the first one must be deleted.
  apply(table, stamp("a", 2, 0, later), 3, later);
  apply(table, stamp("b", 1, 0, later + 1), 4, later);
  apply(table, stamp("c", 1, 0, later + 2), 5, later);
  expect(table.takeChanges()).toMatchObject([{ name: "a", record: undefined }, { name: "c" }]);
});

test("changes are taken in slices, and a session that changes again in between is taken again", () => {
  const table = new SessionTable(noRecords);
  for (let at = 1; at <= 5; at++) apply(table, stamp(`s${at}`, 1, 0, t0 + at), at);
  const namesOf = (count: number) => table.takeChanges(count).map(({ name }) => name);
  expect(namesOf(2)).toEqual(["s1", "s2"]);
  apply(table, stamp("s1", 2, 0, t0 + 1), 6);
  expect(namesOf(2)).toEqual(["s3", "s4"]);
  expect(namesOf(2)).toEqual(["s5", "s1"]);
  expect(table.hasChanges).toBe(false);
});

test("opening a session takes the same time with many sessions, also when all others have just expired", () => {
  const [few, many] = [new SessionTable(noRecords, 0, 64), new SessionTable(noRecords)];
  let index = 0;
  const open = (table: SessionTable, clockMs: number) => {
    const one = stamp(`s${++index}`, 1, 0, clockMs + index);
    table.record(one, user, index, clockMs, ok(index));
  };
  while (many.size < sessionsMax) open(many, t0);
  while (few.size < 64) open(few, t0);
  /** Returns the best of several rounds. A busy machine makes some rounds slower, but none faster. */
  const bestMs = (table: SessionTable, clockMs: number) => {
    let best = Number.POSITIVE_INFINITY;
    for (let round = 0; round < 8; round++) {
      const startMs = processorMs();
      for (let count = 0; count < 2_000; count++) open(table, clockMs);
      best = Math.min(best, processorMs() - startMs);
    }
    return best;
  };
  // A search through all sessions would take about 1000 times as long. Slow memory alone made it 10 times.
  expect(bestMs(many, t0) / bestMs(few, t0)).toBeLessThan(100);
  const before = many.size;
  open(many, t0 + 2 * sessionLifeMs);
  expect(many.size).toBeGreaterThan(before - 10);
});

/** Returns the table as it is after a restart. */
function restored(table: SessionTable, most?: number): SessionTable {
  const records = table.takeChanges().filter((change): change is { name: string; record: Bytes } => {
    return change.record !== undefined;
  });
  const twin = new SessionTable(noRecords, table.bornFloorMs, most);
  twin.load(records.reverse());
  return twin;
}
