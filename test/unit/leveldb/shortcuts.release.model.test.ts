import { expect, test } from "bun:test";
import { fromUtf8, toUtf8 } from "../../../src/lib/bytes.ts";
import { ColdRead } from "../../../src/lib/cold-read.ts";
import { eachSeed } from "../../support/seed.ts";
import { TextStore } from "./text-store.ts";

// Goal: heads, split files, gaps and remembered counts change no result, in the present, in the past, or in a snapshot.
// Method: long rows of keys are put and deleted, and every read is compared with a list of all versions.

const keyCount = 1500;
const nameOf = (at) => `k${String(at).padStart(4, "0")}`;
const keyOf = (at) => toUtf8(nameOf(at));

class Model {
  versions = Array.from({ length: keyCount }, () => []);

  write(at, sequence, valueBytes) {
    const before = this.versions[at].at(-1);
    const life = before?.valueBytes === undefined ? { created: sequence, count: 0 } : before;
    this.versions[at].push({ created: life.created, count: life.count + 1, modified: sequence, valueBytes });
  }

  head(at, sequence) {
    const version = this.versions[at].findLast(({ modified }) => modified <= sequence);
    return version?.valueBytes === undefined ? undefined : version;
  }

  count(from, to, sequence) {
    let count = 0;
    for (let at = from; at < to; at++) if (this.head(at, sequence) !== undefined) count++;
    return count;
  }

  rows(from, to, sequence) {
    const heads = Array.from({ length: to - from }, (_, at) => [from + at, this.head(from + at, sequence)]);
    return heads.filter(([, head]) => head !== undefined).map(([at, head]) => lineOf(nameOf(at), head));
  }
}

const lineOf = (name, { created, count, modified, valueBytes }) =>
  [name, created, count, modified, valueBytes].join();

function scan(store, from, to, isReverse, options) {
  const iterator = store.newIterator(options);
  const lines = [];
  try {
    if (isReverse) iterator.seekBefore(keyOf(to));
    else iterator.seek(keyOf(from));
    const isInside = () =>
      iterator.valid() && iterator.compareKey(keyOf(from)) >= 0 && iterator.compareKey(keyOf(to)) < 0;
    for (; isInside(); isReverse ? iterator.prev() : iterator.next())
      if (!iterator.isDeleted()) lines.push(lineOf(fromUtf8(iterator.key()), iterator.row()));
  } finally {
    iterator.close();
  }
  return isReverse ? lines.reverse() : lines;
}

test("reads with heads, gaps and remembered counts agree with a list of all versions", () => {
  const seen = { gaps: 0, heads: 0, cold: 0, deleted: 0 };
  eachSeed(10, (prng) => {
    const text = new TextStore({
      versioned: { start: toUtf8("k"), end: toUtf8("l") },
      runsMax: 3,
      cacheBytesMax: 0,
    });
    const model = new Model();
    const { store } = text;
    store.keepHeads();
    const snapshots = [];
    const drawSpan = (most) => {
      const from = prng.int(0, keyCount - 1);
      return [from, Math.min(keyCount, from + prng.int(1, most))];
    };
    /** A read may be cut short by a cold block first. What it has learnt until then must be right, too. */
    const read = (work) => {
      text.tables.fetchLater = () => prng.chance(1, 10);
      const found = store.withoutBlocking(work);
      text.tables.fetchLater = undefined;
      if (found instanceof ColdRead) seen.cold++;
      return found instanceof ColdRead ? work() : found;
    };
    for (let step = 0; step < 250; step++) {
      if (step === 80) store.splitFiles();
      const [from, to] = drawSpan(prng.pick([1, 1, 3, 40, 900]));
      const [isPut, isOneRevision] = [prng.chance(3, 5), prng.chance(1, 2)];
      for (let at = from, first = store.sequence + 1; at < to; at++) {
        const sequence = isOneRevision ? first : store.sequence + 1;
        const valueBytes = isPut ? (prng.chance(1, 20) ? prng.int(513, 5000) : prng.int(0, 9)) : undefined;
        if (isPut) store.put(keyOf(at), new Uint8Array(valueBytes), sequence);
        else store.delete(keyOf(at), sequence);
        model.write(at, sequence, valueBytes);
      }
      if (prng.chance(1, 15)) store.raiseHistoryFloor(store.sequence - prng.int(0, 200));
      if (prng.chance(1, 10)) text.flush();
      if (prng.chance(1, 20)) snapshots.push(store.getSnapshot());
      const past = Math.max(store.historyFloor, store.sequence - prng.pick([0, 0, 1, 50, 2000]));
      for (const sequence of [past, past, store.sequence]) {
        const [start, end] = prng.chance(1, 2) ? [0, keyCount] : drawSpan(keyCount);
        let count = 0;
        for (let rest = keyOf(start); fromUtf8(rest) < nameOf(end);) {
          const counted = read(() => store.countSome({ start: rest, end: keyOf(end) }, { sequence }));
          [count, rest] = [count + counted.count, counted.end];
        }
        expect(count).toBe(model.count(start, end, sequence));
      }
      const snapshot = snapshots.length > 0 && prng.chance(1, 3) ? prng.pick(snapshots) : undefined;
      const [start, end] = drawSpan(keyCount);
      const options = {
        ...(snapshot ? { snapshot } : { sequence: past }),
        readsHeads: prng.chance(1, 2),
        isLazy: prng.chance(1, 2),
        showsDeletions: prng.chance(1, 2),
      };
      const isReverse = prng.chance(1, 2);
      expect(read(() => scan(store, start, end, isReverse, options))).toEqual(
        model.rows(start, end, snapshot?.sequence ?? past),
      );
      expect(read(() => store.getWholeHead(keyOf(start), { sequence: past }))).toEqual(
        model.head(start, past),
      );
      seen.deleted += store.state.runs.runs.filter(({ deletedMax }) => deletedMax > 0).length;
      seen.gaps += store.gaps.length;
      seen.heads += store.state.runs.runs.filter(({ parts }) =>
        parts.some(({ table }) => table.heads.newest !== table.rows.newest),
      ).length;
    }
    store.close();
  });
  for (const count of Object.values(seen)) expect(count).toBeGreaterThan(100);
});

test.each([500, 2000])(
  "a scan reads two blocks at most for a key, however many versions of %d bytes it has",
  (valueBytes) => {
    for (const versions of [40, 400]) {
      const text = new TextStore({ versioned: { start: toUtf8("k"), end: toUtf8("l") }, cacheBytesMax: 0 });
      for (let at = 0; at < 30 * versions; at++) text.store.put(keyOf(at % 30), new Uint8Array(valueBytes));
      text.flush();
      text.tables.blocksRead = 0;
      expect(scan(text.store, 0, 30, false, {})).toHaveLength(30);
      expect(text.tables.blocksRead).toBeLessThanOrEqual(2 * 30 + text.runFiles.length);
      text.store.close();
    }
  },
);
