import { expect, test } from "bun:test";
import { metaKey, userKey } from "../../../src/kv/keys.ts";
import { fromUtf8, toUtf8 } from "../../../src/lib/bytes.ts";
import { ByteWriter } from "../../../src/lib/codec.ts";
import { OldStateMachine } from "../../../src/offline/version-0.1/old-state-machine.ts";
import { MapStore } from "../../support/state/map-store.ts";

// Goal: the replay of a log of version 0.1 skips the commands that its cluster has skipped, and no others.

const start = 1_700_000_000_000;

function replay(store = new MapStore()) {
  const machine = new OldStateMachine(store);
  /** Returns whether the put took effect. */
  return (
    name: string,
    sequence: number,
    { atMs = start, bornMs = start, acknowledged = sequence - 1 } = {},
  ) => {
    const value = `after ${machine.revision}`;
    const writer = new ByteWriter();
    writer.raw(Uint8Array.of(1, 1));
    writer.u53(atMs);
    writer.text(name);
    for (const number of [sequence, acknowledged, bornMs]) writer.varint(number);
    for (const text of ["", "key", value]) writer.text(text);
    machine.apply({ kind: "command", index: 1, term: 1, data: writer.take() });
    return fromUtf8(store.get(userKey(toUtf8("key"))) ?? new Uint8Array()) === value;
  };
}

test("a retry, and a command behind a gap, have no effect", () => {
  const put = replay();
  expect([put("a", 2), put("a", 1), put("b", 1), put("a", 1)]).toEqual([false, true, true, false]);
  expect([put("a", 3), put("a", 2), put("a", 3)]).toEqual([false, true, true]);
  expect(put("a", 4, { bornMs: start + 1 })).toBe(false);
});

test("a session ends after ten quiet minutes, and cannot be opened again", () => {
  const put = replay();
  expect([put("a", 1), put("a", 2, { atMs: start + 600_000 })]).toEqual([true, true]);
  expect([put("a", 3, { atMs: start + 1_200_001 }), put("a", 1)]).toEqual([false, false]);
});

test("a session holds 256 results that are not acknowledged", () => {
  const put = replay();
  for (let sequence = 1; sequence <= 256; sequence++)
    expect(put("a", sequence, { acknowledged: 0 })).toBe(true);
  expect([put("a", 257, { acknowledged: 0 }), put("a", 257, { acknowledged: 1 })]).toEqual([false, true]);
});

test("a session that was evicted cannot be opened again", () => {
  const put = replay();
  put("first", 1);
  for (let count = 0; count < 65_535; count++) put(`s${count}`, 1, { bornMs: start + 1 });
  expect([
    put("one more", 1, { bornMs: start + 1 }),
    put("first", 1),
    put("s0", 2, { bornMs: start + 1 }),
  ]).toEqual([true, false, true]);
});

test("the sessions in the store count", () => {
  const store = new MapStore();
  const row = (version: number, numbers: readonly number[]) => {
    const writer = new ByteWriter();
    for (const number of [version, ...numbers]) writer.varint(number);
    return writer.take();
  };
  store.put(metaKey, row(2, [5, start, start - 1, 0, 0, 0, 0]), 5);
  store.put(toUtf8("sa"), row(1, [start, start, 9, 1, 1, 0, 5]), 5);
  const put = replay(store);
  expect([put("a", 1), put("a", 2), put("b", 1, { bornMs: start - 1 })]).toEqual([false, true, false]);
});
