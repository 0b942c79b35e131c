import { expect, test } from "bun:test";
import { toUtf8 } from "../../../src/lib/bytes.ts";
import { LastRecords } from "../../../src/service/watch/last-records.ts";

const recordOf = (count, value) => ({ created: 2, modified: 1 + count, count, value });

test("it holds at most 4 MiB, and neither replacing nor clearing loses room", () => {
  const [last, value] = [new LastRecords(), new Uint8Array(4096)];
  const keys = Array.from({ length: 2000 }, (_, at) => toUtf8(`${at}`));
  const foundAt = (count) => keys.filter((key) => last.exchange(key, recordOf(count, value))).length;
  for (let round = 0; round < 2; round++) {
    expect(foundAt(2)).toBe(0);
    for (let count = 3; count < 253; count++) expect(foundAt(count)).toBeWithin(900, 1024);
    last.clear();
  }
});

test("it keeps no large value", () => {
  const [last, value] = [new LastRecords(), new Uint8Array(1e6)];
  for (const count of [2, 3]) expect(last.exchange(toUtf8("k"), recordOf(count, value))).toBeUndefined();
});
