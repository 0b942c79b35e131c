import { expect, test } from "bun:test";
import type { Prng } from "../../../src/env/prng.ts";
import { stateRetention } from "../../../src/kv/history/state-retention.ts";
import { userKey } from "../../../src/kv/keys.ts";
import { writePage } from "../../../src/kv/page-writer.ts";
import type { SliceLimits } from "../../../src/kv/scan.ts";
import { Store } from "../../../src/leveldb/store.ts";
import { type Bytes, compareBytes, fromUtf8, toUtf8 } from "../../../src/lib/bytes.ts";
import { ByteReader, ByteWriter } from "../../../src/lib/codec.ts";
import type { KeyRecord } from "../../../src/wire/key-record.ts";
import {
  decodePage,
  decodeRangeRead,
  isList,
  type PageRow,
  type RangeRead,
} from "../../../src/wire/range-read.ts";
import { eachSeed } from "../../support/seed.ts";
import { MemoryDisk } from "../../support/simulated/memory-disk.ts";
import { MemoryTables } from "../../support/simulated/memory-tables.ts";
import { MemoryWorkers } from "../../support/simulated/memory-workers.ts";

// Goal: all pages of a read together are what a simple model says, at any revision, in both directions, however small the
// pages are, and while the database changes between two pages.
// Method: random changes of a few keys in the real store, which flushes and merges, and random reads.

type State = ReadonlyMap<string, KeyRecord>;

class Scene {
  readonly db: Store;
  /** The state at each revision. */
  readonly states: State[] = [new Map(), new Map()];
  readonly #prng: Prng;

  constructor(prng: Prng) {
    this.#prng = prng;
    const disk = new MemoryDisk();
    const tables = new MemoryTables(disk);
    const workers = new MemoryWorkers({ disk, tables });
    const options = { createIfMissing: true, runsMax: 2, ...stateRetention };
    this.db = Store.open({ disk, tables, workers }, "data", options);
    // Rows before and after the keys of clients, which no read may show.
    for (const key of ["b", "m", "session", "x"]) this.db.put(toUtf8(key), toUtf8("other"), 1);
  }

  get revision(): number {
    return this.states.length - 1;
  }

  drawKey(): string {
    return this.#prng.pick(["", "a", "aa", "ab", "b", "b\0", "c", "ca", "d", "e", "\u{10ffff}"]);
  }

  /** Changes one key or several ones, with the next revision. */
  change(): void {
    const revision = this.revision + 1;
    const state = new Map(this.states.at(-1));
    const keys = new Set(Array.from({ length: this.#prng.int(1, 3) }, () => this.drawKey()));
    for (const key of keys) {
      const before = state.get(key);
      if (before !== undefined && this.#prng.chance(1, 3)) {
        this.db.delete(userKey(toUtf8(key)), revision);
        state.delete(key);
      } else {
        const value = toUtf8("v".repeat(this.#prng.pick([0, 1, 40])) + revision);
        this.db.put(userKey(toUtf8(key)), value, revision);
        const { created, count } = before ?? { created: revision, count: 0 };
        state.set(key, { value, created, modified: revision, count: count + 1 });
      }
    }
    this.states.push(state);
    if (this.#prng.chance(1, 8)) this.db.flush({ index: revision, term: 1 });
  }

  drawRead(): RangeRead {
    const prng = this.#prng;
    const key = () => toUtf8(this.drawKey());
    const isRange = prng.chance(3, 4);
    return {
      reads: prng.pick(["records", "keys", "count"]),
      isReverse: isRange && prng.chance(1, 2),
      revision: prng.chance(1, 2) ? 0 : prng.int(1, this.revision),
      limit: prng.pick([0, 0, 1, 3, 20, Number.MAX_SAFE_INTEGER]),
      bytesMax: prng.pick([0, 1, 60, 100_000]),
      keys: isRange
        ? { start: prng.chance(1, 2) ? new Uint8Array(0) : key(), end: prng.chance(1, 2) ? undefined : key() }
        : Array.from({ length: prng.int(0, 5) }, key),
    };
  }

  /** Reads all pages. Between two pages the database may change. */
  readAll(read: RangeRead): { rows: PageRow[]; count: number; revision: number } {
    const rows: PageRow[] = [];
    let count = 0;
    let revision: number | undefined;
    for (let next: RangeRead | undefined = read; next !== undefined;) {
      const writer = new ByteWriter();
      const limits: SliceLimits = { bytesMax: next.bytesMax, hasTime: () => this.#prng.chance(1, 2) };
      writePage(writer, this.db, next, this.revision, limits);
      const reader = new ByteReader(writer.take());
      const page = decodePage(reader, read.reads);
      reader.end();
      if (read.reads !== "versions")
        expect(page.revision).toBe(revision ?? (read.revision === 0 ? this.revision : read.revision));
      revision = page.revision;
      rows.push(...page.rows);
      count += page.count;
      next = page.next === undefined ? undefined : decodeRangeRead(new ByteReader(page.next));
      if (this.#prng.chance(1, 4)) this.change();
    }
    return { rows, count, revision: revision! };
  }
}

function wantedKeys(read: RangeRead, state: State): string[] {
  const { keys, isReverse, limit } = read;
  const isInside = (key: Bytes) =>
    !isList(keys) &&
    compareBytes(key, keys.start) >= 0 &&
    (keys.end === undefined || compareBytes(key, keys.end) < 0);
  const found = isList(keys)
    ? keys.map(fromUtf8).filter((key) => state.has(key))
    : [...state.keys()].map(toUtf8).filter(isInside).sort(compareBytes).map(fromUtf8);
  if (isReverse) found.reverse();
  return limit === 0 ? found : found.slice(0, limit);
}

test("the pages of a read are together what a simple model says", () => {
  eachSeed(30, (prng) => {
    const scene = new Scene(prng);
    for (let step = 0; step < 150; step++) {
      scene.change();
      if (prng.chance(1, 3)) continue;
      const read = scene.drawRead();
      const { rows, count, revision } = scene.readAll(read);
      const state = scene.states[revision]!;
      const wanted = wantedKeys(read, state);
      expect(count).toBe(wanted.length);
      if (read.reads === "count") expect(rows).toEqual([]);
      else {
        expect(rows.map(({ key }) => fromUtf8(key))).toEqual(wanted);
        const records =
          read.reads === "keys" ? wanted.map(() => undefined) : wanted.map((key) => state.get(key));
        expect(rows.map(({ record }) => record)).toEqual(records);
      }
    }
    scene.db.close();
  });
});

test("the versions of a key are those that the model has seen, also page by page and up to a revision", () => {
  eachSeed(10, (prng) => {
    const scene = new Scene(prng);
    for (let step = 0; step < 100; step++) {
      scene.change();
      if (prng.chance(2, 3)) continue;
      const key = scene.drawKey();
      const read = { ...scene.drawRead(), reads: "versions", isReverse: false, keys: [toUtf8(key)] } as const;
      const newest = read.revision === 0 ? scene.revision : read.revision;
      const wanted: (KeyRecord | number)[] = [];
      for (let revision = newest; revision > 0; revision--) {
        const [now, before] = [scene.states[revision]!.get(key), scene.states[revision - 1]!.get(key)];
        if (now !== undefined && now.modified === revision) wanted.push(now);
        else if (now === undefined && before !== undefined) wanted.push(revision);
      }
      const { rows, count } = scene.readAll(read);
      expect(count).toBe(rows.length);
      expect(rows.map(({ record, deletedAt }) => record ?? deletedAt!)).toEqual(
        read.limit === 0 ? wanted : wanted.slice(0, read.limit),
      );
    }
    scene.db.close();
  });
});
