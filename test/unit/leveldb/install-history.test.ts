/** An install of a state with history: the past can be read afterwards, and a wrong history floor is refused. */
import { expect, test } from "bun:test";
import { type Bytes, toUtf8 } from "../../../src/lib/bytes.ts";
import { failureOf, TextStore, text } from "./text-store.ts";

const versioned = { start: toUtf8("k"), end: toUtf8("l") };
const key = toUtf8("k");

/** Versions 1 to 9 of a key, of which the last one is a deletion. Reads are possible from 4 on. */
function sourceRows(): Bytes {
  const db = new TextStore({ versioned });
  for (let sequence = 1; sequence <= 8; sequence++) db.put("k", `v${sequence}`, sequence);
  db.delete("k");
  db.store.raiseHistoryFloor(4);
  db.flush();
  const scan = db.store.scanDurable({ withHistory: true });
  expect(scan.historyFloor).toBe(4);
  const rows = scan.read(10_000)!;
  expect(scan.rows).toBe(6);
  db.store.close();
  return rows;
}

function install(db: TextStore, rows: Bytes, historyFloor: number | undefined): string {
  let outcome = "nothing";
  const copy = db.store.beginInstall({
    consumed: () => {},
    installed: () => {
      outcome = "installed";
    },
    refused: ({ message }) => {
      outcome = message;
    },
  });
  copy.add(rows);
  copy.finish({ sequence: 9, applied: { index: 50, term: 1 }, historyFloor });
  db.workers.settle();
  return outcome;
}

test("the receiver can read the past from the history floor on", () => {
  const db = new TextStore({ versioned });
  expect(install(db, sourceRows(), 4)).toBe("installed");
  const check = () => {
    expect(db.store.historyFloor).toBe(4);
    expect(db.get("k")).toBeUndefined();
    for (let sequence = 4; sequence <= 8; sequence++)
      expect(text(db.store.get(key, { sequence }))).toBe(`v${sequence}`);
    expect(failureOf(() => db.store.get(key, { sequence: 3 })).code).toBe("COMPACTED");
  };
  check();
  db.reopen();
  check();
  db.store.compactRange();
  check();
});

test("a floor above the oldest versions, or none, is refused, and the store is unchanged", () => {
  for (const floor of [undefined, 5, 9]) {
    const db = new TextStore({ versioned });
    db.put("k", "own", 1);
    expect(install(db, sourceRows(), floor)).toContain(
      "an older version was hidden at the sequence number 5",
    );
    expect(db.get("k")).toBe("own");
  }
});
