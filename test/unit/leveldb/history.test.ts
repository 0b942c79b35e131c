/** Reads of the past: the state at a sequence number, from the history floor on. */
import { describe, expect, test } from "bun:test";
import type { StoreReadOptions } from "../../../src/leveldb/options.ts";
import { fromUtf8, toUtf8 } from "../../../src/lib/bytes.ts";
import type { StoreRecord } from "../../../src/lib/store-record.ts";
import { eachSeed } from "../../support/seed.ts";
import { failureOf, TextStore, text } from "./text-store.ts";

const versioned = { start: toUtf8("a"), end: toUtf8("x") };

function read(db: TextStore, key: string, options: StoreReadOptions): string | undefined {
  return text(db.store.get(toUtf8(key), options));
}

function codeAt(db: TextStore, sequence: number): string {
  const codes = [
    () => db.store.get(toUtf8("k"), { sequence }),
    () => db.store.getRecord(toUtf8("k"), { sequence }),
    () => db.store.newIterator({ sequence }),
  ].map((use) => failureOf(use).code);
  expect(new Set(codes).size).toBe(1);
  return codes[0]!;
}

describe("the history of versioned keys", () => {
  test("can be read from the floor on, in memory, in runs and after a reopen", () => {
    const db = new TextStore({ versioned });
    const check = () => {
      const at = (sequence: number) => read(db, "k", { sequence });
      expect([at(7), at(8), at(9), at(10)]).toEqual(["7", undefined, "9", "10"]);
      expect(db.all(db.store.newIterator({ sequence: 7 }))).toBe("k=7");
      expect(db.all(db.store.newIterator({ sequence: 8 }))).toBe("");
      expect(db.store.getRecord(toUtf8("k"), { sequence: 7 })).toEqual({
        value: toUtf8("7"),
        created: 1,
        modified: 7,
        count: 7,
      });
      expect(db.store.getRecord(toUtf8("k"), { sequence: 9 })).toMatchObject({ created: 9, count: 1 });
      expect(db.store.historyFloor).toBe(7);
      expect(codeAt(db, 6)).toBe("COMPACTED");
      expect(codeAt(db, 11)).toBe("INVALID_ARGUMENT");
    };
    for (let sequence = 1; sequence <= 10; sequence++) {
      if (sequence === 8) db.delete("k");
      else db.put("k", String(sequence), sequence);
      if (sequence % 4 === 0) db.flushOnly();
    }
    db.store.raiseHistoryFloor(7);
    check();
    db.flush();
    check();
    db.store.compactRange();
    check();
    db.reopen();
    check();
  });

  test("is read in short steps, also where millions of keys were written later", () => {
    const db = new TextStore({ versioned });
    db.put("b", "1", 1);
    db.put("m", "1", 1);
    for (let at = 0; at < 500; at++) db.put(`k${at}`, "later", 2 + at);
    for (const write of [() => {}, () => db.flush(), () => db.put("k1", "again", 600)]) {
      write();
      const iterator = db.store.newIterator({ sequence: 1, showsDeletions: true });
      const walk = (move: () => void) => {
        const live: string[] = [];
        let steps = 0;
        for (; iterator.valid(); move(), steps++)
          if (!iterator.isDeleted()) live.push(fromUtf8(iterator.key()));
        return [steps, ...live];
      };
      // One step per key: a caller with little time can stop after each of them.
      iterator.seekToFirst();
      expect(walk(() => iterator.next())).toEqual([502, "b", "m"]);
      iterator.seekToLast();
      expect(walk(() => iterator.prev())).toEqual([502, "m", "b"]);
      iterator.close();
    }
  });

  test("does not include other keys: they are refused in the past, and iterators leave them out", () => {
    const db = new TextStore({ versioned });
    for (const key of ["A", "k", "z"]) db.put(key, "old", 1);
    for (const key of ["A", "k", "z"]) db.put(key, "new", 2);
    const check = () => {
      expect(read(db, "k", { sequence: 1 })).toBe("old");
      for (const key of ["A", "z"]) {
        expect(failureOf(() => read(db, key, { sequence: 1 })).code).toBe("COMPACTED");
        expect(read(db, key, { sequence: 2 })).toBe("new");
      }
      expect(db.all(db.store.newIterator({ sequence: 1 }))).toBe("k=old");
      expect(db.all(db.store.newIterator({ sequence: 2 }))).toBe("A=new k=new z=new");
      const iterator = db.store.newIterator({ sequence: 1 });
      iterator.seekToLast();
      expect(fromUtf8(iterator.key())).toBe("k");
      iterator.prev();
      expect(iterator.valid()).toBe(false);
      iterator.close();
    };
    check();
    db.flush();
    check();
    expect(db.lines).toEqual([]);
  });

  test("without versioned keys, only the present and a snapshot's own sequence number can be read", () => {
    const db = new TextStore();
    db.put("k", "1");
    const snapshot = db.store.getSnapshot();
    db.put("k", "2");
    expect(read(db, "k", { sequence: 2 })).toBe("2");
    expect(read(db, "k", { snapshot, sequence: 1 })).toBe("1");
    expect(codeAt(db, 1)).toBe("COMPACTED");
    expect(failureOf(() => read(db, "k", { snapshot, sequence: 2 })).code).toBe("INVALID_ARGUMENT");
    expect(failureOf(() => read(db, "k", { sequence: 1 })).message).toBe(
      "Cannot read at sequence number 1: the oldest one that is kept is 2",
    );
    expect(failureOf(() => read(db, "k", { sequence: 3 })).message).toBe(
      "Cannot read at sequence number 3: the last one is 2",
    );
  });

  test("begins anew when a store that was written without it is opened with it", () => {
    const db = new TextStore();
    for (let sequence = 1; sequence <= 10; sequence++) db.put("k", String(sequence), sequence);
    db.flush();
    db.store.close();
    db.store = db.open({ versioned });
    expect(db.store.historyFloor).toBe(10);
    for (let sequence = 11; sequence <= 20; sequence++) db.put("k", String(sequence), sequence);
    db.flush();
    expect(codeAt(db, 9)).toBe("COMPACTED");
    for (let sequence = 10; sequence <= 20; sequence++)
      expect(read(db, "k", { sequence })).toBe(String(sequence));
  });

  test("survives an open without versioned keys that writes nothing, and ends with the first write", () => {
    const db = new TextStore({ versioned });
    for (let sequence = 1; sequence <= 10; sequence++) db.put("k", String(sequence), sequence);
    db.flush();
    db.store.close();
    db.store = db.open({ versioned: undefined });
    db.store.compactRange();
    db.store.close();
    db.store = db.open({ versioned });
    expect(read(db, "k", { sequence: 3 })).toBe("3");
    db.store.close();
    db.store = db.open({ versioned: undefined });
    db.put("k", "11", 11);
    db.flush();
    db.store.close();
    db.store = db.open({ versioned });
    expect(db.store.historyFloor).toBe(11);
    expect(codeAt(db, 10)).toBe("COMPACTED");
  });

  test("a floor that was raised only in memory is forgotten in a crash, and everything above the old one is there", () => {
    const db = new TextStore({ versioned, runsMax: 1 });
    for (let sequence = 1; sequence <= 10; sequence++) {
      db.put("k", String(sequence), sequence);
      db.flushOnly();
    }
    db.store.raiseHistoryFloor(9);
    expect(codeAt(db, 8)).toBe("COMPACTED");
    db.workers.settle();
    db.store.compactRange();
    db.reopen();
    expect(db.store.historyFloor).toBe(0);
    for (let sequence = 1; sequence <= 10; sequence++)
      expect(read(db, "k", { sequence })).toBe(String(sequence));
  });

  test("the floor never goes back, and is never above the last sequence number", () => {
    const db = new TextStore({ versioned });
    db.put("k", "1", 5);
    for (const [floor, expected] of [
      [3, 3],
      [2, 3],
      [9, 5],
      [0, 5],
    ] as const) {
      db.store.raiseHistoryFloor(floor);
      expect(db.store.historyFloor).toBe(expected);
    }
    db.flush();
    db.reopen();
    expect(db.store.historyFloor).toBe(5);
  });

  test("an iterator sees its past state to the end, even if the floor rises above it", () => {
    const db = new TextStore({ versioned });
    for (const key of ["a", "b", "c"]) db.put(key, "old");
    db.flush();
    const iterator = db.store.newIterator({ sequence: 2 });
    for (let round = 0; round < 20; round++) {
      for (const key of ["a", "b", "c"]) db.put(key, `${round}`);
      db.store.raiseHistoryFloor(db.store.sequence);
      db.flush();
    }
    expect(codeAt(db, 2)).toBe("COMPACTED");
    expect(db.all(iterator)).toBe("a=old b=old");
  });

  test("every state from the floor on stays the same through flushes, merges and reopens", () => {
    eachSeed(6, (prng, seed) => {
      const distance = prng.int(1, 40);
      const db = new TextStore({
        versioned,
        tableBytesMax: prng.pick([300, 3000]),
        runsMax: prng.int(1, 5),
      });
      /** The state after the last write of each sequence number. */
      const states: Map<string, StoreRecord>[] = [new Map()];
      for (let round = 0; round < 120; round++) {
        const sequence = db.store.sequence + prng.pick([0, 1, 1, 1, 4]);
        const state = new Map(states[db.store.sequence]!);
        while (states.length <= sequence) states.push(states.at(-1)!);
        for (let count = prng.int(1, 4); count > 0; count--)
          change(state, prng.pick([..."abcdefgh"]), sequence);
        states[sequence] = state;
        if (prng.chance(1, 3)) db.store.raiseHistoryFloor(sequence - distance);
        db.workers.step();
        if (prng.chance(1, 4) && db.store.canSeal) db.seal();
        if (prng.chance(1, 20)) {
          db.flushOnly();
          db.reopen();
        }
        const present = db.store.sequence;
        const { historyFloor } = db.store;
        for (const asked of [present, historyFloor, prng.int(0, present)]) {
          const where = `SEED=${seed} round ${round}, sequence ${asked} of ${present}`;
          if (asked < historyFloor) {
            expect(codeAt(db, asked), where).toBe("COMPACTED");
            continue;
          }
          const expected = [...states[asked]!].sort(([a], [b]) => (a < b ? -1 : 1));
          const line = expected.map(([key, { value }]) => `${key}=${fromUtf8(value)}`).join(" ");
          expect(db.all(db.store.newIterator({ sequence: asked })), where).toBe(line);
          for (const key of "abcdefgh") {
            const record = states[asked]!.get(key);
            expect(db.store.getRecord(toUtf8(key), { sequence: asked }), where).toEqual(record);
            expect(read(db, key, { sequence: asked }), where).toBe(text(record?.value));
          }
        }
      }

      function change(state: Map<string, StoreRecord>, key: string, sequence: number): void {
        if (prng.chance(1, 4)) {
          db.store.delete(toUtf8(key), sequence);
          state.delete(key);
          return;
        }
        const value = toUtf8(String(prng.int(0, 9999)));
        const older = state.get(key);
        const count = (older?.count ?? 0) + (older?.modified === sequence ? 0 : 1);
        db.store.put(toUtf8(key), value, sequence);
        state.set(key, { value, created: older?.created ?? sequence, modified: sequence, count });
      }
    });
  });
});
